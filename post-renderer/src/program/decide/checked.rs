//! Decides what the operator learns about the chart's hooks. Its first update waits for the
//! annotation `checked`.

use std::collections::BTreeMap;

use belay_api::{
    NamedValue as _,
    annotations::{AnnotationKey, Checked},
};
use belay_render_rules::{
    ObjectName,
    chart::{Chart, ChartWorkload},
};

use crate::program::read::{HookSource, RelatedObjects, Run, TargetKey, Workload};

/// Returns the value for each workload that has the annotation `repo` after this run.
pub(super) fn decide<'a>(
    run: &'a Run<'a>,
    related: &RelatedObjects<'_>,
    chart: Chart<'_>,
) -> BTreeMap<ObjectName<'a>, String> {
    let annotated = run.workloads.iter().filter(|workload| workload.is_annotated());
    if run.context.is_preview() {
        let stored =
            |workload: &Workload<'a>| (workload.object_name(), in_newest_revision(run, workload));
        return annotated.map(stored).collect();
    }

    let are_hooks_seen = HookSource::find(run, &related.dry_run).is_proof();
    // A dry run or a plan announces nothing, but must show the same manifests as its upgrade.
    let announces = run.context.is_deploying() && run.observed.read_at.is_some();
    let suffix = if announces { Checked::ANNOUNCES } else { "" };

    let values = annotated.filter_map(|workload| {
        let checked = chart.check(chart.workloads.find(workload.object_name())?, are_hooks_seen);
        Some((workload.object_name(), format!("{checked}{suffix}")))
    });
    values.collect()
}

/// The hook or the Job with which this upgrade migrates each target. The operator starts no
/// migration beside it.
pub(super) fn find_migrations(
    run: &Run<'_>,
    chart: Chart<'_>,
) -> BTreeMap<TargetKey, ChartWorkload> {
    let migrations = run.non_hook_workloads().filter_map(|workload| {
        let in_chart = chart.workloads.find(workload.object_name())?;
        let job = chart.migration_of_upgrade(in_chart, !run.settings.no_hooks)?;
        Some((workload.target_key()?, job.clone()))
    });
    migrations.collect()
}

/// A preview repeats the newest revision's value, or helm-diff would show a change for ever.
/// Without one it does show a change, so that `helmfile apply` makes the upgrade that checks the
/// chart.
fn in_newest_revision(run: &Run<'_>, workload: &Workload<'_>) -> String {
    let newest = run.observed.newest_record().ok().map(|newest| newest.record.revision);
    let mut revisions = workload.revisions.iter();
    let stored = revisions.find(|object| Some(object.record().revision) == newest);

    let path = workload.annotation_path(AnnotationKey::Checked);
    let value = stored.and_then(|object| object.stored(&path).as_str());
    value.unwrap_or(Checked::NotSeen.as_str()).to_owned()
}
