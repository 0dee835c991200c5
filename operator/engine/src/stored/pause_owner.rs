//! The annotation `pause-owner` of a ScaledObject, with which Belay claims its pause.
//!
//! A claim names its operator and Release. It can therefore be found, renewed and dropped from the
//! ScaledObject alone, even if the workload's annotations have changed.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// Size limit of the annotation.
const MAX_LENGTH: usize = 2048;

/// The annotation's value.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PauseClaim {
    /// The operator's Lease, as `NAMESPACE/NAME`.
    pub instance: String,
    pub target: String,
    /// The Release that is rolled out during the pause.
    pub release: String,
    /// When the pause was first claimed.
    pub since: Timestamp,
}

/// The annotation is not a claim. If there is no source, it was too long to parse.
#[derive(Debug, thiserror::Error)]
#[error("read the annotation of a paused ScaledObject")]
pub struct InvalidClaim(#[source] Option<serde_json::Error>);

impl PauseClaim {
    /// Parses the annotation.
    pub fn parse(text: &str) -> Result<Self, InvalidClaim> {
        if text.len() > MAX_LENGTH {
            return Err(InvalidClaim(None));
        }
        serde_json::from_str(text).map_err(|error| InvalidClaim(Some(error)))
    }

    pub fn to_annotation(&self) -> String {
        // Serializing strings and a timestamp cannot fail.
        serde_json::to_string(self).unwrap_or_default()
    }
}
