//! Collects the settings that a `helm upgrade --force` would remove.

use belay_render_rules::{problem::Problem, refusal::refuse_lost_settings};

use crate::program::read::Run;

pub(super) fn find_refusals(run: &Run<'_>) -> Vec<Problem> {
    let refusals = run.non_hook_workloads().filter_map(|workload| {
        let refusal =
            refuse_lost_settings(workload.object_name(), workload.set_by_hand(), &run.settings)?;
        Some(refusal.in_group(workload.group()))
    });
    refusals.collect()
}
