//! The annotation `helm-upgrade`, which `belay` writes on a workload before Helm upgrades it. The
//! operator saves a copy on a Release.
//!
//! Helm's revisions store old images, and a rollback calls no post-renderer. Say that the operator
//! has updated a workload from 1.0.0 to 1.0.1, and an upgrade then changes a setting and is rolled
//! back. Helm restores 1.0.0, although nobody wanted that. The mark tells the operator that this
//! upgrade kept 1.0.1, and that 1.0.0 is what undoing it may write.

use std::collections::BTreeSet;

use belay_ownership::Ownership;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::{image::may_be_stored_as, is_helm};

/// The value of the annotation, which is stored as JSON.
///
/// Users upgrade `belay` and the operator separately, so both must ignore unknown fields.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UpgradeMark {
    /// The images that the upgrade or its rollback may write, although nobody has asked for them.
    pub images: BTreeSet<String>,
    /// The chart's images that a person has accepted, for example with `--accept-image`.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub accepted: BTreeSet<String>,
    /// The images that the chart's `helmGuard` lets Helm write: those that `belay` has let pass,
    /// and those that a rollback of that upgrade restores. An admission policy has no clock, so the
    /// operator empties this list.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub unguarded: BTreeSet<String>,
    /// The time until which the upgrade may still be running.
    pub until: Timestamp,
    pub start: UpgradeStart,
}

/// The older shape of a mark. Its images mean nothing without a start, so they are not read.
#[derive(Deserialize)]
struct MarkWithoutStart {
    #[serde(default)]
    unguarded: BTreeSet<String>,
    until: Timestamp,
}

/// What `belay` found when the upgrade began.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct UpgradeStart {
    /// When the upgrade began, by the API server's clock.
    pub time: Timestamp,
    /// The images that the followed containers ran. Undoing the upgrade leaves them in place.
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
    /// When an earlier upgrade began, if that one has put the live image back by accident, and the
    /// operator has not repaired that yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unrepaired_since: Option<Timestamp>,
    /// Whether both the upgrade and its rollback write the annotation `checked`. The chart's
    /// `helmGuard` then takes a write without that annotation for one that has forgotten `belay`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub checked: bool,
    /// Whether the earlier revision has Belay's settings only in its pod template, so that a
    /// rollback removes the copies that `belay` makes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub without_copies: bool,
}

impl UpgradeMark {
    /// Returns `None` if the annotation is damaged. A mark without `start` keeps only its exception
    /// in `helmGuard`, which the operator must still close.
    pub fn parse(annotation: &str) -> Option<Self> {
        if let Ok(mark) = serde_json::from_str(annotation) {
            return Some(mark);
        }

        let MarkWithoutStart { unguarded, until } = serde_json::from_str(annotation).ok()?;
        let start = UpgradeStart { time: until, ..UpgradeStart::default() };
        Some(Self { unguarded, until, start, ..Self::default() })
    }

    pub fn to_annotation(&self) -> String {
        serde_json::json!(self).to_string()
    }

    /// Whether both marks belong to the same upgrade. The comparison leaves out `until` and
    /// `unguarded`, because the operator changes them.
    pub fn is_same_upgrade(&self, other: &Self) -> bool {
        self.start == other.start && self.images == other.images && self.accepted == other.accepted
    }

    /// Whether the upgrade or its rollback may write this image although nobody has asked for it.
    pub fn may_write_unrequested(&self, image: &str) -> bool {
        contains_image(&self.images, image)
    }

    /// Whether this image ran when the upgrade began.
    pub fn ran_at_start(&self, image: &str) -> bool {
        contains_image(&self.start.keeps, image)
    }

    /// Whether a person has accepted this image.
    pub fn accepts(&self, image: &str) -> bool {
        contains_image(&self.accepted, image)
    }
}

/// When Helm last changed any field of an object.
pub fn last_write_by_helm(ownership: &Ownership) -> Option<Timestamp> {
    ownership
        .entries()
        .filter(|entry| is_helm(entry.manager()))
        .filter_map(belay_ownership::Entry::time)
        .max()
}

fn contains_image(images: &BTreeSet<String>, image: &str) -> bool {
    images.iter().any(|listed| may_be_stored_as(listed, image))
}
