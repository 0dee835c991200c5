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
    cluster::Reference,
    program::{
        cli::Fields,
        read::{Facts, Run, Scaled, Shared, may_be_a_job},
    },
    report::{FieldLine, Report},
    scan::{HOOK_ANNOTATION, Object},
};

/// A verdict and the location of its field.
#[derive(Clone)]
pub(crate) struct DecidedField {
    /// The document's index, and the path from its root.
    pub(crate) at: (usize, FieldPath),
    pub(crate) verdict: FieldVerdict,
    pub(crate) line: FieldLine,
}

impl DecidedField {
    fn new(object: Reference<'_>, at: (usize, FieldPath), verdict: FieldVerdict) -> Self {
        let Reference { kind, namespace, name, .. } = object;
        let reportable =
            |value: &Value| (!is_secret(kind) && !value.is_null()).then(|| value.clone());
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
        Self { at, verdict, line }
    }

    fn within(object: &Object, reference: Reference<'_>, verdict: FieldVerdict) -> Self {
        Self::new(reference, (object.document, object.in_document(&verdict.path)), verdict)
    }

    pub(crate) fn change(&mut self, change: fn(FieldVerdict) -> FieldVerdict) {
        let FieldLine { kind, namespace, name, .. } = &self.line;
        let object = Reference { api_version: "", kind, namespace, name };
        *self = Self::new(object, self.at.clone(), change(self.verdict.clone()));
    }

    /// Whether this keeps a value of a Secret that the chart does not have.
    pub(crate) fn keeps_a_secret(&self) -> bool {
        let FieldVerdict { decision, chart, live, .. } = &self.verdict;
        is_secret(&self.line.kind) && decision.keeps() && chart != live
    }

    /// Whether the manifest must change.
    pub(crate) fn is_edit(&self) -> bool {
        let FieldVerdict { decision, chart, live, .. } = &self.verdict;
        *decision == FieldDecision::Strip || (decision.keeps() && chart != live)
    }

    pub(super) fn warnings(&self, settings: &Settings) -> Vec<String> {
        let FieldLine { kind, namespace, name, .. } = &self.line;
        self.verdict.warnings((kind, namespace, name), settings)
    }
}

/// Returns at most one verdict per field. The rule of `--fields all` runs last.
pub(super) fn decide(
    run: &Run<'_>,
    facts: &Facts<'_>,
    kept: &[KeptImage],
    report: &mut Report,
) -> Vec<DecidedField> {
    let mut all = Vec::new();
    if run.context.cli.keeps(Fields::Jobs) {
        all = decide_jobs(run, facts, kept, report);
    }

    // The fields that have a rule of their own.
    let mut settled = Vec::new();
    for workload in run.lasting().filter(|_| !facts.shared.is_empty()) {
        let settings = AnnotationKey::of_workloads()
            .filter(|key| workload.setting(*key).is_some_and(|setting| setting.effect().is_some()));
        for key in settings.chain([AnnotationKey::HelmUpgrade]) {
            let path = workload.target.in_document(&workload.annotation_path(key));
            settled.push((workload.target.document, path));
        }
    }

    for Scaled { workload, replicas, autoscaler } in &facts.scaled {
        let target = workload.target;
        let at = (target.document, target.in_document(&replicas::path()));
        if matches!(autoscaler, Ok(Some(_))) || replicas::is_left_over(&replicas.owners, autoscaler)
        {
            settled.push(at.clone());
        }

        let named = (target.kind.as_str(), workload.namespace, workload.name());
        let (kind, namespace, name) = named;
        let reference = Reference { api_version: "apps/v1", kind, namespace, name };
        let previous = || workload.previous.clone().map(|_| workload.revisions.clone());
        let verdict = replicas::decide(named, replicas, autoscaler, previous, &run.settings);
        all.extend(verdict.map(|verdict| DecidedField::new(reference, at, verdict)));
    }

    for Shared { object, comparison, fields, conflicts, .. } in &facts.shared {
        let previous = || run.revisions.previous(&object.value);
        for verdict in comparison.decide(fields, conflicts.as_deref(), previous, &run.settings) {
            let new = DecidedField::within(object, Reference::of(&comparison.live, ""), verdict);
            match all.iter_mut().find(|known| known.at == new.at) {
                _ if settled.contains(&new.at) => {}
                Some(known) if known.verdict.decision.keeps() => {}
                Some(known) => *known = new,
                None => all.push(new),
            }
        }
    }
    all
}

/// Gives hooks, Jobs and CronJobs the images that their workloads keep.
fn decide_jobs(
    run: &Run<'_>,
    facts: &Facts<'_>,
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

    let mut all = Vec::new();
    for object in objects.iter().filter(|object| jobs::follows(&object.value)) {
        let reference = run.observed.reference(object);
        let revisions =
            if is_hook(&object.value) { Vec::new() } else { run.revisions.each(&object.value) };
        let namespace = reference.namespace;
        let follower = Follower { object: &object.value, namespace, revisions: &revisions, kept };
        if !follower.matters() {
            continue;
        }

        let live = match facts.jobs.iter().find(|(job, _)| job.value == object.value) {
            Some((_, read)) => read.as_ref().map(|live| live.as_ref().map(|live| &live.value)),
            None => Ok(None),
        };
        let verdicts = follower.decide(live).into_iter();
        all.extend(verdicts.map(|verdict| DecidedField::within(object, reference, verdict)));
    }
    all
}
