//! Refuses an upgrade with `--rollback-on-failure` that Helm could not undo.

use crate::{
    Settings,
    problem::{HelmRelease, Problem, Way, merge},
    record::Record,
    rollback::{Danger, Removal},
};

/// Returns the problems of the `dangers` to a rollback to `record`. One way out ends them all, so
/// only the last problem has it.
pub fn refuse_automatic_rollback(
    record: &Record,
    dangers: &[Danger],
    settings: &Settings,
) -> Vec<Problem> {
    let mut problems = merge(dangers.iter().filter_map(|danger| danger.certain_loss.clone()));
    if let Some(last) = problems.last_mut() {
        last.ways.push(find_way(record, dangers, settings));
    }
    problems
}

fn find_way(record: &Record, dangers: &[Danger], settings: &Settings) -> Way {
    // Both shortcuts leave images stripped, so they need an upgrade in which that is safe.
    let only_removes =
        settings.may_strip() && dangers.iter().all(|danger| danger.removal.is_some());

    let mut workloads = Vec::new();
    for danger in dangers {
        if let Some(Removal::Workload(workload)) = &danger.removal {
            workloads.push(workload.clone());
        }
    }
    if only_removes && workloads.len() == dangers.len() {
        return Way::KeepUntilUpgraded { workloads };
    }

    Way::PreserveFirst {
        release: HelmRelease { name: record.name.clone(), namespace: record.namespace.clone() },
        revision: record.revision,
        chart: record.chart_and_version(),
        then_strips: only_removes,
    }
}
