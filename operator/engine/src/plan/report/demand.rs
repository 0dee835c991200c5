//! What the target needs from the controller: a pod watch, and a slot among the rollouts.

use belay_api::target::Gate;

use crate::{
    history::open_activation,
    judge::RolloutState,
    plan::{
        Demand, Lookup, Outcome, Slot, Step,
        findings::{Conclusions, Progress},
        rollout::Rollout,
        target::Target,
    },
};

/// Returns whether to watch pods, and the demand.
pub(super) fn of(
    target: &Target<'_>,
    rollout: &Rollout,
    outcome: &Outcome,
    found: &Conclusions,
) -> (bool, Demand) {
    let begins_move = matches!(outcome, Outcome::Write(Step::Apply(_) | Step::CreateRollback(_)));
    let has_write = matches!(outcome, Outcome::Write(_));
    let watches_pods = begins_move || found.needs_pods || is_judging(target, rollout, has_write);

    let has_verdict =
        matches!(rollout.state, Some(RolloutState::Healthy | RolloutState::Failed(_)));
    let demand = Demand {
        slot: slot(outcome, found),
        waits_for_slot: found.waits_at(Gate::ConcurrencyLimit),
        waits_for_success: found.waits_at(Gate::FailedElsewhere),
        is_adoption: watches_pods
            && !begins_move
            && target.history.rollbacks.is_empty()
            && target.release_annotation().is_none()
            && !has_verdict,
        is_after_verdict: watches_pods
            && has_verdict
            && !has_write
            && !target.history.has_pending(),
    };
    (watches_pods, demand)
}

/// Whether a verdict is still to come, for which the pods are needed.
fn is_judging(target: &Target<'_>, rollout: &Rollout, has_write: bool) -> bool {
    match &rollout.state {
        Some(RolloutState::Rolling { .. } | RolloutState::Paused | RolloutState::Baking { .. }) => {
            true
        }
        // A Rollback usually follows within a few writes.
        Some(RolloutState::Failed(_)) => has_write,
        Some(RolloutState::Healthy | RolloutState::ScaledToZero) => false,
        // This reconcile stores the activation, and the next one judges it.
        None => {
            let is_unjudged =
                |active| open_activation(active).is_none_or(|open| open.verdict.is_none());
            has_write
                && target.workload.rollout.wanted != 0
                && target.active.is_some_and(is_unjudged)
        }
    }
}

fn slot(outcome: &Outcome, found: &Conclusions) -> Slot {
    let reads_scaler = found.plan.lookups.contains(&Lookup::Scaler);
    let awaits_dry_run =
        found.plan.lookups.iter().any(|lookup| matches!(lookup, Lookup::DryRun { .. }));
    let is_pausing = matches!(found.progress, Some((Progress::Pausing, _)));

    match outcome {
        Outcome::Write(Step::CreateRelease(_) | Step::ClaimPause(_) | Step::Apply(_)) => Slot::Hold,
        Outcome::Write(_) => Slot::Keep,
        Outcome::Undecided if awaits_dry_run => Slot::Hold,
        Outcome::Undecided if reads_scaler => Slot::Keep,
        _ if reads_scaler && is_pausing => Slot::Hold,
        // A pause that cannot be confirmed must not keep other targets waiting.
        _ => Slot::Free,
    }
}
