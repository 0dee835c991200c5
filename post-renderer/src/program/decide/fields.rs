//! Asks the rules about the fields other than a workload's image.

use std::collections::BTreeMap;

use belay_api::annotations::AnnotationKey;
use belay_ownership::FieldPath;
use belay_render_rules::{
    FieldDecision, FieldVerdict, ObjectName,
    hooks::is_hook,
    is_secret,
    jobs::{self, HookOrJob},
    kept::KeptImage,
    kept_index::KeptIndex,
    problem::{Harm, Problem, RunHarm, Way},
    replicas,
};
use memchr::memmem::Finder;
use serde_json::Value;

use super::preview::preserve_stored_field;
use crate::{
    cluster::ObjectRef,
    program::{
        cli::Fields,
        read::{RelatedObjects, Run, ScaledWorkload, SharedObject, may_be_a_job},
    },
    report::{FieldLine, Report},
    scan::{HOOK_ANNOTATION, Object, ParsedObjects, ScannedWorkload},
};

/// Where a field is in the manifests.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct FieldLocation {
    /// The document's index.
    pub(crate) document: usize,
    /// The path from the document's root.
    pub(crate) path: FieldPath,
}

impl FieldLocation {
    pub(crate) fn in_object(object: &Object, path: &FieldPath) -> Self {
        Self { document: object.document, path: object.in_document(path) }
    }

    fn in_workload(workload: &ScannedWorkload, path: &FieldPath) -> Self {
        Self { document: workload.document, path: workload.in_document(path) }
    }
}

/// A verdict and the location of its field.
#[derive(Clone)]
pub(crate) struct DecidedField {
    pub(crate) location: FieldLocation,
    pub(crate) verdict: FieldVerdict,
    pub(crate) line: FieldLine,
}

impl DecidedField {
    fn new(object: ObjectName<'_>, location: FieldLocation, verdict: FieldVerdict) -> Self {
        let ObjectName { kind, namespace, name } = object;
        let reportable = |value: &Value| {
            if is_secret(kind) || value.is_null() { None } else { Some(value.clone()) }
        };
        let line = FieldLine {
            decision: verdict.decision.into(),
            kind: kind.to_owned(),
            namespace: namespace.to_owned(),
            name: name.to_owned(),
            path: verdict.path.to_string(),
            chart_value: reportable(&verdict.chart),
            live_value: reportable(&verdict.live),
            reason: verdict.reason.clone(),
            sentence: verdict.to_sentence(object),
        };
        Self { location, verdict, line }
    }

    fn in_object(object: &Object, reference: ObjectRef<'_>, verdict: FieldVerdict) -> Self {
        let ObjectRef { kind, namespace, name, .. } = reference;
        let location = FieldLocation::in_object(object, &verdict.path);
        Self::new(ObjectName { kind, namespace, name }, location, verdict)
    }

    pub(crate) fn object_name(&self) -> ObjectName<'_> {
        let FieldLine { kind, namespace, name, .. } = &self.line;
        ObjectName { kind, namespace, name }
    }

    /// Changes the verdict, and its line in the report with it.
    pub(crate) fn change(&mut self, change: impl FnOnce(FieldVerdict) -> FieldVerdict) {
        *self = Self::new(self.object_name(), self.location.clone(), change(self.verdict.clone()));
    }

    /// Whether this keeps a live value that differs from the chart's.
    pub(crate) fn keeps_another_value(&self) -> bool {
        self.verdict.decision.keeps() && self.verdict.chart != self.verdict.live
    }

    pub(crate) fn keeps_replicas(&self) -> bool {
        self.keeps_another_value() && self.verdict.path == replicas::path()
    }

    pub(crate) fn keeps_a_secret(&self) -> bool {
        is_secret(&self.line.kind) && self.keeps_another_value()
    }

    /// Whether the manifest must change.
    pub(crate) fn is_edit(&self) -> bool {
        self.verdict.decision == FieldDecision::Strip || self.keeps_another_value()
    }
}

/// Returns at most one verdict per field. The rule of `--fields all` runs last.
pub(super) fn decide(
    run: &Run<'_>,
    related: &RelatedObjects<'_>,
    kept: &[KeptImage],
    report: &mut Report,
) -> Vec<DecidedField> {
    let mut decided = Vec::new();
    if run.context.cli.keeps(Fields::Jobs) {
        decided = decide_jobs(run, related, kept, report);
    }
    decided.extend(related.scaled.iter().filter_map(|scaled| decide_replicas(run, scaled)));
    if !related.shared.is_empty() {
        decide_shared_fields(run, related, &mut decided);
    }
    decided
}

fn decide_replicas(run: &Run<'_>, scaled: &ScaledWorkload<'_>) -> Option<DecidedField> {
    let ScaledWorkload { workload, replicas, autoscaler } = scaled;
    let kind = workload.scanned.kind.as_str();
    let object = ObjectName { kind, namespace: workload.namespace, name: workload.name() };
    let previous = workload.previous.as_ref().map(|_| workload.revisions.as_slice());

    let verdict = replicas::decide(object, replicas, autoscaler, previous, &run.settings)?;
    let verdict = preserve_stored_field(run, kind, &workload.revisions, verdict);
    let location = FieldLocation::in_workload(workload.scanned, &replicas::path());
    Some(DecidedField::new(object, location, verdict))
}

/// Applies the rule of `--fields all`, which keeps the fields that a controller owns and the chart
/// has not changed. An object is shared if it has a field that the chart renders and such a manager
/// owns. This rule's verdict replaces an earlier one that keeps nothing.
fn decide_shared_fields(
    run: &Run<'_>,
    related: &RelatedObjects<'_>,
    decided: &mut Vec<DecidedField>,
) {
    let excluded = fields_with_own_rule(run, related);
    for SharedObject { object, comparison, fields, conflicts, .. } in &related.shared {
        let previous = || run.revisions.find(&object.value);
        let revisions = run.revisions.find_all(&object.value);
        // A live object lacks a namespace only if its kind is cluster-scoped.
        let reference = ObjectRef::from_object(&comparison.live, "");

        for verdict in comparison.decide(fields, conflicts.as_deref(), previous, &run.settings) {
            let verdict = preserve_stored_field(run, reference.kind, &revisions, verdict);
            let new = DecidedField::in_object(object, reference, verdict);
            if excluded.contains(&new.location) {
                continue;
            }
            match decided.iter_mut().find(|known| known.location == new.location) {
                Some(known) if known.verdict.decision.keeps() => {}
                Some(known) => *known = new,
                None => decided.push(new),
            }
        }
    }
}

/// The locations that the rule of `--fields all` must leave alone: replicas that an autoscaler has
/// set, and the annotations that [`annotations`](super::annotations) decides.
fn fields_with_own_rule(run: &Run<'_>, related: &RelatedObjects<'_>) -> Vec<FieldLocation> {
    let mut locations = Vec::new();
    for ScaledWorkload { workload, replicas, autoscaler } in &related.scaled {
        let has_autoscaler = matches!(autoscaler, Ok(Some(_)));
        if has_autoscaler || replicas::is_left_over(&replicas.owners, autoscaler) {
            locations.push(FieldLocation::in_workload(workload.scanned, &replicas::path()));
        }
    }

    for workload in run.non_hook_workloads() {
        let settings = AnnotationKey::of_workloads().filter(|key| {
            workload.differing_setting(*key).is_some_and(|setting| setting.effect().is_some())
        });
        for key in settings.chain([AnnotationKey::HelmUpgrade]) {
            let path = workload.annotation_path(key);
            locations.push(FieldLocation::in_workload(workload.scanned, &path));
        }
    }
    locations
}

/// Gives hooks, Jobs and CronJobs the images that their workloads keep.
fn decide_jobs(
    run: &Run<'_>,
    related: &RelatedObjects<'_>,
    kept: &[KeptImage],
    report: &mut Report,
) -> Vec<DecidedField> {
    let words = ["batch/v1", HOOK_ANNOTATION].map(Finder::new);
    let ParsedObjects { objects, unreadable } = run.manifest.parse_objects(|body| {
        words.iter().any(|word| word.find(body).is_some())
            && (!kept.is_empty() || may_be_a_job(body))
    });
    // If no workload keeps its live image, the chart's images are the right ones anyway.
    if !kept.is_empty() {
        let harm = Harm::Run(RunHarm::UnreadableJob);
        let problems = unreadable
            .iter()
            .map(|why| Problem::of_run(harm.clone(), vec![Way::correct(why)]).harmful());
        report.add_problems(problems, run.wording());
    }

    let kept = &KeptIndex::new(kept);
    let read_jobs: BTreeMap<_, _> =
        related.jobs.iter().map(|job| (run.observed.object_ref(&job.rendered), job)).collect();

    let mut decided = Vec::new();
    for object in objects.iter().filter(|object| jobs::takes_image_from_workload(&object.value)) {
        let reference = run.observed.object_ref(object);
        // Helm stores hooks apart from a revision's manifest, so a hook has no earlier state.
        let revisions =
            if is_hook(&object.value) { Vec::new() } else { run.revisions.find_all(&object.value) };
        let namespace = reference.namespace;
        let may_be_deleted = run.settings.objects_may_be_deleted;
        let hook_or_job = HookOrJob {
            object: &object.value,
            namespace,
            revisions: &revisions,
            kept,
            may_be_deleted,
        };
        if !hook_or_job.needs_decision() {
            continue;
        }

        // Only Jobs that are not hooks have been read, because only their image cannot change. Any
        // other object is decided as if it did not exist yet.
        let live = match read_jobs.get(&reference).filter(|job| job.rendered.value == object.value)
        {
            Some(job) => job.live.as_ref().map(|live| live.as_ref().map(|live| &live.value)),
            None => Ok(None),
        };
        let verdicts = hook_or_job.decide(live).into_iter();
        decided.extend(verdicts.map(|verdict| DecidedField::in_object(object, reference, verdict)));
    }
    decided
}
