//! The annotation `hold-log`, in which a Release remembers the holds and freezes that began while
//! it was active.
//!
//! Ending a hold removes its annotations, and with them who set it and why. Somebody who later
//! asks why a version arrived late needs exactly that.

use belay_api::{AnnotationPrefix, Release, annotations::AnnotationKey};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::annotations::annotation;

/// How many entries a Release keeps.
pub const MAX_LOGGED_HOLDS: usize = 10;

/// One entry. The annotation is a list of them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoggedHold {
    /// Whether it was on the namespace.
    #[serde(rename = "freeze", default, skip_serializing_if = "std::ops::Not::not")]
    pub is_freeze: bool,
    pub start: Timestamp,
    /// `None` while it lasts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub end: Option<Timestamp>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}

impl LoggedHold {
    /// A Release's entries, oldest first. An annotation that cannot be parsed has none.
    pub fn all_from_release(release: &Release, prefix: &AnnotationPrefix) -> Vec<Self> {
        let text = annotation(&release.metadata, prefix, AnnotationKey::HoldLog);
        text.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default()
    }

    pub fn to_annotation(entries: &[Self]) -> String {
        serde_json::json!(entries).to_string()
    }
}
