//! What a target's plan needs to know about other targets, its namespace and the operator.
//!
//! Users save these facts for bug reports.

use std::{collections::BTreeMap, sync::Arc};

use serde::{Deserialize, Serialize};

use crate::{group::Group, stored::held_by::HoldRecord};

/// Facts about other objects that affect a target.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Neighbours {
    /// Describes each object of the target or its group that cannot be read. The other facts then
    /// lack it, or have it as it was before.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unreadable: Vec<String>,
    /// An older workload with the same target name, as `Kind/name`.
    pub duplicate_of: Option<String>,
    /// An older workload that uses the same ScaledObject, as `Kind/name`.
    #[serde(rename = "scaledObjectOf")]
    pub scaled_object_used_by: Option<String>,
    /// The Leases that other operators currently hold, as `NAMESPACE/NAME`.
    pub held_leases: Vec<String>,
    /// The number of other targets' rollouts in progress.
    pub rollouts_elsewhere: u32,
    /// Release tags of this repository that failed through their own fault on other targets in the
    /// namespace, and have not succeeded anywhere since.
    pub failed_elsewhere: Vec<String>,
    /// How accurate `rollouts_elsewhere` and `failed_elsewhere` are.
    #[serde(rename = "accuracy")]
    pub other_targets_accuracy: Accuracy,
    /// For each release tag of the same repository, one other target in the namespace that was
    /// rolled back from that tag.
    #[serde(rename = "rolledBack", skip_serializing_if = "BTreeMap::is_empty")]
    pub rolled_back_elsewhere: BTreeMap<String, String>,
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
    /// An estimate from the other targets' statuses. There are no more rollouts and failures than
    /// reported, but there may be fewer.
    AtWorst,
    /// Belay has updated another workload, but that has no status to estimate from.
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
    Unknown {
        #[serde(rename = "why")]
        reason: String,
    },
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
        #[serde(rename = "refused")]
        forbidden_images: Vec<String>,
    },
}
