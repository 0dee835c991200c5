//! What is seen of a rollout.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::annotations::ContainerName;

/// The parts of a workload's spec and status that a rollout is judged by. Absent numbers are 0.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Facts {
    /// `metadata.generation`.
    pub generation: i64,
    /// `status.observedGeneration`.
    pub observed_generation: i64,
    /// Whether the template's images are those that were stored.
    pub images_are_stored: bool,
    /// `spec.paused`, or an update strategy of a StatefulSet that holds the rollout.
    pub paused: bool,
    /// `spec.replicas`: how many are wanted.
    pub wanted: i32,
    /// `status.replicas`: how many there are, old ones included.
    pub replicas: i32,
    /// `status.updatedReplicas`: how many are of the current template.
    pub updated: i32,
    /// `status.availableReplicas`, old ones included.
    pub available: i32,
    /// How many of the wanted pods the strategy lets be unavailable; none for `Recreate`.
    pub max_unavailable: i32,
    /// The condition `Progressing`.
    pub progressing: Option<ProgressingFacts>,
    /// `spec.progressDeadlineSeconds`.
    pub progress_deadline: Option<i32>,
    /// The condition `ReplicaFailure`, while it is True.
    pub replica_failure: Option<ReplicaFailure>,
    /// Whether the workload is available; `None` until its controller has said so.
    pub availability: Option<Availability>,
    /// The pods; `None` if they are not known.
    pub pods: Option<Vec<PodFacts>>,
    /// Whether the pods are unknown only because their first list has not arrived.
    pub pods_pending: bool,
    pub kind: KindFacts,
}

impl Facts {
    /// Whether pods of an earlier template are left, or the current one has not come up. A scale-out
    /// after a finished rollout does not count.
    pub fn is_unfinished(&self) -> bool {
        let has_not_come_up = match &self.kind {
            KindFacts::Deployment => {
                let reason = self.progressing.as_ref().map(|condition| condition.reason.as_str());
                self.updated > 0 && self.available == 0 && reason != Some("NewReplicaSetAvailable")
            }
            KindFacts::StatefulSet(set) => !set.is_complete,
            KindFacts::CronJob => false,
        };
        self.replicas != self.updated || has_not_come_up
    }
}

/// What only one kind of workload has.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum KindFacts {
    #[default]
    Deployment,
    StatefulSet(StatefulSetFacts),
    /// It has no rollout: the next Job uses the template.
    CronJob,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct StatefulSetFacts {
    /// The revision of the last template that its controller has seen.
    pub update_revision: String,
    /// Whether all pods have been Ready on that revision.
    pub is_complete: bool,
    /// Whether its `podManagementPolicy` is `OrderedReady`.
    pub is_ordered: bool,
    /// The field, and its value, that keeps a new template from reaching all pods.
    pub unsupported: Option<String>,
}

/// Whether a workload has a pod available, and as many as its strategy promises.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Availability {
    /// Also true without replicas.
    pub available: bool,
    /// It has been so at least since this time.
    pub since: Option<Timestamp>,
}

/// A Deployment's condition `Progressing`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ProgressingFacts {
    /// Its reason.
    pub reason: String,
    /// Its `lastUpdateTime`.
    pub last_update: Option<Timestamp>,
}

/// Why pods cannot be made.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ReplicaFailure {
    /// Its reason.
    pub reason: String,
    /// Its message.
    pub message: String,
}

/// A pod.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PodFacts {
    /// Its name.
    pub name: String,
    /// A StatefulSet reuses the names of its pods.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub uid: String,
    /// Whether it is of the current template.
    pub is_new: bool,
    /// When it was created.
    pub created: Timestamp,
    /// When the kubelet took it; absent if that has not happened.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub started: Option<Timestamp>,
    /// Whether it is ready.
    pub ready: bool,
    /// Whether it is being deleted.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub deleting: bool,
    /// Whether it was evicted or preempted, or its node is lost.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub disrupted: bool,
    /// Why the scheduler finds no node for it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unschedulable: Option<String>,
    /// Its containers, init containers included.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub containers: Vec<ContainerFacts>,
    /// Volumes that can keep it from starting, such as `data (PersistentVolumeClaim web)`. The kubelet
    /// names the one that does only in an event.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub volumes: Vec<String>,
}

/// A container of a pod.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ContainerFacts {
    /// Which one.
    pub name: ContainerName,
    /// Why it waits: `ImagePullBackOff`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waiting: Option<String>,
    /// More about that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// How often it was restarted.
    #[serde(default)]
    pub restarts: i32,
    /// Whether its image has been pulled.
    #[serde(default)]
    pub pulled: bool,
    /// Whether it is ready.
    #[serde(default)]
    pub ready: bool,
    /// Whether its state is `running`.
    #[serde(default)]
    pub running: bool,
    /// When the current run began, by the node's clock.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub started: Option<Timestamp>,
    /// Its last exit. The kubelet sometimes reports none after a restart.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exit: Option<Exit>,
    /// Whether a liveness or startup probe can stop it.
    #[serde(default)]
    pub has_liveness_probe: bool,
}

impl ContainerFacts {
    /// A container that has no status yet.
    pub fn new(name: ContainerName) -> Self {
        Self {
            name,
            waiting: None,
            message: None,
            restarts: 0,
            pulled: false,
            ready: false,
            running: false,
            started: None,
            exit: None,
            has_liveness_probe: false,
        }
    }
}

/// How a container exited.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Exit {
    /// The exit code.
    pub code: i32,
    /// Such as `OOMKilled`, `Error` or `StartError`.
    pub reason: Option<String>,
    /// The termination message, or the runtime's error.
    pub message: Option<String>,
    /// When, by the node's clock.
    pub finished: Option<Timestamp>,
}
