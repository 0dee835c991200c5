//! The writes that a plan can ask for.

use belay_api::{
    Release, Rollback,
    annotations::{AnnotationKey, PauseMode},
    policy::PolicyStatus,
    release::ReleaseStatus,
    rollback::RollbackStatus,
};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::{Deserialize, Serialize};

use crate::{
    annotations::ContainerName, migration::JobWrite, observed::WorkloadFacts, pause::Claim,
};

/// One write. A status is written whole, and creating an object that already exists is not an error.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Step {
    CreateRelease(Box<Release>),
    ReleaseStatus {
        name: String,
        from: Precondition,
        status: Box<ReleaseStatus>,
    },
    /// Write a Release's annotation `blocked`.
    BlockRelease {
        name: String,
        from: Precondition,
        value: String,
    },
    /// Write the annotation `saved-status`.
    SaveStatus {
        kind: RecordKind,
        name: String,
        from: Precondition,
        value: String,
    },
    /// Write an annotation about work in progress.
    Annotate {
        kind: RecordKind,
        name: String,
        from: Precondition,
        key: AnnotationKey,
        value: String,
    },
    /// Set or remove the annotation `active` of a Release from a pipeline.
    MarkActive {
        name: String,
        from: Precondition,
        active: bool,
    },
    PolicyStatus {
        name: String,
        from: Precondition,
        status: Box<PolicyStatus>,
    },
    CreateAnalysisRun(serde_json::Value),
    /// Apply images and the `release` annotation to the workload.
    Apply(Intent),
    /// Claim the pause of a ScaledObject, or renew the claim.
    ClaimPause(PauseIntent),
    /// Remove the fields that Belay's field manager for pauses owns on a ScaledObject.
    DropPause {
        scaled_object: String,
        from: Precondition,
    },
    /// Remove a pause that an earlier operator left.
    RemovePause {
        scaled_object: String,
        from: Precondition,
        /// The keys of the annotations with which that operator marked it.
        marks: Vec<String>,
    },
    CreateRollback(Box<Rollback>),
    /// Create or start the Job of a migration.
    WriteJob(Box<JobWrite>),
    /// Write a Release's annotation `migration`.
    RecordMigration {
        name: String,
        from: Precondition,
        value: String,
    },
    RollbackStatus {
        name: String,
        from: Precondition,
        status: Box<RollbackStatus>,
    },
    DeleteRelease {
        name: String,
        from: Precondition,
    },
    DeleteRollback {
        name: String,
        from: Precondition,
    },
    /// Delete a pod that blocks the rollout of a StatefulSet.
    DeletePod {
        name: String,
        uid: String,
    },
    /// Write the ReleaseTarget's annotation `sightings`.
    RecordSightings {
        uid: String,
        value: String,
    },
    /// Delete the ReleaseTarget of a workload that is no longer followed.
    DeleteTarget {
        uid: String,
    },
}

/// The version of the object that a step was decided from.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Precondition {
    pub uid: String,
    pub resource_version: String,
}

impl Precondition {
    pub(super) fn of(metadata: &ObjectMeta) -> Self {
        Self {
            uid: metadata.uid.clone().unwrap_or_default(),
            resource_version: metadata.resource_version.clone().unwrap_or_default(),
        }
    }
}

/// The kinds that Belay annotates.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum RecordKind {
    Release,
    Rollback,
}

/// Why Belay writes an image. There is no other reason.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Reason {
    /// The version has passed every gate.
    #[default]
    Update,
    /// A Rollback goes to a Release that ran.
    Rollback,
    /// A new workload gets the Release that its predecessor or its group ran.
    Restore,
    /// A deployment tool has replaced the image of the active Release, or the registry has deleted its index.
    Repair,
    /// The pods already run this digest of a fixed tag. It has passed no gate, so the other members do
    /// not treat it as an update of the group.
    FirstPin,
}

/// A server-side apply to the workload, with these fields and no others.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Intent {
    pub from: Precondition,
    /// The workload's generation before the apply.
    pub generation: i64,
    /// One for each followed container.
    pub images: Vec<IntendedImage>,
    /// The value of the `release` annotation.
    pub release: String,
    /// Whether to take the fields from their other managers.
    pub force: bool,
    #[serde(default)]
    pub reason: Reason,
    /// The number of a Rollback's attempt; `None` for other moves.
    #[serde(default)]
    pub attempt: Option<i32>,
}

impl Intent {
    /// Whether it was decided from the spec that the workload has now.
    pub(super) fn is_for(&self, workload: &WorkloadFacts) -> bool {
        self.from.uid == workload.uid && self.generation == workload.rollout.generation
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct IntendedImage {
    pub container: ContainerName,
    pub image: String,
}

/// A server-side apply to a ScaledObject, never forced. It writes KEDA's annotation for the mode,
/// `pause-owner` and `pause-expires`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PauseIntent {
    pub scaled_object: String,
    pub from: Precondition,
    /// Never [`PauseMode::None`].
    pub mode: PauseMode,
    pub claim: Claim,
    pub expires: Timestamp,
}
