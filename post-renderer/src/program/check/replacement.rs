//! Collects the settings that a `helm upgrade --force` would remove.

use belay_render_rules::refusal::{Refusal, refuse_lost_settings};

use crate::program::read::Run;

pub(super) fn find_refusals(run: &Run<'_>) -> Vec<Refusal> {
    let prefix = &run.context.cli.annotation_prefix;
    let refusals = run.non_hook_workloads().filter_map(|workload| {
        refuse_lost_settings(workload.object_name(), workload.set_by_hand(), prefix, &run.settings)
    });
    refusals.collect()
}
