//! Built-in kinds that charts commonly render. These need no discovery request.

use k8s_openapi::{
    ClusterResourceScope, NamespaceResourceScope, Resource,
    api::{
        admissionregistration::v1 as admission, apps::v1 as apps, autoscaling, batch::v1 as batch,
        coordination::v1 as coordination, core::v1 as core, discovery::v1 as discovery,
        flowcontrol::v1 as flow, networking::v1 as net, node::v1 as node, policy::v1 as policy,
        rbac::v1 as rbac, scheduling::v1 as scheduling, storage::v1 as storage,
    },
    apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition,
    kube_aggregator::pkg::apis::apiregistration::v1::APIService,
};

/// How the API server serves a kind.
#[derive(Debug, Clone, Copy)]
pub(super) struct ApiResource<'a> {
    /// The name in URLs and RBAC rules, such as `deployments`.
    pub(super) name: &'a str,
    pub(super) is_namespaced: bool,
}

struct BuiltInKind {
    api_version: &'static str,
    kind: &'static str,
    resource: ApiResource<'static>,
}

trait KindScope {
    const IS_NAMESPACED: bool;
}

impl KindScope for NamespaceResourceScope {
    const IS_NAMESPACED: bool = true;
}

impl KindScope for ClusterResourceScope {
    const IS_NAMESPACED: bool = false;
}

macro_rules! kinds {
    ($($kind:ty)*) => {
        &[$(BuiltInKind {
            api_version: <$kind>::API_VERSION,
            kind: <$kind>::KIND,
            resource: ApiResource {
                name: <$kind>::URL_PATH_SEGMENT,
                is_namespaced: <<$kind as Resource>::Scope>::IS_NAMESPACED,
            },
        }),*]
    };
}

const KINDS: &[BuiltInKind] = kinds! {
    APIService CustomResourceDefinition
    admission::MutatingWebhookConfiguration admission::ValidatingWebhookConfiguration
    admission::ValidatingAdmissionPolicy admission::ValidatingAdmissionPolicyBinding
    apps::DaemonSet apps::Deployment apps::ReplicaSet apps::StatefulSet
    autoscaling::v1::HorizontalPodAutoscaler autoscaling::v2::HorizontalPodAutoscaler
    batch::CronJob batch::Job coordination::Lease discovery::EndpointSlice
    core::ConfigMap core::Endpoints core::LimitRange core::Namespace core::PersistentVolume
    core::PersistentVolumeClaim core::Pod core::PodTemplate core::ReplicationController
    core::ResourceQuota core::Secret core::Service core::ServiceAccount
    flow::FlowSchema flow::PriorityLevelConfiguration
    net::Ingress net::IngressClass net::NetworkPolicy node::RuntimeClass policy::PodDisruptionBudget
    rbac::ClusterRole rbac::ClusterRoleBinding rbac::Role rbac::RoleBinding
    scheduling::PriorityClass storage::CSIDriver storage::StorageClass
};

pub(super) fn resource(api_version: &str, kind: &str) -> Option<ApiResource<'static>> {
    let known =
        KINDS.iter().find(|known| known.api_version == api_version && known.kind == kind)?;
    Some(known.resource)
}
