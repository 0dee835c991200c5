//! Decides which AnalysisRuns an activation still needs, and builds them.
//!
//! A run's name follows from the Release, the activation and the template. So Belay finds a run
//! again after a crash, and does not start it twice.

use std::collections::BTreeMap;

use belay_api::{
    AnnotationPrefix, GROUP, Release, Signature, VERSION, limits::clip, release::Activation,
};
use serde_json::{Value, json};

use super::{
    AnalysisRunFacts, RunResult, Templates, activation_label,
    template::{UnusableTemplate, build_run_spec},
};
use crate::{
    stored::checks::{CheckState, Checks, TemplateCheck},
    support::json::text,
};

/// The label of a template whose result affects the `Healthy` condition.
const HEALTH_LABEL: &str = "health";
/// The label of a template whose result affects the `RollbackRequired` condition.
const ROLLBACK_LABEL: &str = "rollback";
/// An Argo Rollouts controller with an instance ID ignores runs that lack this label.
const INSTANCE_LABEL: &str = "argo-rollouts.argoproj.io/controller-instance-id";
/// The longest stored reason for a skipped template.
const MAX_MESSAGE: usize = 500;
/// The longest part of a run's name before its hash, so that the whole has at most 63 characters.
const MAX_STEM: usize = 55;
/// How long before the activation the argument `pre-release-timestamp` lies.
const PRE_RELEASE_SECONDS: i64 = 5;

/// The activation of a Release that is being analysed.
pub(crate) struct AnalysisSubject<'a> {
    pub(crate) release: &'a Release,
    pub(crate) labels: BTreeMap<String, String>,
    pub(crate) activation: &'a Activation,
    pub(crate) prefix: &'a AnnotationPrefix,
    pub(crate) instance_id: Option<&'a str>,
}

/// What analysis has to do for a Release, according to the templates as they are now.
pub(crate) struct ListedChecks {
    pub(crate) checks: Checks,
    /// The manifests of the AnalysisRuns that must be created before the checks are stored.
    pub(crate) missing_runs: Vec<Value>,
}

impl AnalysisSubject<'_> {
    /// Builds one check for each template. `old` are the checks that the Release has stored.
    pub(crate) fn build_checks(
        &self,
        templates: &Templates,
        old: Option<&Checks>,
        runs: &[AnalysisRunFacts],
    ) -> ListedChecks {
        // A run still counts after its template is deleted.
        let mut checks = old.map(|old| old.templates.clone()).unwrap_or_default();
        checks.retain(|_, check| check.run_name().is_some());

        let mut missing_runs = Vec::new();
        for (id, template) in &templates.found {
            let name = self.run_name(id, template, &template["spec"].to_string());
            let stored = checks.get(id).and_then(TemplateCheck::run_name);
            // A Release without stored checks may have a run whose name lacks the spec's hash.
            let unhashed_name =
                if old.is_none() { Some(self.run_name(id, template, "")) } else { None };

            let state = match existing_run(&name, stored, unhashed_name.as_deref(), runs) {
                Some(existing) => CheckState::Run(existing.to_owned()),
                None => self.add_run(id, name, template, &mut missing_runs),
            };
            let labels = &template["metadata"]["labels"];
            let affects_health = labels[HEALTH_LABEL] == "true";
            let affects_rollback = labels[ROLLBACK_LABEL] == "true";
            checks.insert(id.clone(), TemplateCheck { affects_health, affects_rollback, state });
        }

        if let Some(error) = &templates.bad_selector {
            // An invalid selector might have been meant to select either kind of check. It has no
            // template, so its entry gets a fixed key in place of `KIND/NAME`.
            let state = CheckState::Skipped(clip(error, MAX_MESSAGE));
            let check = TemplateCheck { affects_health: true, affects_rollback: true, state };
            checks.insert("selector".to_owned(), check);
        }

        let checks = Checks { ordinal: self.activation.ordinal, templates: checks };
        ListedChecks { checks, missing_runs }
    }

    /// Adds a template's run to `missing_runs`, unless the template must be skipped.
    fn add_run(
        &self,
        id: &str,
        name: String,
        template: &Value,
        missing_runs: &mut Vec<Value>,
    ) -> CheckState {
        match self.build_run(&name, template) {
            Err(problem) => {
                CheckState::Skipped(clip(&format!("{id} is skipped: {problem}"), MAX_MESSAGE))
            }
            Ok(_) if self.activation.end_time.is_some() => {
                CheckState::Skipped(format!("the Release was replaced before {id} ran"))
            }
            Ok(run) => {
                missing_runs.push(run);
                CheckState::Run(name)
            }
        }
    }

    /// The name of a template's run. `id` is the template's `KIND/NAME`. The name ends with a hash
    /// of the Release's UID, `id`, the activation and `spec`.
    fn run_name(&self, id: &str, template: &Value, spec: &str) -> String {
        let metadata = &self.release.metadata;
        let uid = metadata.uid.as_deref().unwrap_or_default();
        let ordinal_and_spec = format!("{}{spec}", self.activation.ordinal);
        let hash = Signature::of(uid, [(id, ordinal_and_spec.as_str())]);

        let release = metadata.name.as_deref().unwrap_or_default();
        let stem = format!("{release}-{}", text(&template["metadata"]["name"])).replace('.', "-");
        format!("{stem:.MAX_STEM$}-{}", hash.short())
    }

    /// Builds the AnalysisRun for a template, or returns why that is impossible.
    fn build_run(&self, name: &str, template: &Value) -> Result<Value, UnusableTemplate> {
        let spec = build_run_spec(&template["spec"], |argument| self.argument(argument))?;
        let labels = self.run_labels(template);

        let release = &self.release.metadata;
        // Setting `blockOwnerDeletion` would require permission to update the Release's finalizers.
        let owner = json!({
            "apiVersion": format!("{GROUP}/{VERSION}"),
            "kind": "Release",
            "name": release.name,
            "uid": release.uid,
            "controller": true,
        });
        Ok(json!({
            "apiVersion": "argoproj.io/v1alpha1",
            "kind": "AnalysisRun",
            "metadata": { "name": name, "labels": labels, "ownerReferences": [owner] },
            "spec": spec,
        }))
    }

    /// The labels of a run. They are those of its Release, but only the template says which
    /// conditions the run affects.
    fn run_labels(&self, template: &Value) -> BTreeMap<String, String> {
        let mut labels = self.labels.clone();
        for key in [HEALTH_LABEL, ROLLBACK_LABEL] {
            labels.remove(key);
            if let Some(value) = template["metadata"]["labels"][key].as_str() {
                labels.insert(key.to_owned(), value.to_owned());
            }
        }

        labels.insert(activation_label(self.prefix), self.activation.ordinal.to_string());
        if let Some(id) = self.instance_id {
            labels.insert(INSTANCE_LABEL.to_owned(), id.to_owned());
        }
        labels
    }

    /// Returns the value of an argument that Belay supplies. `pre-release-timestamp` is a Unix time
    /// just before the activation, and `label_KEY` is the value of the Release's label `KEY`.
    fn argument(&self, name: &str) -> Option<String> {
        if name == "pre-release-timestamp" {
            let start = self.activation.start_time.0.as_second();
            return Some((start - PRE_RELEASE_SECONDS).to_string());
        }

        let label = name.strip_prefix("label_")?;
        self.labels.get(label).cloned()
    }
}

/// The run that a template already has, if any. `name` is what a new run would be called, `stored`
/// is the run in the stored checks, and `unhashed_name` is the name without the spec's hash.
///
/// While the template's spec is unchanged, the stored run counts even if it has ended in an error
/// or Argo Rollouts has deleted it. Once the spec has changed, the new name starts a new run in
/// those two cases.
fn existing_run<'n>(
    name: &'n str,
    stored: Option<&'n str>,
    unhashed_name: Option<&'n str>,
    runs: &[AnalysisRunFacts],
) -> Option<&'n str> {
    if stored.is_some_and(|stored| stored == name || is_usable(stored, runs)) {
        stored
    } else if unhashed_name.is_some_and(|unhashed_name| is_usable(unhashed_name, runs)) {
        unhashed_name
    } else if runs.iter().any(|run| run.name == name) {
        Some(name)
    } else {
        None
    }
}

/// Whether the run exists and has not ended in an error.
fn is_usable(name: &str, runs: &[AnalysisRunFacts]) -> bool {
    let run = runs.iter().find(|run| run.name == name);
    run.is_some_and(|run| run.result != RunResult::Error)
}
