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

trait Scope {
    const IS_NAMESPACED: bool;
}

impl Scope for NamespaceResourceScope {
    const IS_NAMESPACED: bool = true;
}

impl Scope for ClusterResourceScope {
    const IS_NAMESPACED: bool = false;
}

macro_rules! kinds {
    ($($kind:ty)*) => {
        &[$((
            <$kind>::API_VERSION,
            <$kind>::KIND,
            <$kind>::URL_PATH_SEGMENT,
            <<$kind as Resource>::Scope>::IS_NAMESPACED,
        )),*]
    };
}

/// The API version, the kind, the resource name, and whether the kind is namespaced.
const KINDS: &[(&str, &str, &str, bool)] = kinds! {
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

/// Returns the resource name of a kind, and whether it is namespaced.
pub(super) fn resource(api_version: &str, kind: &str) -> Option<(&'static str, bool)> {
    let mut kinds = KINDS.iter();
    let &(.., resource, is_namespaced) =
        kinds.find(|&&(version, name, ..)| version == api_version && name == kind)?;
    Some((resource, is_namespaced))
}
