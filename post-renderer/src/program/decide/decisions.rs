//! The result of this step, which the later steps read.

use std::collections::{BTreeMap, BTreeSet};

use belay_render_rules::{
    FieldDecision, ImageDecision, ObjectName,
    chart::{ChartWorkload, Workloads},
    kept::KeptImage,
};
use serde_json::{Map, Value};

use super::{ChartValueComment, DecidedField, PodVerdicts, WorkloadPatches};
use crate::program::read::{TargetKey, Workload};

/// The annotations to set in the manifest of one workload.
pub(crate) struct WorkloadAnnotations<'a> {
    pub(crate) workload: &'a Workload<'a>,
    /// The run fails if these cannot be set.
    pub(crate) required: Map<String, Value>,
    /// These only record what this run has seen. `belay` keeps the running image without them, so
    /// YAML that cannot take them fails no run.
    pub(crate) optional: Map<String, Value>,
}

/// Everything that `belay` has decided about a run.
#[derive(Default)]
pub(crate) struct Decisions<'a> {
    /// The verdicts about the images of workloads.
    pub(crate) pods: Vec<PodVerdicts<'a>>,
    /// The position in `pods` of each workload that is no hook.
    pub(super) positions: BTreeMap<ObjectName<'a>, usize>,
    /// The verdicts about all other fields.
    pub(crate) fields: Vec<DecidedField>,
    /// The live images that `pods` keep in place of the chart's.
    pub(crate) kept: Vec<KeptImage>,
    /// The chart's workloads, hooks and Jobs, unless it has nothing to do with Belay.
    pub(crate) chart: Option<Workloads>,
    /// The value of the annotation `checked` for each workload that gets it.
    pub(super) checked: BTreeMap<ObjectName<'a>, String>,
    /// The hook or the Job with which this upgrade migrates each target that has `before`.
    pub(crate) migrations: BTreeMap<TargetKey, ChartWorkload>,
    pub(crate) annotations: Vec<WorkloadAnnotations<'a>>,
    pub(crate) comments: Vec<ChartValueComment>,
    /// What `belay` itself writes to the cluster.
    pub(crate) writes: Vec<WorkloadPatches<'a>>,
}

impl<'a> Decisions<'a> {
    /// The verdicts about a workload that is no hook.
    pub(crate) fn pod_of(&self, workload: ObjectName<'_>) -> Option<&PodVerdicts<'a>> {
        self.pods.get(*self.positions.get(&workload)?)
    }

    /// The workloads whose live number of replicas replaces the chart's.
    pub(super) fn with_kept_replicas(&self) -> BTreeSet<ObjectName<'_>> {
        let replicas = self.fields.iter().filter(|field| field.keeps_replicas());
        replicas.map(DecidedField::object_name).collect()
    }

    /// Whether any image or field is stripped.
    pub(crate) fn strips(&self) -> bool {
        let mut images = self.pods.iter().flat_map(|pod| &pod.verdicts);
        images.any(|verdict| matches!(verdict.decision, ImageDecision::Strip { .. }))
            || self.fields.iter().any(|field| field.verdict.decision == FieldDecision::Strip)
    }

    pub(super) fn has_failed(&self) -> bool {
        let mut images = self.pods.iter().flat_map(|pod| &pod.verdicts);
        images.any(|verdict| matches!(verdict.decision, ImageDecision::Fail { .. }))
            || self.fields.iter().any(|field| field.verdict.decision == FieldDecision::Fail)
    }
}
