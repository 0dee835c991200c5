//! Availability after the bake. It is read from the Deployment's status, so no pods are watched.

use belay_api::{
    conditions::{AVAILABLE, ConditionStatus},
    reasons::AvailableReason,
};
use jiff::SignedDuration;

use crate::old_plan::{
    Flow,
    fields::condition,
    objects::{put, update_release},
    planner::Planner,
};
use crate::{judge::RolloutState, time};

/// How long a workload must be unavailable before that is reported. This also bounds the writes of
/// a workload that flaps.
const LOST_AFTER: SignedDuration = SignedDuration::from_mins(1);
/// A crashing pod without a readiness probe is Ready for a moment in each round.
const BACK_AFTER: SignedDuration = SignedDuration::from_secs(10);

pub(in crate::old_plan) const UNAVAILABLE: &str =
    "too few pods have been available for over a minute";

impl Planner<'_> {
    /// Keeps `Available` of a healthy Release current. Belay does not act on it; a policy can.
    pub(in crate::old_plan) fn track_availability(&mut self) -> Flow {
        let Some(active) = self.active.filter(|_| self.state == Some(RolloutState::Healthy)) else {
            return Flow::Continue(());
        };
        let was_lost = condition(active, AVAILABLE).is_some_and(|one| one.status == "False");
        self.draft.is_unavailable = was_lost;
        let facts = &self.workload.rollout;
        let changed = facts.availability.filter(|now| now.available == was_lost);
        let Some(changed) = changed.filter(|_| facts.observed_generation >= facts.generation)
        else {
            return Flow::Continue(());
        };
        let baked = condition(active, "Healthy").map(|one| one.last_transition_time.0);
        let delay = if was_lost { BACK_AFTER } else { LOST_AFTER };
        let due = changed.since.max(baked).map_or(self.now, |since| time::plus(since, delay));
        if self.now < due {
            self.draft.wake(due);
            return Flow::Continue(());
        }
        self.draft.is_unavailable = !was_lost;
        let (reason, message) = if was_lost {
            (AvailableReason::MinimumReplicasAvailable, "")
        } else if self.is_unfinished() {
            // Another tool is rolling out its own change. A policy must not blame the image for it.
            return Flow::Continue(());
        } else {
            (AvailableReason::MinimumReplicasUnavailable, UNAVAILABLE)
        };
        let status = ConditionStatus::from(was_lost);
        self.draft.offer(update_release(active, |release| {
            put(&mut release.conditions, reason, status, message, self.now);
        }))
    }
}
