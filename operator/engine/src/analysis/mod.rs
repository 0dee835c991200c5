//! Analysis with Argo Rollouts: selects the templates for a Release and builds an AnalysisRun from
//! each.
//!
//! Pods that stay available do not prove that a release works. Analysis lets a team add its own
//! checks, such as an error rate, whose failure can roll the release back.

mod subject;
mod template;

use std::collections::BTreeMap;

use belay_api::AnnotationPrefix;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::Value;

pub(crate) use self::subject::{AnalysisSubject, ListedChecks};

/// The label on Belay's AnalysisRuns. Its value is the activation's ordinal.
pub fn activation_label(prefix: &AnnotationPrefix) -> String {
    format!("{prefix}/activation")
}

/// The observed state of a target's analysis.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AnalysisFacts {
    /// The AnalysisRuns of the target's Releases.
    pub runs: Vec<AnalysisRunFacts>,
    /// The instance ID of the Argo Rollouts controller.
    pub instance_id: Option<String>,
    /// If runs cannot be started, the reason and the time to retry.
    pub unavailable: Option<(String, Timestamp)>,
    /// Whether the reason is that the template CRDs are not installed, so that no template can
    /// apply.
    #[serde(default)]
    pub is_not_installed: bool,
    /// The templates that the last plan requested. They may contain credentials, so debug output
    /// omits them.
    #[serde(skip)]
    pub templates: Option<Templates>,
}

/// An AnalysisRun, without its measurements.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AnalysisRunFacts {
    pub name: String,
    /// The UID of its Release.
    #[serde(rename = "release")]
    pub release_uid: String,
    /// The ordinal of the activation that it analyses.
    pub ordinal: i64,
    /// Whether it affects the `Healthy` condition.
    #[serde(rename = "health")]
    pub affects_health: bool,
    /// Whether it affects the `RollbackRequired` condition.
    #[serde(rename = "rollback")]
    pub affects_rollback: bool,
    pub result: RunResult,
    /// The message in the run's status.
    pub message: String,
}

/// The result of a run. Several results combine to their maximum.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum RunResult {
    Successful,
    #[default]
    InProgress,
    /// The run ended without a verdict on the release.
    Error,
    Failed,
}

impl RunResult {
    /// Maps a run's phase. Argo Rollouts reports a terminated run as `Successful`, which proves
    /// nothing.
    pub fn from_phase(phase: &str, terminated: bool) -> Self {
        match (phase, terminated) {
            ("Failed", _) => Self::Failed,
            ("Error" | "Inconclusive", _) | (_, true) => Self::Error,
            ("Successful", _) => Self::Successful,
            _ => Self::InProgress,
        }
    }
}

/// A LIST request for templates.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TemplateQuery {
    /// Whether to list ClusterAnalysisTemplates instead of the namespace's AnalysisTemplates.
    pub cluster_wide: bool,
    /// A label selector.
    pub selector: String,
}

/// The result of some template queries.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Templates {
    pub queries: Vec<TemplateQuery>,
    /// Keyed by `KIND/NAME`.
    pub found: BTreeMap<String, Value>,
    /// The API server's error, if it rejected a selector.
    pub bad_selector: Option<String>,
}
