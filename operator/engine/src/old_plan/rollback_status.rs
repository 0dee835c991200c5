//! What a Rollback's status says from its start to its end, whichever driver carries it out.

use belay_api::{
    Duration, Release, Rollback,
    conditions::{ConditionStatus, RollbackState},
    events::EventReason,
    limits,
    reasons::{InProgressReason, Rejection, SucceededReason},
    rollback::{Driver, RollbackStatus},
};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::{
    Notice, Step,
    failure::is_system,
    fields::{rollback_name, tag},
    history::History,
    objects::put,
    planner::precondition,
};
use crate::time;

pub(super) const MAX_ATTEMPTS: i32 = 3;
const MAX_BACKOFF: u64 = 120;

/// How a Rollback ended.
pub(super) struct End {
    in_progress: InProgressReason,
    succeeded: SucceededReason,
    rejection: Option<Rejection>,
    message: String,
}

impl End {
    pub(super) fn failed(message: impl Into<String>) -> Self {
        Self {
            in_progress: InProgressReason::Failed,
            succeeded: SucceededReason::DeploymentFailed,
            rejection: None,
            message: message.into(),
        }
    }

    pub(super) fn rejected(rejection: Rejection) -> Self {
        Self {
            in_progress: InProgressReason::Failed,
            succeeded: SucceededReason::Rejected,
            rejection: Some(rejection),
            message: belay_api::NamedValue::describe(rejection).to_owned(),
        }
    }

    pub(super) fn superseded(message: impl Into<String>) -> Self {
        Self {
            in_progress: InProgressReason::Superseded,
            succeeded: SucceededReason::DeploymentSuperseded,
            rejection: None,
            message: message.into(),
        }
    }

    pub(super) fn timed_out(rollback: &Rollback) -> Self {
        let message = format!("it did not end within {}", rollback.spec.timeout);
        Self { succeeded: SucceededReason::DeadlineExceeded, ..Self::failed(message) }
    }

    /// The same end, with a detail after its message.
    pub(super) fn because(self, detail: &str) -> Self {
        Self { message: format!("{}: {detail}", self.message.trim_end_matches('.')), ..self }
    }

    pub(super) fn notice(&self) -> Notice {
        let reason =
            if self.is_good() { EventReason::RolledBack } else { EventReason::RollbackFailed };
        Notice::of(reason, limits::clip(&self.message, limits::CONDITION_MESSAGE))
    }

    pub(super) fn recorded() -> Self {
        Self::succeeded("recorded only".to_owned())
    }

    pub(super) fn succeeded(message: String) -> Self {
        Self {
            in_progress: InProgressReason::Completed,
            succeeded: SucceededReason::DeploymentSucceeded,
            rejection: None,
            message,
        }
    }

    fn is_good(&self) -> bool {
        self.succeeded == SucceededReason::DeploymentSucceeded
    }

    /// Writes the end down.
    pub(super) fn step(&self, rollback: &Rollback, namespace: &str, now: Timestamp) -> Step {
        let mut status = status_of(rollback);
        let message = limits::clip(&self.message, limits::CONDITION_MESSAGE);
        status.message = Some(message.clone());
        status.completion_time = Some(Time(now));
        status.next_attempt_time = None;
        status.rejection = self.rejection.map(Into::into);
        if rollback.spec.driver == Driver::Noop {
            status.deployment_id = Some(format!("noop-{namespace}-{}", rollback_name(rollback)));
        }
        let in_progress = RollbackState::from(self.in_progress);
        put(&mut status.conditions, in_progress, ConditionStatus::False, "", now);
        let succeeded = RollbackState::from(self.succeeded);
        let is_good = ConditionStatus::from(self.is_good());
        put(&mut status.conditions, succeeded, is_good, &message, now);
        write_rollback(rollback, status)
    }
}

pub(super) fn status_of(rollback: &Rollback) -> RollbackStatus {
    rollback.status.clone().unwrap_or_default()
}

pub(super) fn has_started(rollback: &Rollback) -> bool {
    rollback.status.as_ref().is_some_and(|status| status.start_time.is_some())
}

pub(super) fn write_rollback(rollback: &Rollback, status: RollbackStatus) -> Step {
    Step::RollbackStatus {
        name: rollback_name(rollback).to_owned(),
        from: precondition(&rollback.metadata),
        status: Box::new(status),
    }
}

impl History<'_, '_> {
    pub(super) fn begin_rollback(
        &self,
        rollback: &Rollback,
        from: &Release,
        to: &Release,
    ) -> (Step, Notice) {
        let way = format!("from {} to {}", tag(from), tag(to));
        let notice = Notice::of(EventReason::RollingBack, format!("rolling back {way}"));
        let mut status = status_of(rollback);
        status.from_release_ref = Some(self.reference(from));
        status.to_release_ref = Some(self.reference(to));
        status.start_time = Some(Time(self.now));
        status.automatic = is_system(rollback);
        status.message = Some(way);
        self.put_progress(&mut status, InProgressReason::Queued);
        (write_rollback(rollback, status), notice)
    }

    /// An attempt is counted and stored before it is made.
    pub(super) fn count_attempt(&self, rollback: &Rollback, count: i32) -> Step {
        let mut status = status_of(rollback);
        status.attempt_count = Some(count);
        (status.deployment_id, status.deployment_url) = (None, None);
        status.next_attempt_time = Some(Time(self.next_attempt(rollback, count)));
        let reason = if count == 1 {
            InProgressReason::DeploymentTriggered
        } else {
            InProgressReason::Retrying
        };
        self.put_progress(&mut status, reason);
        write_rollback(rollback, status)
    }

    /// Doubling from the first wait up to 2 minutes, and up to a quarter more that differs between
    /// Rollbacks.
    fn next_attempt(&self, rollback: &Rollback, count: i32) -> Timestamp {
        let first = self.settings.windows.attempt.as_secs();
        let doublings = u32::try_from(count.saturating_sub(1)).unwrap_or_default().min(16);
        let wait = first.saturating_mul(1 << doublings).min(MAX_BACKOFF);
        let spread = rollback_name(rollback).bytes().fold(0_u64, |sum, b| sum + u64::from(b));
        let more = wait.saturating_mul(spread % 26) / 100;
        time::after(self.now, Duration::from_secs(wait.saturating_add(more)))
    }

    pub(super) fn put_progress(&self, status: &mut RollbackStatus, reason: InProgressReason) {
        let is_true = reason != InProgressReason::Queued;
        let (state, now) = (RollbackState::from(reason), self.now);
        put(&mut status.conditions, state, ConditionStatus::from(is_true), "", now);
        let pending = RollbackState::from(SucceededReason::Pending);
        put(&mut status.conditions, pending, ConditionStatus::Unknown, "", now);
    }
}
