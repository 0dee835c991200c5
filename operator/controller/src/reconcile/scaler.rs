//! Polls a target's ScaledObject and its HPA until they change.
//!
//! After Belay has paused a ScaledObject, the plan waits until KEDA has acted on the pause. The
//! operator does not watch HPAs, so it polls in the background and queues the target when something
//! changes.

use std::{sync::Arc, time::Duration};

use belay_adapters::cluster::ErrorClass;
use belay_api::limits::{ITEM_MESSAGE, clip};
use belay_clock::between;
use belay_connect::error_chain;
use belay_engine::observed::{Fact, Scaler};
use jiff::SignedDuration;
use tokio::time::Instant;

use crate::{key::Key, lookups::Ticket, memory::ScalerRead, operator::Operator, stores::Workload};

/// The poll interval starts at this step and grows by it.
const INTERVAL_STEP: Duration = Duration::from_millis(100);
const MAX_INTERVAL: Duration = Duration::from_secs(1);
/// How long to poll for a change before the same result is reported again.
const POLL_TIMEOUT: Duration = Duration::from_secs(10);
/// The timeout for HPAs without a `generation`, where only time can prove that a pause took effect.
const TIMEOUT_WITHOUT_GENERATION: Duration = Duration::from_secs(1);
/// If the plan asks again although it has a result younger than this, it is waiting for a change,
/// so the poll goes on until one occurs. An older result is simply read again.
const MAX_RECENT_AGE: SignedDuration = SignedDuration::from_secs(5);

impl Operator {
    /// The last read of the workload's ScaledObject, unless it is out of date.
    pub(super) fn last_scaler_read(&self, key: &Key, workload: &Workload) -> Option<Fact<Scaler>> {
        let name = workload.scaled_object.as_ref()?;
        let changed_at = self.stores.scaler_changed_at(&workload.id.sibling(name));
        let result = self.memory.if_present(key, |state| {
            let read = state.scaler_reads.get(name)?;
            read.unless_changed(changed_at).cloned()
        });
        result.flatten()
    }

    pub(super) fn look_up_scaler(self: &Arc<Self>, key: &Key, workload: &Workload) {
        let Some(name) = workload.scaled_object.clone() else { return };
        let now = self.clock.now();
        let known = self
            .last_scaler_read(key, workload)
            .filter(|known| now.duration_since(known.read_time()) < MAX_RECENT_AGE);
        self.memory.with(key, |state| state.scaler_reads.cancel_others(&name));

        let owned_key = key.clone();
        let owned_name = name.clone();
        let read = move |operator: Arc<Self>, ticket| async move {
            operator.poll_scaler(&owned_key, &owned_name, known, ticket).await
        };
        self.look_up(key, |state| &mut state.scaler_reads, name, read);
    }

    /// Returns the first result that differs from `known`, or the last one at the timeout.
    async fn poll_scaler(
        &self,
        key: &Key,
        name: &str,
        known: Option<Fact<Scaler>>,
        ticket: Ticket,
    ) -> ScalerRead {
        let first_started = Instant::now();
        let mut interval = Duration::ZERO;
        loop {
            let started = Instant::now();
            let (result, min_delay) = self.read_scaler(key, name).await;

            let has_changed = known.as_ref().is_none_or(|known| known.get() != result.get());
            let has_timed_out = first_started.elapsed() >= poll_timeout(&result);
            if has_changed || has_timed_out || self.is_scaler_poll_cancelled(key, ticket) {
                return ScalerRead { result, started };
            }

            interval = interval.saturating_add(INTERVAL_STEP).min(MAX_INTERVAL).max(min_delay);
            #[expect(
                clippy::disallowed_methods,
                reason = "the wait between two reads of a ScaledObject"
            )]
            tokio::time::sleep_until(Instant::now() + interval).await;
        }
    }

    fn is_scaler_poll_cancelled(&self, key: &Key, ticket: Ticket) -> bool {
        self.memory.if_present(key, |state| state.scaler_reads.is_pending(ticket)) != Some(true)
    }

    /// Reads the ScaledObject once. Also returns the minimum delay before the next read.
    async fn read_scaler(&self, key: &Key, name: &str) -> (Fact<Scaler>, Duration) {
        let read = self.scaler_reader.read(key.namespace(), name).await;
        let now = self.clock.now();
        match read {
            Ok(scaler) => (Fact::known(scaler, now), Duration::ZERO),
            Err(error) => {
                self.obey_retry_after(key, &error);
                let delay = match error.class() {
                    ErrorClass::Throttled { until } => between(now, until).max(MAX_INTERVAL),
                    _ => MAX_INTERVAL,
                };
                let reason = clip(&error_chain(&error), ITEM_MESSAGE);
                (Fact::Unknown { reason, read: now }, delay)
            }
        }
    }
}

fn poll_timeout(result: &Fact<Scaler>) -> Duration {
    if let Some(Scaler::Found(facts)) = result.value()
        && let Some(hpa) = &facts.hpa
        && hpa.generation.is_none()
    {
        return TIMEOUT_WITHOUT_GENERATION;
    }
    POLL_TIMEOUT
}

#[cfg(test)]
mod tests {
    use belay_engine::Timestamp;

    use super::*;

    #[test]
    fn a_read_that_started_before_a_change_is_out_of_date() {
        let started = Instant::now();
        let read = ScalerRead { result: Fact::known(Scaler::Missing, Timestamp::MIN), started };
        let changes = [None, Some(started - INTERVAL_STEP), Some(started + INTERVAL_STEP)];
        assert_eq!(changes.map(|at| read.unless_changed(at).is_some()), [true, true, false]);
    }
}
