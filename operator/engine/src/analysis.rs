//! Analysis with Argo Rollouts: selects the templates for a Release and builds an AnalysisRun from
//! each.

mod template;

use std::collections::BTreeMap;

use belay_api::{
    AnnotationPrefix, GROUP, Release, Signature, VERSION, limits::clip, release::Activation,
};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// The template labels that select which condition a result affects.
const PURPOSES: [&str; 2] = ["health", "rollback"];
/// An Argo Rollouts controller with an instance ID ignores runs that lack this label.
const INSTANCE_LABEL: &str = "argo-rollouts.argoproj.io/controller-instance-id";

/// The label on Belay's AnalysisRuns. Its value is the activation's ordinal.
pub fn activation_label(prefix: &AnnotationPrefix) -> String {
    format!("{prefix}/activation")
}

/// The observed state of a target's analysis.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AnalysisFacts {
    /// The AnalysisRuns of the target's Releases.
    pub runs: Vec<Run>,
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
pub struct Run {
    pub name: String,
    /// The UID of its Release.
    pub release: String,
    /// The ordinal of the activation that it analyses.
    pub ordinal: i64,
    /// Whether it affects the `Healthy` condition.
    pub health: bool,
    /// Whether it affects the `RollbackRequired` condition.
    pub rollback: bool,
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
    pub fn of(phase: &str, terminated: bool) -> Self {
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

/// The templates that apply to one activation. This is a stored format: the Release's `checks`
/// annotation.
///
/// Runs can be deleted and templates skipped, so the runs alone do not show whether all checks
/// passed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Checks {
    pub(crate) ordinal: i64,
    /// Keyed by `KIND/NAME`.
    pub(crate) templates: BTreeMap<String, Check>,
}

/// A template that applies to the activation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Check {
    pub(crate) health: bool,
    pub(crate) rollback: bool,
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

impl Check {
    pub(crate) fn run(&self) -> Option<&str> {
        match &self.state {
            CheckState::Run(name) => Some(name),
            CheckState::Skipped(_) => None,
        }
    }
}

/// The activation of a Release that is being analysed.
pub(crate) struct Subject<'a> {
    pub(crate) release: &'a Release,
    pub(crate) labels: BTreeMap<String, String>,
    pub(crate) activation: &'a Activation,
    pub(crate) prefix: &'a AnnotationPrefix,
    pub(crate) instance_id: Option<&'a str>,
}

impl Subject<'_> {
    /// Returns the checks for these templates, and the runs that must be created before the checks
    /// are stored.
    pub(crate) fn checks(
        &self,
        templates: &Templates,
        old: Option<&Checks>,
        runs: &[Run],
    ) -> (Checks, Vec<Value>) {
        let result = |name: &str| runs.iter().find(|run| run.name == name).map(|run| run.result);
        // A run still counts after its template is deleted.
        let mut checks = old.map(|old| old.templates.clone()).unwrap_or_default();
        checks.retain(|_, check| check.run().is_some());
        let mut missing = Vec::new();
        for (id, template) in &templates.found {
            let name = self.run_name(id, template, &template["spec"].to_string());
            let stored = checks.get(id).and_then(Check::run).map(str::to_owned);
            // Earlier versions of Belay stored no checks, and did not hash the spec into the name.
            let earlier = self.run_name(id, template, "");
            // If the run ended in an error and the spec has changed since, the new name starts a
            // new run.
            let is_usable = |run: &str| result(run).is_some_and(|is| is != RunResult::Error);
            let kept = if stored.as_ref().is_some_and(|run| *run == name || is_usable(run)) {
                stored
            } else if old.is_none() && is_usable(&earlier) {
                Some(earlier)
            } else {
                result(&name).map(|_| name.clone())
            };
            let state = match (kept, self.run(&name, template)) {
                (Some(run), _) => CheckState::Run(run),
                (None, Err(why)) => {
                    CheckState::Skipped(clip(&format!("{id} is skipped: {why}"), 500))
                }
                (None, Ok(_)) if self.activation.end_time.is_some() => {
                    CheckState::Skipped(format!("the Release was replaced before {id} ran"))
                }
                (None, Ok(run)) => {
                    missing.push(run);
                    CheckState::Run(name)
                }
            };
            let [health, rollback] =
                PURPOSES.map(|label| template["metadata"]["labels"][label] == "true");
            checks.insert(id.clone(), Check { health, rollback, state });
        }
        if let Some(why) = &templates.bad_selector {
            // An invalid selector might have been meant to select either kind of check.
            let state = CheckState::Skipped(clip(why, 500));
            checks.insert("selector".to_owned(), Check { health: true, rollback: true, state });
        }
        (Checks { ordinal: self.activation.ordinal, templates: checks }, missing)
    }

    fn run_name(&self, id: &str, template: &Value, spec: &str) -> String {
        let metadata = &self.release.metadata;
        let version = format!("{}{spec}", self.activation.ordinal);
        let hash = Signature::of(metadata.uid.as_deref().unwrap_or_default(), [(id, &*version)]);
        let release = metadata.name.as_deref().unwrap_or_default();
        let stem = format!("{release}-{}", text(&template["metadata"]["name"])).replace('.', "-");
        format!("{stem:.55}-{}", hash.short())
    }

    /// Builds the AnalysisRun for a template, or returns why that is impossible.
    fn run(&self, name: &str, template: &Value) -> Result<Value, String> {
        let metadata = &self.release.metadata;
        let mut labels = self.labels.clone();
        for purpose in PURPOSES {
            labels.remove(purpose);
            let value = template["metadata"]["labels"][purpose].as_str();
            labels.extend(value.map(|value| (purpose.to_owned(), value.to_owned())));
        }
        labels.insert(activation_label(self.prefix), self.activation.ordinal.to_string());
        labels.extend(self.instance_id.map(|id| (INSTANCE_LABEL.to_owned(), id.to_owned())));
        // Setting `blockOwnerDeletion` would require permission to update the Release's finalizers.
        let owner = json!({
            "apiVersion": format!("{GROUP}/{VERSION}"), "kind": "Release",
            "name": metadata.name, "uid": metadata.uid, "controller": true,
        });
        Ok(json!({
            "apiVersion": "argoproj.io/v1alpha1",
            "kind": "AnalysisRun",
            "metadata": { "name": name, "labels": labels, "ownerReferences": [owner] },
            "spec": template::run_spec(&template["spec"], |name| self.argument(name))?,
        }))
    }

    /// Returns the value of an argument that Belay supplies.
    fn argument(&self, name: &str) -> Option<String> {
        match name {
            "pre-release-timestamp" => {
                Some((self.activation.start_time.0.as_second() - 5).to_string())
            }
            _ => self.labels.get(name.strip_prefix("label_")?).cloned(),
        }
    }
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
