//! Argo Rollouts' AnalysisRun, with only the fields that Belay reads.

use std::borrow::Cow;

use belay_api::AnnotationPrefix;
use belay_engine::analysis::{AnalysisRunFacts, RunResult, activation_label};
use k8s_openapi::NamespaceResourceScope;
use kube::{Resource, ResourceExt as _, api::ObjectMeta};
use serde::Deserialize;

/// The length to which the message of an AnalysisRun is truncated.
const MAX_MESSAGE: usize = 500;

/// An AnalysisRun without its metrics and measurements.
#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
#[serde(default)]
pub struct AnalysisRun {
    pub metadata: ObjectMeta,
    spec: AnalysisRunSpec,
    status: AnalysisRunStatus,
}

#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
#[serde(default)]
struct AnalysisRunSpec {
    terminate: bool,
}

#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
#[serde(default)]
struct AnalysisRunStatus {
    phase: String,
    message: String,
}

impl AnalysisRun {
    /// Returns the name of the target whose Release owns this run, and the facts that the engine
    /// needs. Returns `None` for a run that Belay did not create.
    pub fn facts(&self, prefix: &AnnotationPrefix) -> Option<(&str, AnalysisRunFacts)> {
        let owner = self.owner_references().iter().find(|owner| owner.kind == "Release")?;
        let ordinal = self.labels().get(&activation_label(prefix))?.parse().ok()?;

        let AnalysisRunStatus { phase, message } = &self.status;
        let message = if message.is_empty() { phase } else { message };
        let run = AnalysisRunFacts {
            name: self.name_any(),
            release_uid: owner.uid.clone(),
            ordinal,
            // Belay has copied these two labels from the template when it created the run.
            affects_health: self.is_label_true("health"),
            affects_rollback: self.is_label_true("rollback"),
            result: RunResult::from_phase(phase, self.spec.terminate),
            message: belay_api::limits::clip(message, MAX_MESSAGE),
        };

        // A Release is named `TARGET-HASH`.
        let (target, _hash) = owner.name.rsplit_once('-')?;
        Some((target, run))
    }

    fn is_label_true(&self, label: &str) -> bool {
        self.labels().get(label).is_some_and(|value| value == "true")
    }
}

impl Resource for AnalysisRun {
    type DynamicType = ();
    type Scope = NamespaceResourceScope;

    fn kind((): &()) -> Cow<'_, str> {
        "AnalysisRun".into()
    }

    fn group((): &()) -> Cow<'_, str> {
        "argoproj.io".into()
    }

    fn version((): &()) -> Cow<'_, str> {
        "v1alpha1".into()
    }

    fn plural((): &()) -> Cow<'_, str> {
        "analysisruns".into()
    }

    fn meta(&self) -> &ObjectMeta {
        &self.metadata
    }

    fn meta_mut(&mut self) -> &mut ObjectMeta {
        &mut self.metadata
    }
}
