//! Runs the checks that `belay` makes during an install on the record of an installed Helm release.

use std::collections::BTreeMap;

use belay_api::{
    AnnotationPrefix, NamedValue as _,
    annotations::{AnnotationKey, Checked},
};
use belay_render_rules::{
    Applier, Settings,
    chart::{Chart, ChartWorkload, Membership, Workloads},
    message::{Prose, Wording},
};

use super::{
    ParsedRecord, chart,
    record::{ApplyMethod, Record},
    release::HelmRelease,
};
use crate::facts::{live::LiveWorkload, snapshot::Snapshot};

/// Returns the record's workloads and upgrade hooks, with the groups that `belay` would make. A
/// workload that is in `live` gets its settings from there, because somebody may have changed them
/// with kubectl.
pub fn chart_workloads(
    record: &ParsedRecord,
    live: &[&LiveWorkload],
    prefix: &AnnotationPrefix,
) -> Workloads {
    let mut workloads: Vec<_> = record
        .history()
        .current_objects()
        .filter_map(|stored| chart::workload_as_rendered(stored, prefix))
        .collect();

    let live: BTreeMap<_, _> =
        live.iter().map(|live| ((live.kind.clone(), live.name.clone()), live)).collect();
    for workload in &mut workloads {
        if let Some(live) = live.get(&(workload.kind.clone(), workload.name.clone())) {
            add_live_state(workload, live, prefix);
        }
    }

    // Only a record that Helm 3 wrote names no apply method.
    let are_hidden = record.method == ApplyMethod::Unspecified;
    let objects = record.upgrade_hook_objects().iter();
    let hooks =
        objects.filter_map(|hook| ChartWorkload::from_object(hook, &record.namespace, prefix));
    workloads.extend(hooks.map(|hook| if are_hidden { hook.hidden() } else { hook }));
    to_chart(record, &workloads.into(), prefix).with_groups()
}

/// Finds a live workload among those of a chart.
pub fn find_workload<'w>(
    workloads: &'w [ChartWorkload],
    live: &LiveWorkload,
) -> Option<&'w ChartWorkload> {
    workloads.iter().find(|workload| is_same_workload(workload, live))
}

fn is_same_workload(workload: &ChartWorkload, live: &LiveWorkload) -> bool {
    workload.kind == live.kind && workload.name == live.name
}

fn add_live_state(workload: &mut ChartWorkload, live: &LiveWorkload, prefix: &AnnotationPrefix) {
    workload.is_updated = live.annotation(prefix, AnnotationKey::Release).is_some();
    // Whether it is at rest is unknown here, so it stays apart from other followed workloads.
    if live.annotation(prefix, AnnotationKey::Repo).is_some() {
        workload.membership = Membership::Alone;
    }
    for key in AnnotationKey::of_workloads() {
        if let Some(value) = live.annotation(prefix, key)
            && workload.setting(key) != Some(value)
        {
            workload.settings.insert(key.as_str().to_owned(), value.to_owned());
            workload.set_by_hand.insert(key.as_str().to_owned());
        }
    }

    // A revision may lack the comment on a stripped image, and so the container.
    for container in &live.containers {
        if workload.containers.iter().all(|known| known.name != container.name) {
            workload.containers.push(container.without_owners());
        }
    }
}

/// Returns a hint if `helm upgrade` runs a hook or a Job with a followed image. Belay's updates run
/// neither.
pub fn skipped_hook(
    helm_release: &HelmRelease,
    live: &LiveWorkload,
    prefix: &AnnotationPrefix,
) -> Option<Prose> {
    let HelmRelease::Release(record) = helm_release else { return None };
    let workloads = chart_workloads(record, &[live], prefix);
    let workload = find_workload(&workloads, live)?;
    let hint = to_chart(record, &workloads, prefix).skipped_hook_hint(workload)?;
    Some(Wording { settings: &Settings::default(), prefix }.to_prose(&hint.problem))
}

/// Like [`skipped_hook`], for a caller that has not decoded the target's Helm release.
pub fn skipped_hook_of(snapshot: &Snapshot, prefix: &AnnotationPrefix) -> Option<Prose> {
    let live = snapshot.live(prefix)?;
    skipped_hook(&HelmRelease::from_records(&live, &snapshot.helm_records), &live, prefix)
}

/// Whether an upgrade runs a hook or a Job with the workload's image. Helm's record knows better
/// than the annotation `checked`, which under Helm 3 may be about the revision before.
pub fn has_job(helm_release: &HelmRelease, live: &LiveWorkload, prefix: &AnnotationPrefix) -> bool {
    let HelmRelease::Release(record) = helm_release else {
        return live.checked(prefix) == Some(Checked::Hook);
    };
    let workloads = chart_workloads(record, &[live], prefix);
    let are_hooks_seen = true;
    let check = |workload| to_chart(record, &workloads, prefix).check(workload, are_hooks_seen);
    find_workload(&workloads, live).map(check) == Some(Checked::Hook)
}

/// Names the hooks and Jobs of a release that the updates of these workloads would skip.
pub fn name_skipped_hooks(
    record: &ParsedRecord,
    members: &[&LiveWorkload],
    prefix: &AnnotationPrefix,
) -> Vec<String> {
    let workloads = chart_workloads(record, members, prefix);
    // The rule covers the whole group of the workload that it is asked about.
    let member = members.iter().find_map(|live| find_workload(&workloads, live));
    let chart = to_chart(record, &workloads, prefix);
    member.map(|member| chart.skipped_hooks(member)).unwrap_or_default()
}

/// Puts the record's workloads into the form that `belay`'s rules take.
pub fn to_chart<'a>(
    record: &'a Record,
    workloads: &'a Workloads,
    prefix: &'a AnnotationPrefix,
) -> Chart<'a> {
    Chart { workloads, prefix, release: Some(&record.name), applier: Applier::Helm }
}
