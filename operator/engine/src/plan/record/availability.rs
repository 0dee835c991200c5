//! Tracks availability after the bake, from the workload's status and without a pod watch.
//!
//! Belay does not roll back when availability is lost; a policy can.

use belay_api::{
    conditions::{AVAILABLE, ConditionStatus},
    reasons::AvailableReason,
};
use jiff::SignedDuration;

use crate::{
    history::condition,
    judge::RolloutState,
    plan::{
        Step,
        common::objects::{put, update_release},
        findings::Findings,
        rollout::Rollout,
        target::Target,
    },
    time,
};

/// How long a workload must be unavailable before Belay reports it. This also bounds the writes
/// for a workload that flaps.
const LOST_AFTER: SignedDuration = SignedDuration::from_mins(1);
/// A crashing pod without a readiness probe is Ready for a moment after each restart.
const BACK_AFTER: SignedDuration = SignedDuration::from_secs(10);

pub(crate) const UNAVAILABLE: &str = "too few pods have been available for over a minute";

/// Returns whether the workload is unavailable, and the update of the Release's `Available`.
pub(super) fn record(
    target: &Target<'_>,
    rollout: &Rollout,
    findings: &mut Findings,
) -> (bool, Option<Step>) {
    let Some(active) = target.active.filter(|_| rollout.state == Some(RolloutState::Healthy))
    else {
        return (false, None);
    };
    let was_lost = condition(active, AVAILABLE).is_some_and(|one| one.status == "False");
    let facts = &target.workload.rollout;
    let changed = facts.availability.filter(|now| now.available == was_lost);
    let Some(changed) = changed.filter(|_| facts.observed_generation >= facts.generation) else {
        return (was_lost, None);
    };
    let baked = condition(active, "Healthy").map(|one| one.last_transition_time.0);
    let delay = if was_lost { BACK_AFTER } else { LOST_AFTER };
    let due = changed.since.max(baked).map_or(target.now, |since| time::plus(since, delay));
    if target.now < due {
        findings.wake(due);
        return (was_lost, None);
    }
    let (reason, message) = if was_lost {
        (AvailableReason::MinimumReplicasAvailable, "")
    } else if target.workload.rollout.is_unfinished() {
        // Another tool is rolling out its own change. A policy must not blame the image for it.
        return (true, None);
    } else {
        (AvailableReason::MinimumReplicasUnavailable, UNAVAILABLE)
    };
    let step = update_release(active, |status| {
        put(&mut status.conditions, reason, ConditionStatus::from(was_lost), message, target.now);
    });
    (!was_lost, step)
}
