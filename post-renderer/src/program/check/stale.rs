//! Finds the replica counts and other kept fields on which a rollback would conflict.

use belay_ownership::FieldPath;
use belay_render_rules::{
    ObjectName,
    handover::HandedPart,
    history::PreviousObject,
    problem::{Harm, Problem, RollbackHarm},
    replicas,
};
use belay_workload::WorkloadKind;

use crate::{
    cluster::ObjectRef,
    program::{
        decide::Decisions,
        read::{RelatedObjects, Run, SharedObject, Workload},
    },
};

/// Compares the live counts with those in `revision`, the objects that a rollback returns to.
pub(super) fn find_counts(
    run: &Run<'_>,
    decisions: &Decisions<'_>,
    revision: &[PreviousObject<'_>],
) -> Vec<Problem> {
    let workloads = run.non_hook_workloads();
    workloads.filter_map(|workload| find_count(run, decisions, revision, workload)).collect()
}

fn find_count(
    run: &Run<'_>,
    decisions: &Decisions<'_>,
    revision: &[PreviousObject<'_>],
    workload: &Workload<'_>,
) -> Option<Problem> {
    let kind = workload.scanned.kind.as_str();
    let object = ObjectName { kind, namespace: workload.namespace, name: workload.name() };
    let previous = find_object(run, revision, object)?;
    let stored = previous.stored(&replicas::path()).as_i64()?;
    let count = workload.live()?.replicas(workload.scanned.replicas.as_deref())?;

    let is_kept = kept_fields(decisions, object).contains(&&replicas::path());
    let is_freed = decisions.writes.iter().any(|write| {
        workload.key.as_ref() == Some(write.key) && write.parts.contains(&HandedPart::Replicas)
    });
    if is_freed || !count.conflicts_with(stored, is_kept, &run.settings) {
        return None;
    }

    let revision = previous.record().revision;
    let harm = Harm::Rollback(RollbackHarm::StaleCount { revision, stored, live: count.live });
    Some(Problem::new(object, harm, Vec::new()).in_group(workload.group()))
}

/// Compares the other fields that controllers own with those in `revision`.
pub(super) fn find_fields(
    run: &Run<'_>,
    related: &RelatedObjects<'_>,
    decisions: &Decisions<'_>,
    revision: &[PreviousObject<'_>],
) -> Vec<Problem> {
    let mut problems = Vec::new();
    for SharedObject { comparison, .. } in &related.shared {
        // A live object lacks a namespace only if its kind is cluster-scoped.
        let ObjectRef { api_version, kind, namespace, name } =
            ObjectRef::from_object(&comparison.live, "");
        let object = ObjectName { kind, namespace, name };
        let Some(previous) = find_object(run, revision, object) else { continue };

        let kept = kept_fields(decisions, object);
        let mut paths = comparison.find_stale_fields(previous, &kept, &run.settings);
        if WorkloadKind::from_type_meta(api_version, kind).is_some() {
            paths.remove(&replicas::path());
        }
        if !paths.is_empty() {
            let revision = previous.record().revision;
            let harm = RollbackHarm::StaleFields { revision, paths: Vec::from_iter(paths) };
            problems.push(Problem::new(object, Harm::Rollback(harm), Vec::new()));
        }
    }
    problems
}

fn kept_fields<'d>(decisions: &'d Decisions<'_>, object: ObjectName<'_>) -> Vec<&'d FieldPath> {
    let fields = decisions.fields.iter();
    let kept =
        fields.filter(|field| field.verdict.decision.keeps() && field.object_name() == object);
    kept.map(|field| &field.verdict.path).collect()
}

fn find_object<'h>(
    run: &Run<'_>,
    revision: &[PreviousObject<'h>],
    wanted: ObjectName<'_>,
) -> Option<PreviousObject<'h>> {
    revision.iter().copied().find(|previous| {
        let stored = ObjectRef::from_object(previous.object(), &run.observed.namespace);
        let is_cluster_wide = wanted.namespace.is_empty();
        stored.kind == wanted.kind
            && stored.name == wanted.name
            && (is_cluster_wide || stored.namespace == wanted.namespace)
    })
}
