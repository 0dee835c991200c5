//! The report of a run: where it read from, how Helm applies, each decision, and the outcome.
//!
//! The names of these types and their comments are published in the report's JSON schema.

pub mod file;
mod pipe;
mod problems;
mod text;

use belay_render_rules::{
    Applier, FieldDecision, ImageDecision,
    message::{Message, Wording},
    problem::{Problem, merge},
};
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::Value;

use self::problems::Level;
pub use self::problems::{Failure, Problems};
use crate::locate::Sourced;

/// The report of one run, as `--report json` prints it.
#[derive(Debug, Clone, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Report {
    /// The version of belay.
    pub version: &'static str,
    /// Whether the manifests were written, or would have been without `--explain`.
    pub succeeded: bool,
    /// Why the run failed, and what to do. Each reason has a line of its own. Its ways out follow,
    /// each on a line that starts with `hint: `.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<String>")]
    pub error: Option<Failure>,
    /// The size of the input.
    pub input: Input,
    /// The API server that was read from.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub server: Option<Fact>,
    /// The kubeconfig context.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub context: Option<Fact>,
    /// The namespace for documents that do not set one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub namespace: Option<Fact>,
    /// The Helm release.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub release: Option<Fact>,
    /// How Helm will apply: `client-side`, `server-side` or `unknown`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub apply: Option<Fact>,
    /// One decision per container of each workload, in order.
    pub decisions: Vec<Line>,
    /// One decision per other field; see `--fields`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub fields: Vec<FieldLine>,
    /// The new versions for which the migration in `belay.dev/before` does not run, because Helm
    /// deploys them and not the operator. belay refuses them, unless a hook migrates or
    /// `--skip-migration` is given.
    #[serde(default)]
    pub skipped_migrations: Vec<SkippedMigration>,
    /// Warnings and other notes.
    pub notes: Vec<String>,
    /// The notes that also go to Helm's standard error.
    #[serde(skip)]
    pub problems: Problems,
    /// Whose user reads the messages.
    #[serde(skip)]
    pub applier: Applier,
    /// Whether standard error gets only what was kept and the problems, as in a pipe.
    #[serde(skip)]
    pub is_brief: bool,
}

/// The size of the input.
#[derive(Debug, Clone, Default, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Input {
    /// The number of bytes.
    pub bytes: usize,
    /// The number of documents that contain more than comments.
    pub documents: usize,
    /// The number of Deployments, StatefulSets and DaemonSets, and of CronJobs in a group.
    pub workloads: usize,
}

/// A value with its source.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
pub struct Fact {
    /// The value.
    pub value: String,
    /// Where the value comes from.
    pub from: String,
}

impl Fact {
    pub fn new(value: impl Into<String>, from: impl Into<String>) -> Self {
        Self { value: value.into(), from: from.into() }
    }
}

impl From<&Sourced<String>> for Fact {
    fn from(setting: &Sourced<String>) -> Self {
        Self::new(&setting.value, setting.source.to_string())
    }
}

/// The decision about one container's image.
#[derive(Debug, Clone, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Line {
    /// The decision.
    pub decision: Word,
    /// The kind of the workload.
    pub kind: String,
    /// The workload's namespace.
    pub namespace: String,
    /// The workload's name.
    pub name: String,
    /// The container's name.
    pub container: String,
    /// `containers` or `initContainers`.
    pub list: &'static str,
    /// The image in the manifest.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub chart_image: Option<String>,
    /// The live image that is kept.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub live_image: Option<String>,
    /// The whole line, as in the text report.
    pub sentence: String,
}

/// The decision about another field.
#[derive(Debug, Clone, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct FieldLine {
    /// The decision.
    pub decision: Word,
    /// The kind of the object.
    pub kind: String,
    /// The object's namespace; empty for a cluster-scoped kind.
    pub namespace: String,
    /// The object's name.
    pub name: String,
    /// The field, such as `.spec.replicas`.
    pub path: String,
    /// The value in the manifest. Omitted for a Secret.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub chart_value: Option<Value>,
    /// The live value. Omitted for a Secret.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub live_value: Option<Value>,
    /// Who set the live value (a manager, an autoscaler or a workload), or why it is not kept.
    pub reason: String,
    /// The whole line, as in the text report.
    pub sentence: String,
}

/// A migration that does not run for an accepted image.
#[derive(Debug, Clone, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SkippedMigration {
    /// The kind of the workload.
    pub kind: String,
    /// The workload's namespace.
    pub namespace: String,
    /// The workload's name.
    pub name: String,
    /// The accepted image.
    pub image: String,
    /// The name of the CronJob that is the migration's template.
    pub cron_job: String,
}

/// A decision.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Word {
    /// The live value is written into the manifest.
    Preserve,
    /// The field is removed from the manifest.
    Strip,
    /// The manifest is left unchanged.
    Pass,
    /// The run fails.
    Fail,
}

impl Report {
    pub fn new() -> Self {
        Self {
            version: env!("CARGO_PKG_VERSION"),
            succeeded: false,
            error: None,
            input: Input::default(),
            server: None,
            context: None,
            namespace: None,
            release: None,
            apply: None,
            decisions: Vec::new(),
            fields: Vec::new(),
            skipped_migrations: Vec::new(),
            notes: Vec::new(),
            problems: Problems::default(),
            applier: Applier::Helm,
            is_brief: false,
        }
    }

    /// Adds errors as warnings, each only once. People see them, and `--strict` refuses the run.
    pub fn warn(&mut self, warnings: impl IntoIterator<Item = Message>) {
        for warning in warnings {
            self.notes.extend(self.problems.add(Level::Warning, warning));
        }
    }

    /// Adds a warning or a hint for each cause of these problems.
    pub fn add_problems(
        &mut self,
        problems: impl IntoIterator<Item = Problem>,
        wording: Wording<'_>,
    ) {
        for problem in merge(problems) {
            let level = if problem.is_harmful { Level::Warning } else { Level::Hint };
            self.notes.extend(self.problems.add(level, wording.to_message(&problem)));
        }
    }

    /// Adds a problem that only the report has.
    pub fn add_note(&mut self, problem: &Problem, wording: Wording<'_>) {
        self.notes.push(wording.to_message(problem).to_one_line());
    }

    /// Formats only where the run looked, and how Helm applies.
    pub fn into_settings_text(self) -> String {
        let Self { server, context, namespace, release, apply, .. } = self;
        Self { server, context, namespace, release, apply, ..Self::new() }.to_text()
    }

    /// Formats the report with one line per fact, decision, note and error.
    pub fn to_text(&self) -> String {
        text::format_report(self)
    }

    /// Formats only what was kept, the warnings and the hints.
    pub fn to_summary(&self) -> String {
        pipe::format_summary(self)
    }

    /// Formats the report as one line of JSON.
    pub fn to_json(&self) -> String {
        serde_json::to_string(self).unwrap_or_else(|error| {
            // Unreachable: the report holds only strings and numbers.
            serde_json::json!({ "succeeded": false, "error": error.to_string() }).to_string()
        }) + "\n"
    }
}

impl Default for Report {
    fn default() -> Self {
        Self::new()
    }
}

impl From<&ImageDecision> for Word {
    fn from(decision: &ImageDecision) -> Self {
        match decision {
            ImageDecision::Preserve { .. } => Self::Preserve,
            ImageDecision::Strip { .. } => Self::Strip,
            ImageDecision::Pass => Self::Pass,
            ImageDecision::Fail { .. } => Self::Fail,
        }
    }
}

impl From<FieldDecision> for Word {
    fn from(decision: FieldDecision) -> Self {
        match decision {
            FieldDecision::Preserve => Self::Preserve,
            FieldDecision::Strip => Self::Strip,
            FieldDecision::Pass => Self::Pass,
            FieldDecision::Fail => Self::Fail,
        }
    }
}
