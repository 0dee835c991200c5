//! One parser for the specs of all kinds of workload. It skips the fields that Belay never reads.

use std::collections::BTreeMap;

use k8s_openapi::{
    api::{
        apps::v1::{DeploymentStrategy, StatefulSetUpdateStrategy},
        core::v1::{LocalObjectReference, NodeSelector, PodOS, Toleration},
    },
    apimachinery::pkg::apis::meta::v1::LabelSelector,
};
use serde::Deserialize;

use crate::{ContainerName, LiveContainer};

/// The fields that Belay reads in the spec of any kind of workload. Those that a kind lacks keep
/// their defaults.
#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Spec {
    pub replicas: Option<i32>,
    pub selector: Option<LabelSelector>,
    template: PodTemplate,

    // Deployment
    pub paused: bool,
    pub progress_deadline_seconds: Option<i32>,
    pub strategy: DeploymentStrategy,

    // StatefulSet
    pub min_ready_seconds: i32,
    pub pod_management_policy: Option<String>,
    pub update_strategy: StatefulSetUpdateStrategy,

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
    metadata: Option<PodMetadata>,
    spec: Option<TemplatePodSpec>,
}

#[derive(Debug, Clone, PartialEq, Deserialize)]
struct PodMetadata {
    annotations: Option<BTreeMap<String, String>>,
}

/// The containers of a pod, and what decides where it runs and how it pulls images.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TemplatePodSpec {
    containers: Vec<Container>,
    init_containers: Option<Vec<Container>>,
    pub image_pull_secrets: Option<Vec<LocalObjectReference>>,
    pub service_account_name: Option<String>,
    pub termination_grace_period_seconds: Option<i64>,
    pub(crate) node_name: Option<String>,
    pub(crate) node_selector: Option<BTreeMap<String, String>>,
    pub(crate) os: Option<PodOS>,
    affinity: Option<Affinity>,
    pub(crate) tolerations: Option<Vec<Toleration>>,
}

#[derive(Debug, Clone, PartialEq, Deserialize)]
struct Container {
    name: String,
    image: Option<String>,
}

#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Affinity {
    node_affinity: Option<NodeAffinity>,
}

#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct NodeAffinity {
    required_during_scheduling_ignored_during_execution: Option<NodeSelector>,
}

impl Spec {
    /// The spec of the pod template.
    pub fn pod(&self) -> Option<&TemplatePodSpec> {
        self.template().spec.as_ref()
    }

    pub fn pod_annotations(&self) -> Option<&BTreeMap<String, String>> {
        self.template().metadata.as_ref()?.annotations.as_ref()
    }

    /// The pod template, which a CronJob has inside the template of its Jobs.
    fn template(&self) -> &PodTemplate {
        match &self.job_template {
            Some(job) => &job.spec.template,
            None => &self.template,
        }
    }
}

impl TemplatePodSpec {
    /// Returns all containers, with the init containers first.
    pub fn containers(&self) -> Vec<LiveContainer> {
        let init = self.init_containers.iter().flatten().map(|container| LiveContainer {
            name: ContainerName { is_init: true, name: container.name.clone() },
            image: container.image.clone().unwrap_or_default(),
        });
        let regular = self.containers.iter().map(|container| LiveContainer {
            name: ContainerName { is_init: false, name: container.name.clone() },
            image: container.image.clone().unwrap_or_default(),
        });

        init.chain(regular).collect()
    }

    /// The nodes that the pod's affinity requires, as opposed to those that it only prefers.
    pub(crate) fn required_nodes(&self) -> Option<&NodeSelector> {
        let node_affinity = self.affinity.as_ref()?.node_affinity.as_ref()?;
        node_affinity.required_during_scheduling_ignored_during_execution.as_ref()
    }
}
