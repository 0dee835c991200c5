//! The annotation `helm-upgrade`, by which the post-renderer tells the operator that an image comes
//! from an upgrade or its automatic rollback, and not from a person's `helm rollback`, or that a
//! person has accepted it.

use std::collections::BTreeSet;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// **A stored format:** the two programs are upgraded apart, so each ignores unknown fields.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UpgradeMark {
    /// The images that this run of Helm may write, although nobody has asked for them.
    pub images: BTreeSet<String>,
    /// The chart's images that a person has let in, as with `--accept-image`.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub accepted: BTreeSet<String>,
    /// What the chart's `helmGuard` lets Helm write: an accepted image, or what a rollback of that
    /// upgrade restores. An admission policy has no clock, so this is emptied when Helm ends.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub unguarded: BTreeSet<String>,
    /// A later write belongs to another run.
    pub until: Timestamp,
}

impl UpgradeMark {
    pub fn parse(annotation: &str) -> Option<Self> {
        serde_json::from_str(annotation).ok()
    }

    pub fn to_annotation(&self) -> String {
        serde_json::json!(self).to_string()
    }

    /// Whether an image that Helm wrote at this time comes from the marked run.
    pub fn covers(&self, image: &str, written: Timestamp) -> bool {
        written <= self.until && self.images.iter().any(|marked| Self::is_same(marked, image))
    }

    /// Whether an image that Helm wrote at this time is one that the marked run accepted.
    pub fn accepts(&self, image: &str, written: Timestamp) -> bool {
        written <= self.until && self.accepted.iter().any(|marked| Self::is_same(marked, image))
    }

    /// Ignores host and folders, because admission may have sent an image to a mirror.
    pub fn is_same(marked: &str, image: &str) -> bool {
        marked.rsplit('/').next() == image.rsplit('/').next()
    }
}
