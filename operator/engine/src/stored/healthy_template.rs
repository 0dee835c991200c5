//! The annotation `healthy-template` of a Release.

use belay_api::Duration;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// The pod template with which a Release was last healthy, and what has happened to it since.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct HealthyTemplate {
    /// A hash of the template, apart from the images that Belay updates and from restarts.
    pub hash: String,
    /// The run that the other fields are about. The older shape lacks it, and so belongs to no
    /// run. Its hash includes restarts.
    #[serde(default)]
    pub ordinal: i64,
    /// The hash of the latest change, until that has served for a bake. After an undo, it equals
    /// `hash`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub changed_to: Option<String>,
    /// Since when the pods of that change have served.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub serving_since: Option<Timestamp>,
    /// How long they had served before the workload was scaled to zero.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub served: Option<Duration>,
    /// When the first outage began, of those since a template last served for a bake.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub outage_since: Option<Timestamp>,
}

impl HealthyTemplate {
    /// Returns `None` if the annotation is damaged.
    pub fn parse(annotation: &str) -> Option<Self> {
        serde_json::from_str(annotation).ok()
    }

    pub fn to_annotation(&self) -> String {
        // Serializing strings and times cannot fail.
        serde_json::to_string(self).unwrap_or_default()
    }
}
