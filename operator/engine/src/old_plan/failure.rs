//! What follows a failed rollout.

use belay_api::{
    Release, Rollback,
    annotations::OnFailure,
    conditions::find,
    gates::Verdict,
    reasons::{ActiveReason, HealthyReason, StalledReason, SucceededReason},
    release::Progress,
    rollback::InitiatorType,
    values::parse,
};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::{
    Flow, Step,
    analysis::{analysis_failure, failed_by},
    fields::{condition, last_activation, name, open_activation, rollback_name, tag},
    objects::update_release,
    planner::Planner,
    resolve::Resolved,
};
use crate::{
    judge::{RolloutState, judge},
    neighbours::failed_by_environment,
    time,
};

const DAY: SignedDuration = SignedDuration::from_hours(24);
/// After so many system Rollbacks within a day no forward move starts.
const BREAKER: usize = 2;

impl<'a> Planner<'a> {
    /// Whether a Release is active because somebody else wrote its image.
    pub(super) fn is_written_by_other(release: &Release) -> bool {
        let conditions = release.status.as_ref().map(|status| status.conditions.as_slice());
        find(conditions.unwrap_or_default(), "Active")
            .and_then(|condition| parse::<ActiveReason>(&condition.reason).ok())
            .is_some_and(|reason| reason == ActiveReason::WrittenByOther)
    }

    /// Whether the present activation of a Release is a Rollback's doing.
    pub(super) fn came_by_rollback(&self, release: &Release) -> bool {
        self.history().rollback_to(release).is_some()
    }

    /// A failed forward move is rolled back, once, or left in place.
    pub(super) fn answer_failure(&mut self) -> Flow {
        let Some(active) = self.active else { return Flow::Continue(()) };
        let Some(open) = open_activation(active) else { return Flow::Continue(()) };
        let verdict = open.verdict.as_ref().and_then(belay_api::Open::known);
        let message = match analysis_failure(active) {
            _ if verdict == Some(Verdict::Failed) => open.message.clone().unwrap_or_default(),
            Some(message) => message.to_owned(),
            None => return Flow::Continue(()),
        };
        if self.came_by_rollback(active) {
            let message = format!("the Rollback to {} failed: {message}", tag(active));
            self.draft.stalled.get_or_insert((StalledReason::RollbackFailed, message));
            return Flow::Continue(());
        }
        if let Some(existing) = self.history().system_rollback(active) {
            if !super::fields::has_ended(existing) {
                return Flow::Continue(());
            }
            let reason = existing.status.as_ref().and_then(|status| status.message.clone());
            let message = format!("{message}; {}", reason.unwrap_or_default());
            self.draft.stalled.get_or_insert((StalledReason::RollbackFailed, message));
            return Flow::Continue(());
        }
        let is_ours = !Self::is_written_by_other(active);
        let goes_back =
            self.wants.on_failure == OnFailure::Rollback && is_ours && must_roll_back(active);
        if goes_back && matches!(self.resolve(active, None, false), Resolved::To(_)) {
            let reason = format!("{} failed: {message}", tag(active));
            let rollback = self.history().new_rollback(active, open.ordinal, &reason);
            return self.draft.step(Step::CreateRollback(Box::new(rollback)));
        }
        self.recover(active)?;
        let message = if goes_back {
            format!("{} failed and there is no Release to go back to: {message}", tag(active))
        } else {
            format!("{} failed and stays in place: {message}", tag(active))
        };
        self.draft.stalled.get_or_insert((StalledReason::Broken, message));
        Flow::Continue(())
    }

    /// A failed rollout that stayed in place and is complete now gets a new activation, and so a new verdict.
    fn recover(&mut self, active: &Release) -> Flow {
        let Some(healthy) = condition(active, "Healthy").filter(|one| one.status == "False") else {
            return Flow::Continue(());
        };
        let state =
            judge(&self.rollout(), &self.terms(self.now), &Progress::default(), self.now).state;
        if analysis_failure(active).is_some()
            || !matches!(state, RolloutState::Baking { .. } | RolloutState::Healthy)
        {
            return Flow::Continue(());
        }
        // Pods that come and go are often all ready at the moment of the verdict.
        let again = time::after(healthy.last_transition_time.0, self.wants.deadline);
        if healthy.reason.parse().ok() == Some(HealthyReason::BakeUnstable) && self.now < again {
            self.draft.wake(again);
            return Flow::Continue(());
        }
        self.draft.offer(update_release(active, |status| {
            if let Some(last) = status.activations.last_mut() {
                last.end_time = Some(Time(self.now));
            }
        }))
    }

    /// A Rollback that failed is said as long as nothing has moved since.
    pub(super) fn mind_failed_rollback(&mut self) {
        let Some(last) = self.failed_rollback() else { return };
        let message = last.status.as_ref().and_then(|status| status.message.clone());
        let message = message.unwrap_or_default();
        let message = format!("the Rollback {} failed: {message}", rollback_name(last));
        self.draft.stalled.get_or_insert((StalledReason::RollbackFailed, message));
    }

    /// The last Rollback, if it was tried and failed, and nothing has moved since.
    pub(super) fn failed_rollback(&self) -> Option<&'a Rollback> {
        let ended = |rollback: &&&Rollback| {
            let status = rollback.status.as_ref()?;
            let was_tried = status.attempt_count.is_some() && status.is_terminal();
            Some(status.completion_time.as_ref().filter(|_| was_tried)?.0)
        };
        let last = self.rollbacks.iter().filter(|one| ended(one).is_some()).max_by_key(ended);
        let (last, at) = last.and_then(|last| Some((*last, ended(&last)?)))?;
        let status = last.status.as_ref()?;
        let has_failed = find(&status.conditions, "Succeeded").is_some_and(|condition| {
            matches!(
                parse::<SucceededReason>(&condition.reason),
                Ok(SucceededReason::DeploymentFailed | SucceededReason::DeadlineExceeded)
            )
        });
        let to = status.to_release_ref.as_ref().map(|to| to.name.as_str());
        // Times are of whole seconds: of that second is also what took its place at once.
        let has_moved = self.releases.iter().any(|one| {
            let is_other = to.is_some_and(|to| to != name(one));
            last_activation(one)
                .is_some_and(|last| last.start_time.0 > at || (is_other && last.start_time.0 == at))
        });
        let is_there = self.state == Some(RolloutState::Healthy) && self.active.map(name) == to;
        (has_failed && !has_moved && !is_there).then_some(last)
    }

    /// Belay's own retries after a fault of the environment count as one rollback, the last.
    fn was_retried(&self, rollback: &Rollback) -> bool {
        let from = rollback
            .status
            .as_ref()
            .and_then(|status| self.release(&status.from_release_ref.as_ref()?.name));
        let from = from.filter(|from| failed_by_environment(from, self.wants.fail_fast));
        from.and_then(|from| self.history().system_rollback(from))
            .is_some_and(|last| rollback_name(last) != rollback_name(rollback))
    }

    /// Until when the breaker keeps forward moves back.
    pub(super) fn breaker(&self) -> Option<Timestamp> {
        let mut times: Vec<Timestamp> = self
            .rollbacks
            .iter()
            .filter(|rollback| !self.was_retried(rollback))
            .filter_map(|rollback| counts_for_breaker(rollback))
            .filter(|started| time::plus(*started, DAY) > self.now)
            .collect();
        times.sort_unstable();
        let older = times.len().checked_sub(BREAKER)?;
        times.get(older).map(|started| time::plus(*started, DAY))
    }
}

/// Whether the last activation failed its rollout, or an analysis labelled `rollback`.
pub(super) fn must_roll_back(release: &Release) -> bool {
    crate::history::has_failed(release) || failed_by(release, "RollbackRequired").is_some()
}

/// When a Rollback that the breaker counts began.
fn counts_for_breaker(rollback: &Rollback) -> Option<Timestamp> {
    let status = rollback.status.as_ref().filter(|_| is_system(rollback))?;
    status.attempt_count?;
    Some(status.start_time.as_ref()?.0)
}

/// Whether the breaker still counts it.
pub(super) fn is_counted(rollback: &Rollback, now: Timestamp) -> bool {
    counts_for_breaker(rollback).is_some_and(|began| time::plus(began, DAY) > now)
}

pub(super) fn is_system(rollback: &Rollback) -> bool {
    rollback.spec.initiated_by.type_ == InitiatorType::System
}
