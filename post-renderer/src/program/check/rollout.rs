//! Finds the workloads whose kept version may make Helm's `--wait` fail.

use std::collections::BTreeSet;

use belay_render_rules::problem::Problem;

use crate::program::{decide::Decisions, read::Run};

pub(super) fn find_problems(run: &Run<'_>, decisions: &Decisions<'_>) -> Vec<Problem> {
    if !run.context.is_deploying() {
        return Vec::new();
    }
    // A program that embeds Helm does not show whether it waits.
    let waits = run.context.parent.helm().is_none_or(|helm| helm.waits || helm.rollback_on_failure);

    let mut problems = Vec::new();
    let mut described = BTreeSet::new();
    for kept in decisions.kept.iter().filter(|kept| kept.target.is_some()) {
        let name = kept.workload_name();
        let pod = decisions.pod_of(kept.object_name());
        let Some(live) = pod.and_then(|pod| pod.workload.live()) else { continue };

        // The rollout of the previous upgrade is worth a line only if Helm is going to wait for it.
        if (waits || !live.is_last_changed_by_helm()) && described.insert(name) {
            problems.extend(kept.report_rollout(live.rollout));
        }
    }
    problems
}
