//! The inputs to one reconcile of one target.
//!
//! Each fact has the time at which it was read. A failed read is `Unknown`, never "absent". Nothing
//! here may hold a secret, because users attach a saved [`Observed`] to bug reports.

mod fact;
mod refused;
mod scaler;
mod workload;

use std::{collections::BTreeMap, sync::Arc};

use belay_api::{AutomatedRollbackPolicy, Release, Rollback, target::TargetStatus};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

pub use self::{
    fact::Fact,
    refused::Refused,
    scaler::{ClaimFacts, HpaFacts, PauseKey, PauseKind, Scaler, ScalerFacts},
    workload::{ContainerState, HeldBy, Undo, WorkloadFacts},
};
use crate::{
    analysis::AnalysisFacts,
    driver::{Answer, Drivers, Request},
    group::Group,
    hold::HoldRecord,
    intent::Intent,
    judge::PodFacts,
    migration::MigrationFacts,
    selection::Versions,
};

/// All facts about one target.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Observed {
    pub namespace: String,
    /// `None` if the workload was deleted.
    pub workload: Fact<Option<WorkloadFacts>>,
    /// The target's ReleaseTarget, if it exists.
    pub target: Fact<Option<TargetRecord>>,
    /// The target's Releases.
    pub releases: Fact<Vec<Arc<Release>>>,
    /// The target's Rollbacks.
    pub rollbacks: Fact<Vec<Rollback>>,
    /// The versions of the source that is followed.
    #[serde(rename = "forge")]
    pub source: Fact<SourceAnswer>,
    /// When this process last got a complete list from the source.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source_read: Option<Timestamp>,
    /// The registry's responses, by image reference.
    #[serde(default)]
    pub images: BTreeMap<String, Fact<ImageAnswer>>,
    /// The registry's responses to checks that ask only for the digest, by image reference.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub heads: BTreeMap<String, Fact<ImageAnswer>>,
    /// The workload's pods. Needed only during a rollout.
    pub pods: Fact<Vec<PodFacts>>,
    /// A fresh read of the target's ScaledObject and HPA. Absent unless a plan requested it
    /// ([`Lookup::Scaler`](crate::plan::Lookup::Scaler)).
    #[serde(default)]
    pub scaler: Option<Fact<Scaler>>,
    /// The pause claims for this target by any operator, from the watch cache.
    #[serde(default)]
    pub claims: Vec<ClaimFacts>,
    /// Relevant facts about other objects.
    #[serde(rename = "surroundings")]
    pub neighbours: Fact<Neighbours>,
    /// Set if this process's last apply was refused. After a restart the apply is simply retried.
    #[serde(default)]
    pub refused: Option<Refused>,
    /// Set if this process's last pause write was refused or had no effect. After a restart the
    /// write is simply retried.
    #[serde(default)]
    pub pause_refused: Option<PauseRefused>,
    /// The fallbacks in use because a permission is missing.
    #[serde(default)]
    #[serde(rename = "handicaps")]
    pub limitations: Limitations,
    #[serde(default)]
    pub automation: Automation,
}

/// What runs around a target's rollouts: policies, analysis, the migration and dry runs.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Automation {
    /// The policies for this target.
    pub policies: Vec<AutomatedRollbackPolicy>,
    /// Absent if analysis is disabled.
    pub analysis: Option<AnalysisFacts>,
    #[serde(default)]
    pub migration: MigrationFacts,
    /// The last accepted dry runs of this target and of the other members, by target name. They are
    /// lost with the process.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub dry_runs: BTreeMap<String, Arc<DryRun>>,
    /// The updates that admission has denied since the last accepted apply, latest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub denied: Vec<Refused>,
}

/// An apply that the API server has accepted as a dry run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DryRun {
    pub intent: Intent,
    pub at: Timestamp,
}

impl DryRun {
    /// Whether it was decided from the spec that the workload has now.
    pub(crate) fn is_for(&self, workload: &WorkloadFacts) -> bool {
        self.intent.from.uid == workload.uid
            && self.intent.generation == workload.rollout.generation
    }
}

/// All facts about a target that a pipeline deploys.
#[derive(Debug, Clone, Default)]
pub struct PipelineFacts {
    pub namespace: String,
    pub releases: Vec<Release>,
    pub rollbacks: Vec<Rollback>,
    pub automation: Automation,
    /// The namespace's `release-limit` annotation.
    pub release_limit: ReleaseLimit,
    /// The drivers that the target may use.
    pub drivers: Drivers,
    /// The last driver request, with its answer and the time of that answer.
    pub deployment: Option<(Request, Answer, Timestamp)>,
}

/// The parts of a ReleaseTarget that the plan needs.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TargetRecord {
    pub uid: String,
    pub status: TargetStatus,
    /// The annotation `sightings`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sightings: Option<String>,
}

/// The answer of GitHub or a registry about the followed repository.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum SourceAnswer {
    Found {
        /// GitHub's numeric ID, which survives a rename.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        repository_id: Option<i64>,
        releases: Versions,
        /// Whether the request had no credential.
        #[serde(default)]
        is_anonymous: bool,
        /// Whether the credential's rate limit is nearly used up.
        #[serde(default)]
        is_low: bool,
    },
    /// The repository does not exist, or the operator's credential cannot see it.
    NotFound,
    /// The operator's allow-list forbids the repository.
    NotAllowed,
    /// The source refuses the credential, or demands one.
    Denied {
        is_anonymous: bool,
        /// The HTTP status.
        #[serde(default)]
        status: u16,
    },
    /// A rate limit forbids requests until this time.
    Throttled { until: Timestamp },
}

impl SourceAnswer {
    /// The answer of a registry that has listed its tags.
    pub fn tags(releases: Versions) -> Self {
        Self::Found { repository_id: None, releases, is_anonymous: false, is_low: false }
    }
}

/// A registry's response for an image. An unreachable registry is [`Fact::Unknown`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ImageAnswer {
    Present {
        /// The digest, if the registry returned one.
        #[serde(default)]
        digest: Option<String>,
        /// The platforms that the image lacks, among the nodes that the pods can run on.
        #[serde(default)]
        missing_platforms: Vec<String>,
        /// The build date in the image's configuration. It is read only for a target that follows a
        /// registry.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        built: Option<Timestamp>,
        /// Like `built`, read only for a target that follows a registry.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        details: Option<Box<ImageDetails>>,
    },
    /// The tag names something that cannot run.
    NoImage {
        is_chart: bool,
    },
    Missing,
    /// The image index exists, but the registry has none of the manifests that the nodes would pull
    /// from it.
    ManifestMissing {
        manifest: String,
    },
    /// The registry denied access.
    Denied {
        /// The pull secret that was used.
        #[serde(default)]
        secret: Option<String>,
    },
    /// The operator's allow-list forbids the registry.
    NotAllowed,
    /// The registry's rate limit forbids requests until this time.
    Throttled {
        until: Timestamp,
        /// Whether the request had no credential.
        #[serde(default)]
        anonymous: bool,
    },
}

impl ImageAnswer {
    /// Whether the registry has said that no node could pull the image.
    pub fn is_gone(&self) -> bool {
        matches!(self, Self::Missing | Self::ManifestMissing { .. })
    }

    pub(crate) fn details(&self) -> Option<&ImageDetails> {
        if let Self::Present { details, .. } = self { details.as_deref() } else { None }
    }
}

/// An image's labels and manifests, by which Belay and users tell digests apart.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ImageDetails {
    /// The OCI annotation or label `version`.
    pub version: Option<String>,
    /// The OCI annotation or label `revision`.
    pub revision: Option<String>,
    /// The digests of an index's images. Some runtimes report one of these for a pod.
    pub members: Vec<String>,
    /// The manifests that the nodes would pull: some of the members, or the image's own digest.
    pub for_nodes: Vec<String>,
}

impl ImageDetails {
    /// The version and revision labels, separated by a space. Leaves out a label that only repeats
    /// the tag, or that is too long or has special characters.
    pub(crate) fn labels(&self, tag: &str) -> Option<String> {
        let is_word = |label: &&str| {
            label.len() <= 64
                && label.starts_with(|first: char| first.is_ascii_alphanumeric())
                && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._+-".contains(&byte))
        };

        let labels = [&self.version, &self.revision].into_iter().flatten().map(String::as_str);
        let mut words: Vec<_> = labels.filter(is_word).filter(|word| *word != tag).collect();
        words.dedup();
        (!words.is_empty()).then(|| words.join(" "))
    }
}

/// Facts about other objects that affect a target.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Neighbours {
    /// An older workload with the same target name, as `Kind/name`.
    pub duplicate_of: Option<String>,
    /// An older workload that uses the same ScaledObject, as `Kind/name`.
    pub scaled_object_of: Option<String>,
    /// The Leases that other operators currently hold, as `NAMESPACE/NAME`.
    pub held_leases: Vec<String>,
    /// The number of other targets' rollouts in progress.
    pub rollouts_elsewhere: u32,
    /// Release tags of this repository that failed through their own fault on other targets in the
    /// namespace, and have not succeeded anywhere since.
    pub failed_elsewhere: Vec<String>,
    /// How accurate `rollouts_elsewhere` and `failed_elsewhere` are.
    pub accuracy: Accuracy,
    /// For each release tag of the same repository, one other target in the namespace that was
    /// rolled back from that tag.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub rolled_back: BTreeMap<String, String>,
    #[serde(rename = "peers", skip_serializing_if = "Group::is_empty")]
    pub group: Arc<Group>,
    /// Whether the namespace has the annotation `hold`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_frozen: bool,
    /// Who froze it, if that is recorded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub frozen_by: Option<HoldRecord>,
    /// The namespace's `release-limit` annotation.
    #[serde(default)]
    pub release_limit: ReleaseLimit,
    /// The registries that images may come from.
    pub registries: Registries,
}

/// How well other targets are known. It is exact once the operator has listed all Releases.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Accuracy {
    #[default]
    Exact,
    /// There are no more rollouts and failures than reported, but there may be fewer.
    AtWorst,
    Unknown,
}

/// A namespace's limit on the Releases that are kept.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum ReleaseLimit {
    /// There is no annotation, so the default applies.
    #[default]
    Unset,
    /// The annotation's unparsed value.
    Set(String),
    /// The namespace could not be read, so no Release is deleted.
    Unknown { why: String },
}

/// The registries that the operator's configuration allows.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Registries {
    /// There is no allow-list, so only the registries of the running images are allowed.
    #[default]
    OfLiveImages,
    /// There is an allow-list.
    Listed {
        /// The images of the target's Releases that the list forbids, as Belay applied them.
        refused: Vec<String>,
    },
}

/// The fallbacks that the operator uses for missing permissions.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Limitations {
    /// If pods are polled instead of watched, the reason.
    pub pods_listed: Option<String>,
    /// Whether the initial list of pods is still in progress.
    pub pods_pending: bool,
    /// Whether nodes cannot be read, so that images' platforms are not checked.
    pub no_platforms: bool,
}

/// A refused write to a ScaledObject's pause.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PauseRefused {
    pub scaled_object: String,
    /// Whether the write was to remove a pause rather than claim one.
    #[serde(default)]
    pub is_drop: bool,
    /// The number of consecutive refusals.
    #[serde(default)]
    pub times: u32,
    pub at: Timestamp,
    pub cause: Refusal,
}

/// Why a write was refused.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Refusal {
    /// These field managers own the fields, and the apply was not forced.
    Conflict { managers: Vec<String> },
    /// The API server or admission control rejected it.
    Denied {
        /// The truncated error message.
        message: String,
    },
    /// The request failed, and may succeed later.
    Failed {
        /// The truncated error message.
        message: String,
    },
}
