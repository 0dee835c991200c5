//! The annotation `helm-upgrade`, which `belay` writes on a workload before Helm upgrades it.
//!
//! Helm's revisions store old images, and a rollback calls no post-renderer. Say that the operator
//! has updated a workload from 1.0.0 to 1.0.1, and an upgrade then changes a setting and is rolled
//! back. Helm restores 1.0.0, although nobody wanted that. The mark tells the operator that this
//! upgrade kept 1.0.1, and that 1.0.0 is what undoing it may write.

use std::collections::BTreeSet;

use belay_ownership::Ownership;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::is_helm;

/// **A stored format:** the two programs are upgraded apart, so each ignores unknown fields.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UpgradeMark {
    /// The images that the upgrade or its rollback may write, although nobody has asked for them.
    pub images: BTreeSet<String>,
    /// The chart's images that a person has let in, as with `--accept-image`.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub accepted: BTreeSet<String>,
    /// What the chart's `helmGuard` lets Helm write: an accepted image, and what a rollback of that
    /// upgrade restores. An admission policy has no clock, so the operator empties this list.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub unguarded: BTreeSet<String>,
    /// Until when the upgrade may still be running.
    pub until: Timestamp,
    /// Absent in the marks of version 0.1.1, which mean nothing once `until` has passed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub start: Option<UpgradeStart>,
}

/// What `belay` found when the upgrade began.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct UpgradeStart {
    /// By the API server's clock.
    pub time: Timestamp,
    /// The followed images that ran, and that undoing the upgrade leaves in place.
    pub keeps: BTreeSet<String>,
    /// When Helm had last written the workload, according to `managedFields`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub helm_wrote: Option<Timestamp>,
    /// Whether Helm may roll the upgrade back by itself.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub atomic: bool,
    /// Whether Helm's revisions could not be read, so that a rollback may restore any older image.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unknown_revisions: bool,
}

impl UpgradeMark {
    pub fn parse(annotation: &str) -> Option<Self> {
        serde_json::from_str(annotation).ok()
    }

    pub fn to_annotation(&self) -> String {
        serde_json::json!(self).to_string()
    }

    /// Orders the marks of one workload.
    pub fn time(&self) -> Timestamp {
        self.start.as_ref().map_or(self.until, |start| start.time)
    }

    /// Whether both are of the same upgrade. The operator changes only `until` and `unguarded`.
    pub fn is_like(&self, other: &Self) -> bool {
        self.start == other.start && self.images == other.images && self.accepted == other.accepted
    }

    /// Whether the upgrade or its rollback may write this image unasked.
    pub fn lists(&self, image: &str) -> bool {
        contains(&self.images, image)
    }

    /// Whether this image ran when the upgrade began.
    pub fn keeps(&self, image: &str) -> bool {
        self.start.as_ref().is_some_and(|start| contains(&start.keeps, image))
    }

    /// Whether a person has let this image in.
    pub fn accepts(&self, image: &str) -> bool {
        contains(&self.accepted, image)
    }
}

/// When Helm last changed any field of an object.
pub fn last_write_by_helm(ownership: &Ownership) -> Option<Timestamp> {
    let helms = ownership.entries().filter(|entry| is_helm(entry.manager()));
    helms.filter_map(belay_ownership::Entry::time).max()
}

/// Ignores host and folders, because admission may have sent an image to a mirror.
fn contains(images: &BTreeSet<String>, image: &str) -> bool {
    images.iter().any(|listed| listed.rsplit('/').next() == image.rsplit('/').next())
}
