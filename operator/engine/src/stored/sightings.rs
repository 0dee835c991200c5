//! The annotation `sightings` of a ReleaseTarget: when Belay first saw each tag, for `min-age`.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// The most digests that are stored. At this limit a new tag waits for room, and does not evict an
/// older one.
pub(crate) const MAX_DIGESTS: usize = 100;

/// The tags that are possible updates.
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Sightings {
    pub(crate) tags: Vec<Sighting>,
    /// How many times in a row a mutable tag has moved on before its digest reached `min-age`.
    #[serde(rename = "outrun")]
    pub(crate) early_moves: u32,
}

/// Since when Belay has seen a tag with these digests.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Sighting {
    /// For a mutable tag, this includes the digest: `main@sha256:4f1c9a2b3d5e`. So each push is
    /// another tag here, and the one before it is gone.
    pub(crate) tag: String,
    /// One for each image that the tag would deploy.
    pub(crate) digests: Vec<String>,
    pub(crate) since: Timestamp,
}

impl Sightings {
    /// A damaged annotation has no sightings, so every age starts again from zero.
    pub fn parse(annotation: &str) -> Self {
        let mut sightings: Self = serde_json::from_str(annotation).unwrap_or_default();
        sightings.tags.truncate(MAX_DIGESTS);
        sightings
    }

    pub fn to_annotation(&self) -> String {
        // Serializing strings and times cannot fail.
        serde_json::to_string(self).unwrap_or_default()
    }
}
