//! The annotation `checks` of a Release.
//!
//! Belay creates an AnalysisRun of Argo Rollouts from each analysis template that applies. Runs can
//! be deleted and templates skipped, so the runs alone do not show whether all checks passed. The
//! Release therefore records which templates apply to it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The templates that apply to one activation.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Checks {
    /// The activation's ordinal.
    pub(crate) ordinal: i64,
    /// Keyed by `KIND/NAME`.
    pub(crate) templates: BTreeMap<String, TemplateCheck>,
}

/// A template that applies to the activation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TemplateCheck {
    #[serde(rename = "health")]
    pub(crate) affects_health: bool,
    #[serde(rename = "rollback")]
    pub(crate) affects_rollback: bool,
    #[serde(flatten)]
    pub(crate) state: CheckState,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum CheckState {
    /// The name of its AnalysisRun.
    Run(String),
    /// The reason why it has no run.
    Skipped(String),
}

impl Checks {
    /// Returns `None` if the annotation is damaged.
    pub fn parse(annotation: &str) -> Option<Self> {
        serde_json::from_str(annotation).ok()
    }

    pub fn to_annotation(&self) -> String {
        serde_json::json!(self).to_string()
    }
}

impl TemplateCheck {
    pub(crate) fn run_name(&self) -> Option<&str> {
        match &self.state {
            CheckState::Run(name) => Some(name),
            CheckState::Skipped(_) => None,
        }
    }
}
