//! Puts the plan of a rollback with Helm into sentences.

use std::collections::{BTreeMap, BTreeSet};

use belay_api::{AnnotationPrefix, annotations::AnnotationKey};
use belay_post_renderer::program::Restored;
use jiff::Timestamp;

use super::carry_out::HelmRollback;
use crate::{
    Cluster,
    facts::{
        helm::{revisions::Revision, undo::Return},
        live,
    },
    print::plan::{Plan, Row, row},
};

/// How many keys or workloads a sentence names.
const MAX_NAMED: usize = 8;

pub(super) fn build_plan(
    rollback: &HelmRollback<'_>,
    to: &Revision,
    restored: &Restored,
    returns: &[Return<'_>],
    cluster: &Cluster,
    now: Timestamp,
) -> Plan {
    let HelmRollback { name, revisions, .. } = rollback;
    let mut rows = Vec::new();
    if let Some(lock) = revisions.lock() {
        let lock = lock.describe_lock(now);
        rows.push(row(
            "lock",
            format!("This ends a lock: {lock}. Go on only if that Helm no longer runs."),
        ));
    }
    rows.extend(describe_versions(restored));

    let record = &to.record;
    rows.push(row(
        "settings",
        format!(
            "Helm restores the values and templates of revision {} of the release {}, with the \
             chart {}.",
            record.revision,
            record.name,
            record.chart_and_version()
        ),
    ));
    // Each object is named, because a deletion cannot be undone.
    let deleted = revisions.deleted_by_rollback(to);
    if !deleted.is_empty() {
        let deleted: Vec<_> = deleted.iter().map(|(kind, name)| format!("{kind} {name}")).collect();
        rows.push(row("deletes", format!("Helm deletes {}.", deleted.join(", "))));
    }
    rows.push(row(
        "stays",
        "The data stays as it is, and no migration is undone. Autoscalers keep their counts.",
    ));

    let leaders = || returns.iter().filter(|each| !each.with_group);
    let blocked =
        leaders().filter(|each| each.changes_version()).map(|each| live::tag(each.target.image()));
    let blocked: BTreeSet<_> = blocked.collect();
    if !blocked.is_empty() {
        rows.push(row("block", format!("Belay will not deploy {} again.", name_few(blocked))));
    }
    if let Some(newest) = revisions.newest() {
        rows.push(row("git", describe_revert(newest, to, rollback.prefix)));
    }

    if let Some(target) = rollback.target {
        if rollback.args.hold
            && let Some(hold) = target.describe_hold()
        {
            rows.push(row("hold", format!("This replaces {hold}")));
        }
        let undone: BTreeSet<_> = leaders().filter_map(|each| each.undoes.clone()).collect();
        if rollback.args.hold || target.live.is_held(&target.prefix) {
            rows.push(row("afterwards", "Updates stay on hold until somebody resumes them."));
        } else if !undone.is_empty() && !target.live.is_in_manual_mode(&target.prefix) {
            let undone = name_few(undone);
            let text = format!(
                "Belay deploys no version from {undone} up, until Helm or a person has deployed one."
            );
            rows.push(row("afterwards", text));
        }
    }

    Plan {
        heading: format!("Roll back {}/{name} in {}", cluster.namespace, cluster.describe()),
        rows,
    }
}

fn describe_versions(restored: &Restored) -> Vec<Row> {
    let mut workloads = BTreeMap::<_, BTreeSet<_>>::new();
    for (running, wanted) in &restored.changes {
        let versions = (live::tag(running), live::tag(&wanted.image));
        workloads.entry(versions).or_default().insert(wanted.workload.clone());
    }
    if workloads.is_empty() {
        return vec![row("version", "Each workload that Belay follows stays on its version.")];
    }

    let rows = workloads.into_iter().map(|((from, to), workloads)| {
        row("version", format!("Helm replaces {from} with {to}, in {}.", name_few(workloads)))
    });
    rows.collect()
}

fn describe_revert(newest: &Revision, to: &Revision, prefix: &AnnotationPrefix) -> String {
    let mut keys = newest.differing_values(to);
    // A revision from before Belay gets today's settings, so those must stay in Git.
    if !to.record.manifest.contains(&prefix.key(AnnotationKey::Repo)) {
        let start = format!("{prefix}/");
        keys.retain(|key| !key.contains(&start));
    }

    let mut parts = Vec::new();
    if !keys.is_empty() {
        parts.push(format!("the values {}", name_few(keys)));
    }
    let chart = to.record.chart_and_version();
    parts.push(if newest.record.chart_and_version() == chart {
        "any change of the chart".to_owned()
    } else {
        format!("the chart, to {chart}")
    });
    format!("Before the next upgrade, revert {} in Git.", parts.join(", and "))
}

fn name_few(names: BTreeSet<String>) -> String {
    let more = names.len().saturating_sub(MAX_NAMED);
    let named = names.into_iter().take(MAX_NAMED).collect::<Vec<_>>().join(", ");
    if more == 0 { named } else { format!("{named} and {more} more") }
}
