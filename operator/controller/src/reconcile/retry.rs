//! Decides when a request that has failed is tried again.

use std::time::Duration;

use belay_adapters::cluster::{ErrorClass, RequestError};
use belay_clock::between;
use belay_connect::error_chain;
use tokio::time::Instant;

use super::outcome::ReconcileOutcome;
use crate::{
    conflicts::{CONFLICT_RETRY_DELAY, Conflicts, WrittenObject},
    key::{Key, NamespacedName},
    operator::Operator,
    stores::{Answer, Kind},
};

/// The delay for [`Retry::Fixed`].
pub(super) const FIXED_RETRY_DELAY: Duration = Duration::from_secs(15);

/// When a failed write is tried again.
#[derive(Clone, Copy)]
pub(super) enum Retry {
    /// After a delay that doubles with each failure.
    Backoff,
    /// After a fixed delay. This is for steps that are not urgent and for writes without a
    /// workload, whose failures do not increase the backoff.
    Fixed,
}

impl Operator {
    /// Looks up the object of a write. Call this before the write is sent.
    pub(super) fn written_object(&self, kind: Option<Kind>, id: NamespacedName) -> WrittenObject {
        let cached = kind.and_then(|kind| self.stores.revision(kind, &id));
        WrittenObject { kind, id, cached }
    }

    /// Schedules the retry of a failed write by the class of its error.
    pub(super) fn retry_write(
        &self,
        key: &Key,
        step_label: &'static str,
        object: WrittenObject,
        error: &RequestError,
        retry: Retry,
    ) -> ReconcileOutcome {
        self.metrics.record_write(step_label, error.category());
        self.obey_retry_after(key, error);

        let wait = match error.class() {
            ErrorClass::Conflict => {
                if error.is_not_found()
                    && let WrittenObject { kind: Some(kind), id, cached: Some(cached) } = &object
                {
                    let uid = cached.uid.clone();
                    self.stores.accept(Answer::Gone { kind: *kind, id: id.clone(), uid });
                }
                self.count_conflict(key, object, &error_chain(error))
            }
            ErrorClass::Throttled { .. } => CONFLICT_RETRY_DELAY,
            ErrorClass::Gone => {
                // Nothing can be written to the namespace any more, so there is no retry.
                tracing::debug!(error = error_chain(error), "the namespace is being deleted");
                return ReconcileOutcome::Failed;
            }
            ErrorClass::Transient | ErrorClass::Denied | ErrorClass::Invalid | ErrorClass::Bug => {
                tracing::warn!(error = error_chain(error), "a write failed; will try again");
                match retry {
                    Retry::Backoff => {
                        self.memory.with(key, |state| state.record_failed_write(Instant::now()))
                    }
                    Retry::Fixed => FIXED_RETRY_DELAY,
                }
            }
        };
        self.queue.enqueue_after(key, wait);
        ReconcileOutcome::Failed
    }

    /// Counts a write that was refused with 404 or 409, and returns the delay before the next one.
    pub(super) fn count_conflict(&self, key: &Key, object: WrittenObject, error: &str) -> Duration {
        let kind = object.kind;
        let now = Instant::now();
        let reaction = self.memory.with(key, |state| {
            let first = || Box::new(Conflicts::new(object.clone(), now));
            state.conflicts.get_or_insert_with(first).record(object, now)
        });

        match kind {
            Some(kind) if reaction.warns => tracing::warn!(
                error,
                "the API server keeps refusing a write, although the watch shows no change; will \
                 list every {kind} again, and retry less often"
            ),
            None if reaction.warns => {
                tracing::warn!(
                    error,
                    "the API server keeps refusing a write; will retry less often"
                );
            }
            _ => {}
        }
        if let Some(kind) = kind
            && reaction.lists_again
        {
            self.list_requests.request(kind);
        }
        reaction.wait
    }

    /// If the API server has asked for a delay, no event starts a reconcile of the key before then.
    pub(super) fn obey_retry_after(&self, key: &Key, error: &RequestError) {
        let ErrorClass::Throttled { until } = error.class() else { return };
        let until = Instant::now() + between(self.clock.now(), until);
        self.memory.with(key, |state| {
            state.throttled_until = state.throttled_until.max(Some(until));
        });
    }

    /// What is left of the delay that the API server has asked for.
    pub(super) fn remaining_retry_after(&self, key: &Key) -> Option<Duration> {
        let now = Instant::now();
        let until = self.memory.if_present(key, |state| {
            state.throttled_until.take_if(|until| *until <= now);
            state.throttled_until
        });
        Some(until.flatten()? - now)
    }
}
