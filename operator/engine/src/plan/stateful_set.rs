//! Checks what only a StatefulSet needs: an update strategy that reaches every pod, and help past a
//! stuck pod.
//!
//! A StatefulSet does not replace a pod that is not ready, so even a rollback waits for the broken
//! pod until somebody deletes it.

use super::{
    Step,
    findings::{Findings, Stall},
    rollout::Rollout,
    target_view::Target,
};
use crate::{
    history::{is_same, is_written_by_other, open_activation},
    judge::{KindFacts, RolloutState, stuck_pods},
    message::Message,
    time,
};

/// How many pods the suggested command names. Once those are gone, the stall names the next ones.
const MAX_NAMED_PODS: usize = 20;

/// Reports a stall, and returns the deletion of a stuck pod if Belay may make it.
pub(super) fn check(
    target: &Target<'_>,
    rollout: &Rollout,
    findings: &mut Findings,
) -> Option<Step> {
    let KindFacts::StatefulSet(stateful_set) = &target.workload.rollout.kind else { return None };
    if let Some(field) = &stateful_set.unsupported_strategy {
        let message = format!("{field}, so a new image would not reach every pod");
        findings.stall(Stall::UnsupportedStrategy, message);
    }

    if !matches!(rollout.state, Some(RolloutState::Rolling { .. })) {
        return None;
    }
    if target.observed.pods.value().is_none() {
        // The pods are unknown for a moment after the operator restarts, so keep the stored stall.
        let (stall, message) = target.stored_conditions.stalled_by(&[Stall::StuckPod])?;
        findings.stall(stall, message);
        return None;
    }

    let active = target.active?;
    let run = open_activation(active)?;
    let limits = target.rollout_limits(run.start_time.0);
    let facts = target.rollout_facts();
    let stuck = stuck_pods(&facts, &limits, target.now);
    let first = stuck.first()?;

    // Belay deletes pods only to finish a rollout that it has started itself.
    let is_applied_by_belay = !is_written_by_other(active)
        && target.annotated_release().is_some_and(|annotated| is_same(annotated, active));
    // Delete only a pod from before the apply. A newer one was recreated from the old template, so
    // deleting it could repeat forever.
    let may_delete = target.operator.delete_stuck_pods
        && is_applied_by_belay
        && first.created <= limits.applied_at;

    // A deletion that keeps failing must not go unnoticed.
    let overdue = time::after(limits.applied_at, limits.early_failure_after);
    if may_delete && target.now < overdue {
        findings.wake(overdue);
    } else {
        let names: Vec<_> = stuck.iter().take(MAX_NAMED_PODS).map(|pod| &*pod.name).collect();
        let message = Message::with_command(
            "the StatefulSet does not replace an unready pod of its previous template",
            format!("kubectl delete pod {} -n {}", names.join(" "), target.observed.namespace),
        );
        findings.stall(Stall::StuckPod, message);
    }

    may_delete.then(|| Step::DeletePod { name: first.name.clone(), uid: first.uid.clone() })
}
