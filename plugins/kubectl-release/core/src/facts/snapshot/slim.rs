//! Reduced forms of built-in kinds, with only the fields that the plugin reads.
//! [`belay_engine::slim`] explains why the full types are avoided.

use belay_engine::slim::without_managed_fields;
use k8s_openapi::api::apps::v1 as apps;
use kube::{Resource, ResourceExt as _, api::ObjectMeta};
use serde::Deserialize;
use serde_json::Value;

use crate::facts::live::REVISION_ANNOTATION;

/// A ReplicaSet. Its template stays JSON, because `history --diff` compares all of it.
#[derive(Debug, Clone, Default, PartialEq, Deserialize, Resource)]
#[resource(inherit = apps::ReplicaSet)]
#[serde(rename_all = "camelCase", default)]
pub struct ReplicaSet {
    #[serde(deserialize_with = "without_managed_fields")]
    pub metadata: ObjectMeta,
    pub spec: ReplicatedSpec<Value>,
    pub status: ReplicaCounts,
}

/// Returns the revision that the Deployment controller gave a ReplicaSet.
pub fn revision(replica_set: &ReplicaSet) -> Option<u64> {
    replica_set.annotations().get(REVISION_ANNOTATION)?.parse().ok()
}

/// A pod template of a StatefulSet. Its `managedFields` tell when it was last reused.
#[derive(Debug, Clone, Default, PartialEq, Deserialize, Resource)]
#[resource(inherit = apps::ControllerRevision)]
#[serde(default)]
pub struct ControllerRevision {
    pub metadata: ObjectMeta,
    pub revision: u64,
    pub data: Value,
}

/// The operator's Deployment.
#[derive(Debug, Clone, Default, PartialEq, Deserialize, Resource)]
#[resource(inherit = apps::Deployment)]
#[serde(rename_all = "camelCase", default)]
pub struct Deployment {
    #[serde(deserialize_with = "without_managed_fields")]
    pub metadata: ObjectMeta,
    pub spec: ReplicatedSpec<PodTemplate>,
    pub status: ReplicaCounts,
}

/// The part of `spec` that a Deployment and a ReplicaSet have in common.
#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ReplicatedSpec<T: Default> {
    pub replicas: Option<i32>,
    pub template: T,
}

#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ReplicaCounts {
    pub replicas: i32,
    pub ready_replicas: i32,
}

#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct PodTemplate {
    pub spec: PodSpec,
}

#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct PodSpec {
    pub containers: Vec<Container>,
    pub service_account_name: Option<String>,
}

#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Container {
    pub name: String,
    pub image: Option<String>,
}
