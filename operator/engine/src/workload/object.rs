//! One parser for all kinds of workload. It skips the fields that Belay never reads.

use std::collections::BTreeMap;

use k8s_openapi::{
    api::{
        apps::v1::{DeploymentCondition, DeploymentStrategy, StatefulSetUpdateStrategy},
        core::v1::{self as core, Affinity, LocalObjectReference, PodOS, Toleration},
    },
    apimachinery::pkg::apis::meta::v1::{LabelSelector, ObjectMeta},
};
use serde::Deserialize;
use serde_json::Value;

use super::WorkloadKind;
use crate::{
    annotations::{ContainerName, LiveContainer},
    placement::Placement,
};

/// A workload as the API server sent it.
#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
#[serde(default)]
pub struct WorkloadObject {
    /// The items of a list have no `kind`, so the reader of a list must set it.
    pub kind: WorkloadKind,
    pub metadata: ObjectMeta,
    pub spec: Spec,
    pub status: Status,
}

/// The union of the specs of all kinds.
#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Spec {
    pub replicas: Option<i32>,
    pub selector: Option<LabelSelector>,
    template: PodTemplate,
    // Deployment
    pub(super) paused: bool,
    pub(super) progress_deadline_seconds: Option<i32>,
    pub(super) strategy: DeploymentStrategy,
    // StatefulSet
    pub(super) min_ready_seconds: i32,
    pub(super) pod_management_policy: Option<String>,
    pub(super) update_strategy: StatefulSetUpdateStrategy,
    // CronJob
    job_template: Option<Box<JobTemplate>>,
}

#[derive(Debug, Clone, PartialEq, Deserialize)]
struct JobTemplate {
    #[serde(default)]
    spec: Spec,
}

#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
struct PodTemplate {
    spec: Option<PodSpec>,
}

/// The containers of a pod, and what decides where it runs and how it pulls images.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PodSpec {
    containers: Vec<Container>,
    init_containers: Option<Vec<Container>>,
    pub image_pull_secrets: Option<Vec<LocalObjectReference>>,
    pub service_account_name: Option<String>,
    pub(super) termination_grace_period_seconds: Option<i64>,
    node_name: Option<String>,
    node_selector: Option<BTreeMap<String, String>>,
    os: Option<PodOS>,
    affinity: Option<Box<Affinity>>,
    tolerations: Option<Vec<Toleration>>,
}

#[derive(Debug, Clone, PartialEq, Deserialize)]
struct Container {
    name: String,
    image: Option<String>,
}

/// The union of the statuses of all kinds.
#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Status {
    pub(super) observed_generation: i64,
    pub(super) replicas: i32,
    pub(super) updated_replicas: i32,
    pub(super) available_replicas: i32,
    // Deployment
    pub(super) conditions: Option<Vec<DeploymentCondition>>,
    // StatefulSet
    pub(super) current_revision: String,
    pub update_revision: String,
}

impl WorkloadObject {
    /// Reads an untyped object; `data` holds its `spec` and `status`. Either counts as empty if it
    /// does not have the shape of a workload's.
    pub fn from_parts(kind: WorkloadKind, metadata: ObjectMeta, data: &Value) -> Self {
        let spec = Spec::deserialize(&data["spec"]).unwrap_or_default();
        let status = Status::deserialize(&data["status"]).unwrap_or_default();
        Self { kind, metadata, spec, status }
    }

    /// Init containers come first.
    pub fn containers(&self) -> Vec<LiveContainer> {
        self.spec.pod().map(PodSpec::containers).unwrap_or_default()
    }
}

impl Spec {
    /// The spec of the pod template.
    pub fn pod(&self) -> Option<&PodSpec> {
        self.job_template.as_ref().map_or(self, |job| &job.spec).template.spec.as_ref()
    }
}

impl PodSpec {
    /// Init containers come first.
    pub fn containers(&self) -> Vec<LiveContainer> {
        let live = |is_init, container: &Container| LiveContainer {
            name: ContainerName { is_init, name: container.name.clone() },
            image: container.image.clone().unwrap_or_default(),
        };
        let init = self.init_containers.iter().flatten().map(|one| live(true, one));
        init.chain(self.containers.iter().map(|one| live(false, one))).collect()
    }

    pub fn placement(&self) -> Placement {
        Placement::from(&core::PodSpec {
            node_name: self.node_name.clone(),
            node_selector: self.node_selector.clone(),
            os: self.os.clone(),
            affinity: self.affinity.as_deref().cloned(),
            tolerations: self.tolerations.clone(),
            ..core::PodSpec::default()
        })
    }
}
