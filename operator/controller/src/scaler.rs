//! Polls a target's ScaledObject and its HPA until they change.
//!
//! After Belay has paused a ScaledObject, the plan waits until KEDA has acted on the pause. The
//! operator does not watch HPAs, so it polls in the background and queues the target when something
//! changes.

use std::{sync::Arc, time::Duration};

use belay_adapters::cluster::Class;
use belay_connect::error_chain;
use belay_engine::observed::{Fact, Scaler};
use jiff::SignedDuration;
use tokio::time::Instant;

use crate::{
    key::Key,
    lookups::Ticket,
    memory::{ScalerRead, wait_until},
    operator::Operator,
    stores::Workload,
};

/// The poll interval starts at this step and grows by it.
const INTERVAL_STEP: Duration = Duration::from_millis(100);
const MAX_INTERVAL: Duration = Duration::from_secs(1);
/// How long to poll for a change before the same result is reported again.
const TIMEOUT: Duration = Duration::from_secs(10);
/// The timeout for HPAs without a `generation`, where only time can prove that a pause took effect.
const TIMEOUT_WITHOUT_GENERATION: Duration = Duration::from_secs(1);
/// If the plan asks again although it has a result younger than this, it is waiting for a change,
/// so the poll goes on until one occurs. An older result is simply read again.
const FRESH: SignedDuration = SignedDuration::from_secs(5);

impl Operator {
    /// The last read of the workload's ScaledObject, unless it is out of date.
    pub(crate) fn scaler(&self, key: &Key, workload: &Workload) -> Option<Fact<Scaler>> {
        let name = workload.scaled_object.as_ref()?;
        let changed = self.stores.scaler_changed(&workload.id.sibling(name));
        self.memory.with(key, |state| state.scaler.get(name)?.unless_changed(changed).cloned())?
    }

    pub(crate) fn look_up_scaler(self: &Arc<Self>, key: &Key, workload: &Workload) {
        let Some(name) = workload.scaled_object.clone() else { return };
        let now = self.clock.now();
        let known =
            self.scaler(key, workload).filter(|known| now.duration_since(known.read()) < FRESH);
        self.memory.of(key, |state| state.scaler.cancel_others(&name));

        let own_key = key.clone();
        let own_name = name.clone();
        let read = move |this: Arc<Self>, ticket| async move {
            this.poll_scaler(&own_key, &own_name, known, ticket).await
        };
        self.look_up(key, |state| &mut state.scaler, name, read);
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
            let (found, min_delay) = self.read_scaler(key.namespace(), name).await;
            if known.as_ref().is_none_or(|known| known.get() != found.get())
                || first_started.elapsed() >= timeout(&found)
                || self.memory.with(key, |state| state.scaler.is_pending(ticket)) != Some(true)
            {
                return ScalerRead { found, started };
            }

            interval = interval.saturating_add(INTERVAL_STEP).min(MAX_INTERVAL).max(min_delay);
            #[expect(
                clippy::disallowed_methods,
                reason = "the wait between two reads of a ScaledObject"
            )]
            tokio::time::sleep_until(Instant::now() + interval).await;
        }
    }

    /// Reads the ScaledObject once. Also returns the minimum delay before the next read.
    async fn read_scaler(&self, namespace: &str, name: &str) -> (Fact<Scaler>, Duration) {
        let read = self.scalers.read(namespace, name).await;
        let now = self.clock.now();
        match read {
            Ok(scaler) => (Fact::known(scaler, now), Duration::ZERO),
            Err(error) => {
                let delay = match error.class() {
                    Class::Throttled { until } => wait_until(now, until).max(MAX_INTERVAL),
                    _ => MAX_INTERVAL,
                };
                let why =
                    belay_api::limits::clip(&error_chain(&error), belay_api::limits::ITEM_MESSAGE);
                (Fact::Unknown { why, read: now }, delay)
            }
        }
    }
}

fn timeout(found: &Fact<Scaler>) -> Duration {
    match found.value() {
        Some(Scaler::Found(facts))
            if facts.hpa.as_ref().is_some_and(|hpa| hpa.generation.is_none()) =>
        {
            TIMEOUT_WITHOUT_GENERATION
        }
        _ => TIMEOUT,
    }
}

#[cfg(test)]
mod tests {
    use belay_engine::Timestamp;

    use super::*;

    #[test]
    fn a_read_that_started_before_a_change_is_out_of_date() {
        let started = Instant::now();
        let read = ScalerRead { found: Fact::known(Scaler::Missing, Timestamp::MIN), started };
        let changes = [None, Some(started - INTERVAL_STEP), Some(started + INTERVAL_STEP)];
        assert_eq!(changes.map(|at| read.unless_changed(at).is_some()), [true, true, false]);
    }
}
