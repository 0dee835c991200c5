//! One reconcile: observe, plan, act, report.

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

/// How many workloads may be adopted at a time. Each needs a pod watch, which takes two connections and
/// about 110 KiB.
const MAX_ADOPTIONS: usize = 400;
/// The same for workloads in trouble, so that an outage of the whole cluster neither exhausts the
/// operator's memory nor stops adoptions. The others ask again after `WATCH_RETRY`.
const MAX_TROUBLED: usize = 300;
const WATCH_RETRY: Duration = Duration::from_secs(30);
const ADOPTION_RETRY_DELAY: Duration = Duration::from_secs(10);

impl Operator {
    /// Makes at most one write.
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
        // Let the next key save its backups. After a write this key is queued again, so it keeps its turn.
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
        let (snapshot, observation, mut plan) = match self.decide_afresh(key, &prefetched).await {
            Ok(decided) => decided,
            Err(outcome) => return outcome,
        };
        span::record_subject(&snapshot, &plan, &self.settings.prefix);
        self.schedule(key, &snapshot, &prefetched, &plan);
        let acted = match &plan.step {
            Some(step) => self.act(key, &snapshot, &prefetched, step).await,
            None => Outcome::Nothing,
        };
        let idle_step = plan.idle_step.take();
        match (self.report(key, &snapshot, &observation, plan, acted).await, idle_step) {
            (Outcome::Nothing, Some(Step::SaveStatus { .. })) if !self.backups.ask(key) => {
                Outcome::Nothing
            }
            (Outcome::Nothing, Some(step)) => self.act(key, &snapshot, &prefetched, &step).await,
            (Outcome::Nothing, None) if snapshot.workload.is_none() => Outcome::NotFollowed,
            (outcome, _) => outcome,
        }
    }

    /// Observes and plans. Ends the reconcile if too many workloads are being adopted.
    fn decide(
        self: &Arc<Self>,
        key: &Key,
        prefetched: &Prefetched,
    ) -> Result<(Snapshot, Observation, Plan), Outcome> {
        let _deciding = self.deciding.lock().unwrap_or_else(PoisonError::into_inner);
        let mut snapshot = self.stores.snapshot(key);
        self.stores.announce_group(&snapshot, &self.settings);
        let request = self.request(key, &snapshot);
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
        Ok((snapshot, observation, plan))
    }
}
