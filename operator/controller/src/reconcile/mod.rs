//! One reconcile of one workload: observe, plan, act, report.

mod act;
mod automation;
mod count;
pub(crate) mod observe;
mod pipeline;
mod report;
mod schedule;
mod unfollowed;

use std::{
    sync::{Arc, PoisonError},
    time::{Duration, Instant},
};

use belay_adapters::cluster::{LEASE_RETRY, Place};
use belay_engine::plan::{Demand, plan};

use self::act::Outcome;
pub(crate) use self::count::Uncounted;
use crate::{key::Key, operator::Operator, stores::CachedTarget};

/// Workloads that are adopted at a time. The watch of each one's pods takes two connections and about 110 KiB.
const ADOPTIONS: usize = 400;
/// How soon a reconcile that was put off is tried again.
const LATER: Duration = Duration::from_secs(10);

impl Operator {
    /// Makes at most one write: for the workload, or else for what has its name and no workload.
    pub(crate) async fn reconcile(self: Arc<Self>, key: Key) {
        if !self.lead.holds() {
            return self.queue.enqueue_after(&key, LEASE_RETRY);
        }
        let begun = Instant::now();
        self.count_unanswered(&key);
        let mut outcome = self.reconcile_workload(&key).await;
        if matches!(outcome, Outcome::Nothing | Outcome::NotFollowed) {
            outcome = self.reconcile_unfollowed(&key).await.unwrap_or(outcome);
        }
        self.metrics.reconciled(outcome.as_str(), begun.elapsed());
    }

    async fn reconcile_workload(self: &Arc<Self>, key: &Key) -> Outcome {
        let seen = self.stores.target(key);
        self.follow(key, &seen);
        if seen.workload.is_none() && seen.former.is_empty() {
            self.memory.forget(key);
            self.reserve(key, &seen, Demand::default());
            return Outcome::NotFollowed;
        }
        let prefetched = self.prefetch(key, &seen).await;
        let (seen, observed, mut plan) = {
            // No two targets may decide by the same count of rollouts.
            let _deciding = self.deciding.lock().unwrap_or_else(PoisonError::into_inner);
            let seen = self.stores.look(key);
            let observed = self.observe(key, &seen, &prefetched);
            let plan = plan(&observed, &self.settings, self.clock.now());
            if plan.demand.is_adoption && !self.memory.may_watch_pods(key, ADOPTIONS) {
                self.reserve(key, &seen, Demand::default());
                self.queue.enqueue_after(key, LATER);
                return Outcome::Nothing;
            }
            self.reserve(key, &seen, plan.demand);
            (seen, observed, plan)
        };
        self.schedule(key, &seen, &prefetched, &plan);
        let workload = observed.workload.value().and_then(Option::as_ref);
        let place = Place { namespace: key.namespace(), target: target_of(&seen), workload };
        if let (Some(step), Some(neighbours)) = (&plan.step, observed.neighbours.value())
            && self.limit_has_changed(key, step, &neighbours.release_limit).await
        {
            return Outcome::Nothing;
        }
        let acted = match &plan.step {
            Some(step) => self.act(key, place, step).await,
            None => Outcome::Nothing,
        };
        match (plan.idle_step.take(), self.report(key, place, &seen, plan, acted).await) {
            (Some(step), Outcome::Nothing) => self.act(key, place, &step).await,
            (_, outcome) => outcome,
        }
    }

    fn reserve(&self, key: &Key, seen: &CachedTarget, demand: Demand) {
        if let Some(next) = self.slots.update(key, seen.id.as_ref(), demand) {
            self.queue.enqueue(&next);
        }
    }
}

/// The name of the ReleaseTarget: of a workload that is followed no more, that of the one it had.
fn target_of(seen: &CachedTarget) -> &str {
    let followed = seen.record_name.as_ref().map(belay_api::TargetName::as_str);
    let former = || seen.former.first()?.metadata.name.as_deref();
    followed.or_else(former).unwrap_or_default()
}
