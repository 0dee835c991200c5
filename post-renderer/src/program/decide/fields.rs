//! Asks the rules about the fields other than a workload's image.

use belay_api::annotations::AnnotationKey;
use belay_ownership::FieldPath;
use belay_render_rules::{
    FieldDecision, FieldVerdict, Settings,
    hooks::is_hook,
    is_secret,
    jobs::{self, Follower},
    kept::KeptImage,
    replicas,
};
use memchr::memmem::Finder;
use serde_json::Value;

use crate::{
    cluster::ObjectRef,
    program::{
        cli::Fields,
        read::{RelatedObjects, Run, ScaledWorkload, SharedObject, may_be_a_job},
    },
    report::{FieldLine, Report},
    scan::{HOOK_ANNOTATION, Object, ScannedWorkload},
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

    fn in_target(target: &ScannedWorkload, path: &FieldPath) -> Self {
        Self { document: target.document, path: target.in_document(path) }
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
    fn new(object: ObjectRef<'_>, location: FieldLocation, verdict: FieldVerdict) -> Self {
        let ObjectRef { kind, namespace, name, .. } = object;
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
            sentence: verdict.sentence(kind, namespace, name),
        };
        Self { location, verdict, line }
    }

    fn in_object(object: &Object, reference: ObjectRef<'_>, verdict: FieldVerdict) -> Self {
        Self::new(reference, FieldLocation::in_object(object, &verdict.path), verdict)
    }

    /// Changes the verdict, and its line in the report with it.
    pub(crate) fn change(&mut self, change: fn(FieldVerdict) -> FieldVerdict) {
        let FieldLine { kind, namespace, name, .. } = &self.line;
        let object = ObjectRef { api_version: "", kind, namespace, name };
        *self = Self::new(object, self.location.clone(), change(self.verdict.clone()));
    }

    /// Whether this keeps a live value that differs from the chart's.
    pub(crate) fn keeps_another_value(&self) -> bool {
        self.verdict.decision.keeps() && self.verdict.chart != self.verdict.live
    }

    pub(crate) fn keeps_a_secret(&self) -> bool {
        is_secret(&self.line.kind) && self.keeps_another_value()
    }

    /// Whether the manifest must change.
    pub(crate) fn is_edit(&self) -> bool {
        self.verdict.decision == FieldDecision::Strip || self.keeps_another_value()
    }

    pub(super) fn warnings(&self, settings: &Settings) -> Vec<String> {
        let FieldLine { kind, namespace, name, .. } = &self.line;
        self.verdict.warnings((kind, namespace, name), settings)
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

    // These fields have a rule of their own, so the rule of `--fields all` must leave them alone.
    let mut settled = if related.shared.is_empty() { Vec::new() } else { own_annotations(run) };

    for ScaledWorkload { workload, replicas, autoscaler } in &related.scaled {
        let target = workload.target;
        let location = FieldLocation::in_target(target, &replicas::path());
        if matches!(autoscaler, Ok(Some(_))) || replicas::is_left_over(&replicas.owners, autoscaler)
        {
            settled.push(location.clone());
        }

        let kind = target.kind.as_str();
        let namespace = workload.namespace;
        let name = workload.name();
        let previous = || workload.previous.clone().map(|_| workload.revisions.clone());
        let verdict = replicas::decide(
            (kind, namespace, name),
            replicas,
            autoscaler,
            previous,
            &run.settings,
        );
        let reference = ObjectRef { api_version: "apps/v1", kind, namespace, name };
        decided.extend(verdict.map(|verdict| DecidedField::new(reference, location, verdict)));
    }

    for SharedObject { object, comparison, fields, conflicts, .. } in &related.shared {
        let previous = || run.revisions.previous(&object.value);
        for verdict in comparison.decide(fields, conflicts.as_deref(), previous, &run.settings) {
            let new = DecidedField::in_object(object, ObjectRef::of(&comparison.live, ""), verdict);
            if settled.contains(&new.location) {
                continue;
            }
            match decided.iter_mut().find(|known| known.location == new.location) {
                Some(known) if known.verdict.decision.keeps() => {}
                Some(known) => *known = new,
                None => decided.push(new),
            }
        }
    }
    decided
}

/// The locations of those of Belay's annotations that [`annotations`](super::annotations) decides.
fn own_annotations(run: &Run<'_>) -> Vec<FieldLocation> {
    let mut locations = Vec::new();
    for workload in run.non_hook_workloads() {
        let settings = AnnotationKey::of_workloads()
            .filter(|key| workload.setting(*key).is_some_and(|setting| setting.effect().is_some()));
        for key in settings.chain([AnnotationKey::HelmUpgrade]) {
            let path = workload.annotation_path(key);
            locations.push(FieldLocation::in_target(workload.target, &path));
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
    let images: Vec<_> = kept.iter().map(|image| Finder::new(&image.chart)).collect();
    let (objects, unreadable) = run.manifest.objects(|body| {
        words.iter().any(|word| word.find(body).is_some())
            && (images.iter().any(|image| image.find(body).is_some()) || may_be_a_job(body))
    });
    if !kept.is_empty() {
        report.warn(unreadable.iter().map(|why| format!("{why}; its images are the chart's")));
    }

    let mut decided = Vec::new();
    for object in objects.iter().filter(|object| jobs::takes_image_from_workload(&object.value)) {
        let reference = run.observed.reference(object);
        let revisions =
            if is_hook(&object.value) { Vec::new() } else { run.revisions.each(&object.value) };
        let namespace = reference.namespace;
        let follower = Follower { object: &object.value, namespace, revisions: &revisions, kept };
        if !follower.needs_decision() {
            continue;
        }

        let live = match related.jobs.iter().find(|(job, _)| job.value == object.value) {
            Some((_, read)) => read.as_ref().map(|live| live.as_ref().map(|live| &live.value)),
            None => Ok(None),
        };
        let verdicts = follower.decide(live).into_iter();
        decided.extend(verdicts.map(|verdict| DecidedField::in_object(object, reference, verdict)));
    }
    decided
}
