//! The annotation `helm-upgrade`, by which the post-renderer tells the operator that an image comes
//! from an upgrade or its automatic rollback, and not from a person's `helm rollback`.

use std::collections::BTreeSet;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// **A stored format:** the two programs are upgraded apart, so each ignores unknown fields.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UpgradeMark {
    /// The images that this run of Helm may write, although nobody has asked for them.
    pub images: BTreeSet<String>,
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

    /// Ignores host and folders, because admission may have sent an image to a mirror.
    pub fn is_same(marked: &str, image: &str) -> bool {
        marked.rsplit('/').next() == image.rsplit('/').next()
    }
}
