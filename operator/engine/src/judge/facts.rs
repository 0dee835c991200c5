//! The observed state of a rollout.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use crate::annotations::ContainerName;

/// The parts of a workload's spec and status that a rollout is judged by. Absent numbers are 0.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct RolloutFacts {
    pub generation: i64,
    pub observed_generation: i64,
    /// Whether the pod template still has the images that the API server stored when Belay applied
    /// them.
    pub images_are_stored: bool,
    /// `spec.paused`, or an update strategy of a StatefulSet that holds the rollout.
    pub paused: bool,
    /// `spec.replicas`.
    #[serde(rename = "wanted")]
    pub desired_replicas: i32,
    /// `status.replicas`, which includes old pods.
    pub replicas: i32,
    /// `status.updatedReplicas`.
    pub updated: i32,
    /// `status.availableReplicas`, which includes old pods.
    pub available: i32,
    /// How many of the desired pods the strategy allows to be unavailable. It is 0 for `Recreate`.
    pub max_unavailable: i32,
    /// Whether the strategy is `Recreate`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub recreates: bool,
    pub progressing: Option<ProgressingFacts>,
    /// `spec.progressDeadlineSeconds`.
    pub progress_deadline: Option<i32>,
    /// The condition `ReplicaFailure`, while it is True.
    pub replica_failure: Option<ReplicaFailure>,
    /// `None` until the workload's controller has reported it.
    pub availability: Option<Availability>,
    /// `None` if the pods are unknown.
    pub pods: Option<Vec<PodFacts>>,
    /// Whether the pods are unknown only because their first list has not arrived.
    pub pods_pending: bool,
    pub kind: KindFacts,
}

impl RolloutFacts {
    /// Whether the workload's controller has seen the last change, so that the status describes it.
    pub fn is_observed(&self) -> bool {
        self.observed_generation >= self.generation
    }

    /// Whether the controller has seen the last change, and all pods are new and available.
    pub fn is_settled(&self) -> bool {
        self.is_observed() && !self.is_unfinished() && self.available >= self.desired_replicas
    }

    /// Whether pods of an earlier template are left, or the current one has not come up. A
    /// scale-out after a finished rollout does not count.
    pub fn is_unfinished(&self) -> bool {
        let has_not_come_up = match &self.kind {
            KindFacts::Deployment => {
                // `NewReplicaSetAvailable` shows that the rollout did finish, and that the pods
                // were lost only afterwards.
                let reason = self.progressing.as_ref().map(|condition| condition.reason.as_str());
                self.updated > 0 && self.available == 0 && reason != Some("NewReplicaSetAvailable")
            }
            KindFacts::StatefulSet(set) => !set.is_complete,
            KindFacts::CronJob => false,
        };
        self.replicas != self.updated || has_not_come_up
    }

    /// Whether a rollout stops every old pod before a new one serves.
    pub(crate) fn rolls_with_downtime(&self) -> bool {
        let all_may_be_unavailable =
            self.desired_replicas > 0 && self.max_unavailable >= self.desired_replicas;
        self.recreates || all_may_be_unavailable
    }

    /// The replicas, less those that the strategy allows to be unavailable, but at least one.
    pub(crate) fn needed_pods(&self) -> i32 {
        self.desired_replicas.saturating_sub(self.max_unavailable).max(1)
    }

    /// Since when the workload's controller has reported too few available pods, if it does now.
    pub(crate) fn unavailable_since(&self) -> Option<Timestamp> {
        let reported = self.availability?;
        if !self.is_observed() || reported.available {
            return None;
        }
        Some(reported.since.unwrap_or(Timestamp::MIN))
    }

    /// Whether `availability` says when a shortage began. Otherwise its time moves with each pod
    /// that is replaced.
    pub(crate) fn dates_shortage(&self) -> bool {
        self.kind == KindFacts::Deployment && self.max_unavailable < self.desired_replicas
    }

    /// How long a Ready pod takes to become available, during which the rollout shows no progress.
    /// Only a StatefulSet needs this extra time: Kubernetes requires a Deployment's deadline to
    /// exceed its `minReadySeconds`.
    pub(super) fn min_ready(&self) -> SignedDuration {
        let KindFacts::StatefulSet(set) = &self.kind else { return SignedDuration::ZERO };
        SignedDuration::from_secs(set.min_ready_seconds)
    }

    /// How long the controller may wait on purpose during a whole rollout, for pods to stop and to
    /// become available. It extends the deadline of a rollout whose pods Belay does not watch.
    pub(crate) fn planned_waits(&self) -> SignedDuration {
        let KindFacts::StatefulSet(set) = &self.kind else { return SignedDuration::ZERO };
        let per_pod =
            SignedDuration::from_secs(set.min_ready_seconds.saturating_add(set.grace_seconds));
        per_pod.saturating_mul(self.desired_replicas)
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

/// The facts about a rollout that only a StatefulSet has.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct StatefulSetFacts {
    /// The revision of the last template that its controller has seen.
    pub update_revision: String,
    /// Whether all pods have been Ready on that revision.
    pub is_complete: bool,
    /// Whether its controller waits for an unready pod before it replaces any.
    pub is_ordered: bool,
    pub min_ready_seconds: i64,
    /// The pods' `terminationGracePeriodSeconds`.
    pub grace_seconds: i64,
    /// The field, and its value, that keeps a new template from reaching all pods.
    #[serde(rename = "unsupported")]
    pub unsupported_strategy: Option<String>,
}

/// Whether a workload has at least one available pod, and as many as its strategy promises. A
/// workload with no replicas counts as available.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Availability {
    pub available: bool,
    /// The state has not changed since at least this time.
    pub since: Option<Timestamp>,
}

/// A Deployment's condition `Progressing`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ProgressingFacts {
    pub reason: String,
    pub last_update: Option<Timestamp>,
}

/// The reason why the controller cannot create pods.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ReplicaFailure {
    pub reason: String,
    pub message: String,
}

/// The state of one of the workload's pods.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PodFacts {
    pub name: String,
    /// Tells pods apart, because a StatefulSet reuses their names.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub uid: String,
    /// Whether it was created from the current pod template.
    pub is_new: bool,
    /// Whether exactly one change led from its template to the current one. Only a Deployment's
    /// revisions show that.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_previous: bool,
    pub created: Timestamp,
    /// `status.startTime`, which is absent until a kubelet has accepted the pod.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub started: Option<Timestamp>,
    pub ready: bool,
    /// When `ready` last changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ready_changed: Option<Timestamp>,
    /// A hash of the images in its spec. Pods of two templates share it if only a setting differs.
    #[serde(rename = "images", default, skip_serializing_if = "Option::is_none")]
    pub images_hash: Option<u64>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub deleting: bool,
    /// While it is being deleted: when its grace period ends.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub grace_ends: Option<Timestamp>,
    /// Whether it has ended, is being evicted or preempted, or has lost its node.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub disrupted: bool,
    /// The name of its node, if that has stopped reporting.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lost_node: Option<String>,
    /// Why a kubelet has ended or rejected it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub end: Option<PodEnd>,
    /// Why a kubelet has ended the pod that had its name before. A StatefulSet deletes such a pod
    /// at once, so only a watch sees that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub earlier_end: Option<PodEnd>,
    /// Why the scheduler cannot place it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unschedulable: Option<String>,
    /// Includes the init containers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub containers: Vec<ContainerFacts>,
    /// The volumes that can keep it from starting, such as `data (PersistentVolumeClaim web)`. The
    /// kubelet names the actual culprit only in an event.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub volumes: Vec<String>,
}

/// The end of a pod that its controller replaces.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PodEnd {
    /// Whether its own limit or its init container was the cause, and not its node.
    pub is_own_fault: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_evicted: bool,
    /// The kubelet's words.
    pub message: String,
}

impl PodFacts {
    /// Computes the value of `images_hash`. It is compared only among the pods of one observation.
    pub fn hash_images<'i>(images: impl Iterator<Item = &'i str>) -> u64 {
        let mut hasher = DefaultHasher::new();
        for image in images {
            image.hash(&mut hasher);
        }
        hasher.finish()
    }

    /// When it stopped being Ready, if it has been and is not now. A kubelet dates the first
    /// `Ready=False` from the moment when it accepts the pod, so that is no loss.
    pub(crate) fn lost_readiness_at(&self) -> Option<Timestamp> {
        if !self.ready && self.ready_changed > self.started { self.ready_changed } else { None }
    }

    /// Its end, unless that only follows from its deletion.
    pub fn unplanned_end(&self) -> Option<&PodEnd> {
        self.end.as_ref().filter(|end| end.is_evicted || !self.deleting)
    }

    /// Since when it has not been Ready, if it is not.
    pub(super) fn unready_since(&self) -> Timestamp {
        self.lost_readiness_at().unwrap_or(self.created)
    }
}

/// The state of one of a pod's containers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ContainerFacts {
    pub name: ContainerName,
    /// The reason of the state `waiting`, such as `ImagePullBackOff`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waiting: Option<String>,
    /// The message of the state `waiting`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    #[serde(default)]
    pub restarts: i32,
    /// Whether the node has pulled its image.
    #[serde(default)]
    pub pulled: bool,
    /// The digest under which the node pulled the image.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub digest: Option<String>,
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
    /// Whether its pod has been Ready since that exit, so that the exit explains nothing now.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_recovered: bool,
    /// Whether a liveness or startup probe can stop it.
    #[serde(default)]
    pub has_liveness_probe: bool,
}

/// How a container exited.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Exit {
    pub code: i32,
    /// Such as `OOMKilled`, `Error` or `StartError`.
    pub reason: Option<String>,
    /// The termination message, or the runtime's error.
    pub message: Option<String>,
    /// When the run began that ended with it.
    pub started: Option<Timestamp>,
    /// When it exited, by the node's clock.
    pub finished: Option<Timestamp>,
}
