//! Argo Rollouts' analysis: which templates apply to a Release, and the AnalysisRun that each becomes.

use std::collections::BTreeMap;

use belay_api::{AnnotationPrefix, GROUP, Release, Signature, VERSION};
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

/// One activation of a Release, as its runs see it.
pub(crate) struct Subject<'a> {
    pub(crate) release: &'a Release,
    pub(crate) labels: BTreeMap<String, String>,
    pub(crate) ordinal: i64,
    pub(crate) start: Timestamp,
    pub(crate) prefix: &'a AnnotationPrefix,
    pub(crate) instance_id: Option<&'a str>,
}

impl Subject<'_> {
    /// The run of the template `KIND/NAME`, or why it has none. The same inputs give the same name.
    pub(crate) fn run(&self, id: &str, template: &Value) -> Result<Value, String> {
        let (metadata, ordinal) = (&self.release.metadata, self.ordinal.to_string());
        let hash = Signature::of(metadata.uid.as_deref().unwrap_or_default(), [(id, &*ordinal)]);
        let release = metadata.name.as_deref().unwrap_or_default();
        let stem = format!("{release}-{}", text(&template["metadata"]["name"])).replace('.', "-");
        let mut labels = self.labels.clone();
        for purpose in PURPOSES {
            labels.remove(purpose);
            let value = template["metadata"]["labels"][purpose].as_str();
            labels.extend(value.map(|value| (purpose.to_owned(), value.to_owned())));
        }
        labels.insert(activation_label(self.prefix), ordinal);
        labels.extend(self.instance_id.map(|id| (INSTANCE_LABEL.to_owned(), id.to_owned())));
        // `blockOwnerDeletion` would need a permission on the Release's finalizers.
        let owner = json!({
            "apiVersion": format!("{GROUP}/{VERSION}"), "kind": "Release",
            "name": release, "uid": metadata.uid, "controller": true,
        });
        let name = format!("{stem:.55}-{}", hash.short());
        Ok(json!({
            "apiVersion": "argoproj.io/v1alpha1",
            "kind": "AnalysisRun",
            "metadata": { "name": name, "labels": labels, "ownerReferences": [owner] },
            "spec": self.spec(&template["spec"]).map_err(|why| format!("{id} is skipped: {why}"))?,
        }))
    }

    fn spec(&self, template: &Value) -> Result<Value, String> {
        let list = |field: &str| template[field].as_array().map(Vec::as_slice).unwrap_or_default();
        if !list("templates").is_empty() {
            return Err("it refers to other templates; label those instead".to_owned());
        }
        let is_endless = |metric: &&Value| {
            let count = &metric["count"];
            !text(&metric["interval"]).is_empty() && (count.is_null() || count == 0 || count == "0")
        };
        if let Some(metric) = list("metrics").iter().find(is_endless) {
            return Err(format!("the metric {} never ends; give it a count", metric["name"]));
        }
        let args = list("args").iter().map(|arg| self.argument(arg));
        Ok(json!({
            "args": args.collect::<Result<Vec<_>, _>>()?,
            "metrics": list("metrics"),
            "dryRun": list("dryRun"),
            "measurementRetention": list("measurementRetention"),
        }))
    }

    fn argument(&self, argument: &Value) -> Result<Value, String> {
        let name = text(&argument["name"]);
        let value = match name {
            "pre-release-timestamp" => Some((self.start.as_second() - 5).to_string()),
            _ => name.strip_prefix("label_").and_then(|key| self.labels.get(key)).cloned(),
        };
        match value {
            Some(value) => Ok(json!({ "name": name, "value": value })),
            None if argument["value"].is_null() && argument["valueFrom"].is_null() => {
                Err(format!("the argument {name:?} has no value; give it a default"))
            }
            None => Ok(argument.clone()),
        }
    }
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
