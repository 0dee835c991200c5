//! The annotation `decisions`, in which a Release remembers who has rejected or allowed a version,
//! or resumed the target, while it was active.
//!
//! Allowing a version removes its rejection, and a resume only removes annotations. Somebody who
//! later asks why a version started needs to know of both. Only the timeline reads this.
//!
//! The end of a freeze counts as a resume of each target that has no hold of its own. A person who
//! may not patch Releases leaves no entry.

use belay_api::{AnnotationPrefix, Release, annotations::AnnotationKey};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::annotations::annotation;

/// How many entries a Release keeps.
const MAX_DECISIONS: usize = 20;

/// One entry. The annotation is a list of them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Decision {
    pub action: Action,
    /// A resume has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    pub by: String,
    pub time: Timestamp,
    /// Whose rejection it has undone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rejected_by: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Action {
    Rejected,
    Allowed,
    Resumed,
}

impl Decision {
    /// A Release's entries, oldest first. An annotation that cannot be parsed has none.
    pub fn all_from_release(release: &Release, prefix: &AnnotationPrefix) -> Vec<Self> {
        let text = annotation(&release.metadata, prefix, AnnotationKey::Decisions);
        text.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default()
    }

    /// The Release's annotation with these entries added, and the oldest dropped if need be.
    pub fn append(new: &[Self], release: &Release, prefix: &AnnotationPrefix) -> String {
        let mut entries = Self::all_from_release(release, prefix);
        entries.extend_from_slice(new);
        entries.drain(..entries.len().saturating_sub(MAX_DECISIONS));
        serde_json::json!(entries).to_string()
    }
}
