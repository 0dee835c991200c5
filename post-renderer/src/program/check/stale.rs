//! Finds the replica counts and other kept fields on which a rollback would conflict.

use belay_render_rules::{
    ObjectName,
    history::PreviousObject,
    replicas,
    rollback::{StaleCount, StaleField},
};

use crate::{
    cluster::ObjectRef,
    program::{
        decide::{DecidedField, Decisions},
        read::{Run, Workload},
    },
};

/// Compares the live counts with those in `revision`, the objects that a rollback returns to.
pub(super) fn find_counts(
    run: &Run<'_>,
    decisions: &Decisions<'_>,
    revision: &[PreviousObject<'_>],
) -> Vec<StaleCount> {
    let workloads = run.non_hook_workloads();
    workloads.filter_map(|workload| find_count(run, decisions, revision, workload)).collect()
}

fn find_count(
    run: &Run<'_>,
    decisions: &Decisions<'_>,
    revision: &[PreviousObject<'_>],
    workload: &Workload<'_>,
) -> Option<StaleCount> {
    let kind = workload.scanned.kind.as_str();
    let object = ObjectName { kind, namespace: workload.namespace, name: workload.name() };
    let stored = find_object(run, revision, object)?.stored(&replicas::path()).as_i64()?;
    let count = workload.live()?.replicas(workload.scanned.replicas.as_deref())?;

    let is_kept = decisions.fields.iter().any(|field| {
        field.verdict.decision.keeps() && field.is_count() && field.object_name() == object
    });
    if !count.conflicts_with(stored, is_kept, &run.settings) {
        return None;
    }
    Some(StaleCount { workload: workload.to_string(), live: count.live, stored })
}

/// Compares the other kept fields with those in `revision`.
pub(super) fn find_fields<'d>(
    run: &Run<'_>,
    decisions: &'d Decisions<'_>,
    revision: &[PreviousObject<'_>],
) -> Vec<StaleField<'d>> {
    let is_stale = |field: &&DecidedField| {
        let Some(previous) = find_object(run, revision, field.object_name()) else { return false };
        let stored = previous.stored(&field.verdict.path);
        !stored.is_null() && *stored != field.verdict.live
    };

    // Helm itself owns the image of a Job or CronJob, which is the field that names a container.
    let kept = decisions.fields.iter().filter(|field| {
        field.keeps_another_value() && field.verdict.container.is_none() && !field.is_count()
    });
    kept.filter(is_stale)
        .map(|field| StaleField {
            object: field.object_name().to_string(),
            path: &field.verdict.path,
        })
        .collect()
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
