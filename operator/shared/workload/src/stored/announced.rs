//! The annotation `announced` of a ReleaseTarget, which tells the guard what Helm is about to do.
//!
//! The chart's policy `helm-records` reads these fields by their names. It compares the times with
//! the label `createdAt` of Helm's record. So they are in seconds since 1970, by the clock of the
//! machine that runs Helm.

use jiff::SignedDuration;
use serde::{Deserialize, Serialize};

/// How long Helm may take from an announcement to its first write. In between, it validates the
/// manifests and looks up each new object.
pub const TIME_TO_BEGIN: SignedDuration = SignedDuration::from_mins(5);

/// The value of the annotation, which is stored as JSON.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Announced {
    /// When it was made, which tells it from the next one.
    pub time: i64,
    /// The revision that Helm stores next. If that is unknown, any revision passes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revision: Option<u64>,
    /// Until when an upgrade may begin.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub upgrade_until: Option<i64>,
    /// Until when a rollback may begin. After an upgrade, it is one revision later.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rollback_until: Option<i64>,
    /// The hook or the Job with which the upgrade migrates. The operator starts none beside it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub job: Option<String>,
    /// Whether Helm creates that Job only after the rollout, as a `post-upgrade` hook.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_job_late: bool,
}

impl Announced {
    /// Returns `None` if the annotation is damaged.
    pub fn parse(annotation: &str) -> Option<Self> {
        serde_json::from_str(annotation).ok()
    }

    pub fn to_annotation(&self) -> String {
        serde_json::json!(self).to_string()
    }
}
