//! One reconcile of one key. It has four stages:
//!
//! 1. `observe` collects the facts from the stores, the pollers and earlier lookups.
//! 2. The engine plans. `schedule` then starts the lookups and watches that the plan asks for.
//! 3. `act` carries out the plan's step, which is at most one write.
//! 4. `report` writes the status if there was no step, and sends the events.

mod act;
mod automation;
mod changes;
mod cleanup;
mod dry_run;
pub(crate) mod observe;
mod pipeline;
mod refresh;
mod report;
mod schedule;
mod source;
mod span;
mod stalls;
mod warmup;

use std::{
    sync::{Arc, PoisonError},
    time::{Duration, Instant},
};

use belay_adapters::cluster::LEASE_RETRY;
use belay_engine::plan::{Demand, Plan, Step, plan, plan_pipeline};
use tracing::Instrument as _;

use self::{
    act::Outcome,
    observe::{Observation, Prefetched},
};
use crate::{key::Key, operator::Operator, stores::Snapshot};

/// How many workloads may be adopted at a time. Each needs a pod watch, which takes two connections
/// and about 110 KiB.
const MAX_ADOPTIONS: usize = 400;
/// How many unhealthy workloads may have a pod watch after their verdict. The limit keeps an outage
/// of the whole cluster from exhausting the operator's memory or stopping adoptions. The others try
/// again after `WATCH_RETRY`.
const MAX_TROUBLED: usize = 300;
const WATCH_RETRY: Duration = Duration::from_secs(30);
const ADOPTION_RETRY_DELAY: Duration = Duration::from_secs(10);

/// A plan, and the facts that it was made from.
struct Planned {
    snapshot: Snapshot,
    observation: Observation,
    plan: Plan,
}

impl Operator {
    /// Reconciles one key, with at most one write.
    pub(crate) async fn reconcile(self: Arc<Self>, key: Key) {
        if !self.lead.holds() {
            return self.queue.enqueue_after(&key, LEASE_RETRY);
        }

        let started = Instant::now();
        let is_warming_up = self.stores.requeue_when_listed(&key);
        if is_warming_up && !self.warm_up(&key).await {
            return;
        }

        let outcome = self.run_stages(&key, is_warming_up).instrument(span::open(&key)).await;
        if is_warming_up && matches!(outcome, Outcome::Written | Outcome::Refused) {
            self.memory.with(&key, |state| state.continues_warm_up = true);
        }

        // Let the next key save its backups. After a write this key is queued again, so it keeps
        // its turn.
        if outcome != Outcome::Written
            && let Some(next) = self.backups.finish(&key)
        {
            self.queue.enqueue(&next);
        }

        self.memory.prune(&key);
        self.metrics.reconciled(outcome.as_str(), started.elapsed());
    }

    async fn run_stages(self: &Arc<Self>, key: &Key, is_warming_up: bool) -> Outcome {
        self.report_unanswered(key);
        let prefetched = self.prefetch(key, is_warming_up).await;
        let Planned { snapshot, observation, mut plan } =
            match self.plan_with_fresh_facts(key, &prefetched).await {
                Ok(planned) => planned,
                Err(outcome) => return outcome,
            };

        span::record_subject(&snapshot, &plan, &self.settings.prefix);
        self.schedule(key, &snapshot, &prefetched, &plan);

        let acted = match &plan.step {
            Some(step) => self.act(key, &snapshot, &prefetched, step).await,
            None => Outcome::Nothing,
        };

        let idle_step = plan.idle_step.take();
        let reported = self.report(key, &snapshot, &observation, plan, acted).await;
        if reported != Outcome::Nothing {
            return reported;
        }

        // Nothing else was written, so there is room for a step that is not urgent.
        match idle_step {
            Some(Step::SaveStatus { .. }) if !self.backups.ask(key) => Outcome::Nothing,
            Some(step) => self.act(key, &snapshot, &prefetched, &step).await,
            None if snapshot.workload.is_none() => Outcome::NotFollowed,
            None => Outcome::Nothing,
        }
    }

    /// Observes and plans. Ends the reconcile if too many workloads are being adopted.
    fn observe_and_plan(
        self: &Arc<Self>,
        key: &Key,
        prefetched: &Prefetched,
    ) -> Result<Planned, Outcome> {
        let _deciding = self.deciding.lock().unwrap_or_else(PoisonError::into_inner);
        let mut snapshot = self.stores.snapshot(key);
        self.stores.announce_group(&snapshot, &self.settings);
        let request = self.source_request(key, &snapshot);
        self.follow(key, &snapshot, &request);
        let observation = self.observe(key, &mut snapshot, prefetched, &request);

        let now = self.clock.now();
        let mut plan = match &observation {
            Observation::Workload { observed, .. } => plan(observed, &self.settings, now),
            Observation::Pipeline(name, facts) => plan_pipeline(name, facts, &self.settings, now),
            Observation::Nothing => Plan::default(),
        };

        if let Some(step) = self.cleanup_step(&snapshot, prefetched) {
            plan.idle_step = Some(step);
        }

        if plan.demand.is_after_verdict && !self.memory.may_watch_pods(key, MAX_TROUBLED) {
            plan.pods = false;
            self.queue.enqueue_after(key, WATCH_RETRY);
        }

        let must_wait = plan.demand.is_adoption && !self.memory.may_watch_pods(key, MAX_ADOPTIONS);
        let demand = if must_wait { Demand::default() } else { plan.demand };
        if let Some(next) = key.target().and_then(|id| self.slots.update(id, demand)) {
            self.queue.enqueue(&Key::Target(next));
        }
        if must_wait {
            self.queue.enqueue_after(key, ADOPTION_RETRY_DELAY);
            return Err(Outcome::Nothing);
        }
        Ok(Planned { snapshot, observation, plan })
    }
}
