//! Works out what the target needs from the controller: a pod watch, and a slot among the rollouts.
//!
//! Both are limited and shared by all targets, so a target asks for them only while it needs them.

use belay_api::target::Gate;

use crate::{
    history::open_activation,
    judge::RolloutState,
    plan::{
        Lookup, Rollout, SharedLimitDemand, Slot, StageOutcome, Step,
        findings::{Conclusions, Progress},
        target_view::Target,
    },
};

pub(super) fn watches_pods(
    target: &Target<'_>,
    rollout: &Rollout,
    outcome: &StageOutcome,
    conclusions: &Conclusions,
) -> bool {
    // A workload without replicas gets no new pods. If it is scaled up, its verdict asks for them.
    let expects_pods = begins_rollout(outcome) && target.workload.rollout.desired_replicas != 0;
    expects_pods || conclusions.needs_pods || is_judging(target, rollout, outcome)
}

pub(super) fn build(
    target: &Target<'_>,
    rollout: &Rollout,
    outcome: &StageOutcome,
    conclusions: &Conclusions,
    watches_pods: bool,
) -> SharedLimitDemand {
    let has_verdict =
        matches!(rollout.state, Some(RolloutState::Healthy | RolloutState::Failed(_)));
    SharedLimitDemand {
        slot: slot(outcome, conclusions),
        waits_for_slot: conclusions.waits_at(Gate::ConcurrencyLimit),
        waits_for_success: conclusions.waits_at(Gate::FailedElsewhere),
        // Belay has never moved a workload that has neither a Rollback nor the annotation
        // `release`, which every apply writes.
        is_for_baseline: watches_pods
            && !begins_rollout(outcome)
            && target.history.rollbacks.is_empty()
            && target.release_annotation().is_none()
            && !has_verdict,
        is_after_verdict: watches_pods
            && has_verdict
            && !outcome.is_write()
            && !target.history.has_pending_rollback(),
    }
}

fn begins_rollout(outcome: &StageOutcome) -> bool {
    matches!(outcome, StageOutcome::Write(Step::Apply(_) | Step::CreateRollback(_)))
}

/// Whether a verdict is still to come, for which the pods are needed.
fn is_judging(target: &Target<'_>, rollout: &Rollout, outcome: &StageOutcome) -> bool {
    match &rollout.state {
        Some(RolloutState::Rolling { .. } | RolloutState::Paused | RolloutState::Baking { .. }) => {
            true
        }
        // A Rollback usually follows within a few writes.
        Some(RolloutState::Failed(_)) => outcome.is_write(),
        Some(RolloutState::Healthy | RolloutState::ScaledToZero) => false,
        // This reconcile stores the activation, and the next one judges it.
        None => {
            let Some(active) = target.active else { return false };
            outcome.is_write()
                && target.workload.rollout.desired_replicas != 0
                && open_activation(active).is_none_or(|run| run.verdict.is_none())
        }
    }
}

/// The target takes a slot with the first step of an image change, and keeps it through the writes
/// and lookups that lead to the apply.
fn slot(outcome: &StageOutcome, conclusions: &Conclusions) -> Slot {
    // The scaler is KEDA's ScaledObject with its HPA. Belay reads it both while an apply waits for
    // its pause and afterwards, so that read alone takes no slot.
    let reads_scaler = conclusions.plan.lookups.contains(&Lookup::Scaler);
    let awaits_dry_run =
        conclusions.plan.lookups.iter().any(|lookup| matches!(lookup, Lookup::DryRun { .. }));
    let is_pausing = matches!(conclusions.progress, Some((Progress::Pausing, _)));

    match outcome {
        StageOutcome::Write(Step::CreateRelease(_) | Step::ClaimPause(_) | Step::Apply(_)) => {
            Slot::Take
        }
        StageOutcome::Write(_) => Slot::Keep,
        StageOutcome::Undecided if awaits_dry_run => Slot::Take,
        StageOutcome::Undecided if reads_scaler => Slot::Keep,
        _ if reads_scaler && is_pausing => Slot::Take,
        // A pause that cannot be confirmed must not keep other targets waiting.
        _ => Slot::Free,
    }
}
