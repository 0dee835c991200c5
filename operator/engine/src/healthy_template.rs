//! The annotation `healthy-template` of a Release. This is a stored format.

use belay_api::{AnnotationPrefix, Release, annotations::AnnotationKey};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::annotations::annotation;

/// The pod template with which a Release was last healthy, and what has happened to it since.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct HealthyTemplate {
    /// A hash of the template, apart from the images that Belay updates.
    pub hash: String,
    /// When Helm had last upgraded the workload.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub helm_upgrade: Option<Timestamp>,
    /// The hash of the template that Belay saw last, if that is another one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub changed_to: Option<String>,
    /// The time of the last upgrade that changed the template while the pods still worked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub suspect: Option<Timestamp>,
    /// Whether the pods fail, or have not come up since the suspect.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_failing: bool,
}

impl HealthyTemplate {
    /// Returns `None` if the annotation is missing or damaged.
    pub(crate) fn from_release(release: &Release, prefix: &AnnotationPrefix) -> Option<Self> {
        let text = annotation(&release.metadata, prefix, AnnotationKey::HealthyTemplate)?;
        serde_json::from_str(text).ok()
    }

    pub(crate) fn to_annotation(&self) -> String {
        // Serializing strings cannot fail.
        serde_json::to_string(self).unwrap_or_default()
    }
}
