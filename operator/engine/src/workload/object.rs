//! One parser for all kinds of workload. It skips the fields that Belay never reads.

use belay_workload::{LiveContainer, Spec, TemplatePodSpec, WorkloadKind};
use k8s_openapi::{
    api::apps::v1::DeploymentCondition, apimachinery::pkg::apis::meta::v1::ObjectMeta,
};
use serde::Deserialize;
use serde_json::Value;

/// A workload as the API server sent it.
#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
#[serde(default)]
pub struct WorkloadObject {
    /// The items of a list have no `kind`, so the reader of a list must set it.
    pub kind: WorkloadKind,
    pub metadata: ObjectMeta,
    pub spec: Spec,
    pub status: WorkloadStatus,
}

/// The union of the statuses of all kinds.
#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct WorkloadStatus {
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
        let status = WorkloadStatus::deserialize(&data["status"]).unwrap_or_default();
        Self { kind, metadata, spec, status }
    }

    /// The containers of its pod template, init containers first.
    pub fn containers(&self) -> Vec<LiveContainer> {
        self.spec.pod().map(TemplatePodSpec::containers).unwrap_or_default()
    }
}
