//! Analysis with Argo Rollouts: selects the templates for a Release and builds an AnalysisRun from
//! each.
//!
//! Pods that stay available do not prove that a release works. Analysis lets a team add its own
//! checks, such as an error rate, whose failure can roll the release back.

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
/// The longest stored reason for a skipped template.
const MAX_MESSAGE: usize = 500;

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
    pub(crate) templates: BTreeMap<String, TemplateCheck>,
}

/// A template that applies to the activation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TemplateCheck {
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

impl TemplateCheck {
    pub(crate) fn run(&self) -> Option<&str> {
        match &self.state {
            CheckState::Run(name) => Some(name),
            CheckState::Skipped(_) => None,
        }
    }
}

/// The activation of a Release that is being analysed.
pub(crate) struct AnalysisSubject<'a> {
    pub(crate) release: &'a Release,
    pub(crate) labels: BTreeMap<String, String>,
    pub(crate) activation: &'a Activation,
    pub(crate) prefix: &'a AnnotationPrefix,
    pub(crate) instance_id: Option<&'a str>,
}

impl AnalysisSubject<'_> {
    /// Returns the checks for these templates, and the runs that must be created before the checks
    /// are stored.
    pub(crate) fn checks(
        &self,
        templates: &Templates,
        old: Option<&Checks>,
        runs: &[Run],
    ) -> (Checks, Vec<Value>) {
        // A run still counts after its template is deleted.
        let mut checks = old.map(|old| old.templates.clone()).unwrap_or_default();
        checks.retain(|_, check| check.run().is_some());

        let mut missing = Vec::new();
        for (id, template) in &templates.found {
            let name = self.run_name(id, template, &template["spec"].to_string());
            let stored = checks.get(id).and_then(TemplateCheck::run);
            // Earlier versions of Belay stored no checks, and did not hash the spec into the name.
            let earlier = old.is_none().then(|| self.run_name(id, template, ""));

            let state = match (
                existing_run(&name, stored, earlier.as_deref(), runs),
                self.run(&name, template),
            ) {
                (Some(run), _) => CheckState::Run(run.to_owned()),
                (None, Err(why)) => {
                    CheckState::Skipped(clip(&format!("{id} is skipped: {why}"), MAX_MESSAGE))
                }
                (None, Ok(_)) if self.activation.end_time.is_some() => {
                    CheckState::Skipped(format!("the Release was replaced before {id} ran"))
                }
                (None, Ok(run)) => {
                    missing.push(run);
                    CheckState::Run(name.clone())
                }
            };
            let [health, rollback] =
                PURPOSES.map(|label| template["metadata"]["labels"][label] == "true");
            checks.insert(id.clone(), TemplateCheck { health, rollback, state });
        }

        if let Some(why) = &templates.bad_selector {
            // An invalid selector might have been meant to select either kind of check.
            let state = CheckState::Skipped(clip(why, MAX_MESSAGE));
            checks.insert(
                "selector".to_owned(),
                TemplateCheck { health: true, rollback: true, state },
            );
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
    fn run(&self, name: &str, template: &Value) -> Result<Value, template::UnusableTemplate> {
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

/// The run that already stands for a template, if one does. `name` is what a new run would be
/// called, `stored` is the run in the stored checks, and `earlier` is the name that an earlier
/// version of Belay used.
///
/// If a run ended in an error and the template's spec has changed since, the new name starts a new
/// run.
fn existing_run<'n>(
    name: &'n str,
    stored: Option<&'n str>,
    earlier: Option<&'n str>,
    runs: &[Run],
) -> Option<&'n str> {
    let result = |name: &str| runs.iter().find(|run| run.name == name).map(|run| run.result);
    let is_usable = |name: &str| result(name).is_some_and(|result| result != RunResult::Error);

    if stored.is_some_and(|stored| stored == name || is_usable(stored)) {
        stored
    } else if earlier.is_some_and(is_usable) {
        earlier
    } else {
        result(name).is_some().then_some(name)
    }
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
