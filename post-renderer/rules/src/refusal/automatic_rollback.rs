//! Refuses an upgrade with `--rollback-on-failure` that Helm could not undo.

use crate::{
    helm::record::Record,
    problem::{Problem, Way, merge_with_way},
    rollback::{Danger, Removal},
    settings::Settings,
};

/// Returns the problems of the `dangers` to a rollback to `record`. One way out ends them all, so
/// only the last problem has it.
pub fn refuse_automatic_rollback(
    record: &Record,
    dangers: &[Danger],
    settings: &Settings,
) -> Vec<Problem> {
    let problems = dangers.iter().map(|danger| danger.problem.clone());
    merge_with_way(problems, find_way(record, dangers, settings))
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

    Way::PreserveFirst { revision: record.into(), then_strips: only_removes }
}
