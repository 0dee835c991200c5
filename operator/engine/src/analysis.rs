//! Argo Rollouts' analysis: which templates apply to a Release, and the AnalysisRun that each becomes.

mod template;

use std::collections::BTreeMap;

use belay_api::{
    AnnotationPrefix, GROUP, Release, Signature, VERSION, limits::clip, release::Activation,
};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// The labels of a template that say which condition its result feeds.
const PURPOSES: [&str; 2] = ["health", "rollback"];
/// A controller that was started with an instance id ignores runs without this label.
const INSTANCE_LABEL: &str = "argo-rollouts.argoproj.io/controller-instance-id";

/// The label that marks Belay's runs. Its value is the ordinal of the activation.
pub fn activation_label(prefix: &AnnotationPrefix) -> String {
    format!("{prefix}/activation")
}

/// What is known of a target's analysis.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AnalysisFacts {
    /// The runs of its Releases.
    pub runs: Vec<Run>,
    /// The instance id of the Argo Rollouts controller.
    pub instance_id: Option<String>,
    /// Why no run can be started, and when to try again.
    pub unavailable: Option<(String, Timestamp)>,
    /// Whether that is because the cluster has no kinds of templates, so that none can apply.
    #[serde(default)]
    pub is_not_installed: bool,
    /// The templates that the last plan asked for. They may hold credentials, so no debug file has them.
    #[serde(skip)]
    pub templates: Option<Templates>,
}

/// An AnalysisRun, without its measurements.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Run {
    /// Its name.
    pub name: String,
    /// The uid of its Release.
    pub release: String,
    /// The activation that it judges.
    pub ordinal: i64,
    /// Whether it feeds `Healthy`.
    pub health: bool,
    /// Whether it feeds `RollbackRequired`.
    pub rollback: bool,
    /// What it has come to.
    pub result: RunResult,
    /// What the controller says about it.
    pub message: String,
}

/// What a run has come to. Of several runs the greatest counts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum RunResult {
    /// All metrics passed.
    Successful,
    /// It has not ended.
    #[default]
    InProgress,
    /// It ended without saying anything about the release.
    Error,
    /// A metric failed.
    Failed,
}

impl RunResult {
    /// The controller calls a run that somebody terminated `Successful`.
    pub fn of(phase: &str, terminated: bool) -> Self {
        match (phase, terminated) {
            ("Failed", _) => Self::Failed,
            ("Error" | "Inconclusive", _) | (_, true) => Self::Error,
            ("Successful", _) => Self::Successful,
            _ => Self::InProgress,
        }
    }
}

/// One list of templates.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TemplateQuery {
    /// ClusterAnalysisTemplates, not the namespace's AnalysisTemplates.
    pub cluster_wide: bool,
    /// A label selector.
    pub selector: String,
}

/// What some lists found.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Templates {
    /// The lists.
    pub queries: Vec<TemplateQuery>,
    /// The templates by `KIND/NAME`.
    pub found: BTreeMap<String, Value>,
    /// Why the API server refused a selector.
    pub bad_selector: Option<String>,
}

/// The templates that apply to one activation. Stored format: the Release's annotation `checks`.
///
/// Runs can be deleted and templates skipped, so the runs alone do not tell whether all have passed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Checks {
    pub(crate) ordinal: i64,
    /// By `KIND/NAME`.
    pub(crate) templates: BTreeMap<String, Check>,
}

/// A template that applies.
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
    /// Why it has none.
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

/// One activation of a Release, as its runs see it.
pub(crate) struct Subject<'a> {
    pub(crate) release: &'a Release,
    pub(crate) labels: BTreeMap<String, String>,
    pub(crate) activation: &'a Activation,
    pub(crate) prefix: &'a AnnotationPrefix,
    pub(crate) instance_id: Option<&'a str>,
}

impl Subject<'_> {
    /// The checks that follow from the templates, and the runs that must be created for them first.
    pub(crate) fn checks(
        &self,
        templates: &Templates,
        old: Option<&Checks>,
        runs: &[Run],
    ) -> (Checks, Vec<Value>) {
        let result = |name: &str| runs.iter().find(|run| run.name == name).map(|run| run.result);
        // A run counts even after its template is deleted.
        let mut checks = old.map(|old| old.templates.clone()).unwrap_or_default();
        checks.retain(|_, check| check.run().is_some());
        let mut missing = Vec::new();
        for (id, template) in &templates.found {
            let name = self.run_name(id, template, &template["spec"].to_string());
            let stored = checks.get(id).and_then(Check::run).map(str::to_owned);
            // Earlier versions stored no checks, and left the spec out of the name.
            let earlier = Some(self.run_name(id, template, "")).filter(|_| old.is_none());
            // After an error, a changed spec has another name and so gets a new run.
            let kept = stored
                .filter(|run| *run == name || result(run).is_some_and(|is| is != RunResult::Error))
                .or(earlier.filter(|run| result(run).is_some_and(|is| is != RunResult::Error)))
                .or_else(|| result(&name).map(|_| name.clone()));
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
            // Nobody knows what it was meant to select.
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

    /// The AnalysisRun of a template, or why it cannot have one.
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
        // `blockOwnerDeletion` would need a permission on the Release's finalizers.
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

    /// The value of an argument that Belay fills in.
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
