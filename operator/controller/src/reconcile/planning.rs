//! Makes a key's plan, and applies the limits that all targets share.
//!
//! The engine plans one target at a time. It says which pod watch and which rollout slot the target
//! needs, and this module keeps count of them across all targets.

use std::{
    sync::{Arc, PoisonError},
    time::Duration,
};

use belay_engine::plan::{Plan, SharedLimitDemand, plan, plan_pipeline};

use super::{
    observe::{Observation, Prefetched},
    outcome::ReconcileOutcome,
};
use crate::{key::Key, operator::Operator, stores::Snapshot};

/// How many baselines may be judged at a time. A baseline is the version that ran before Belay
/// first updated a workload. Each needs a pod watch, which takes two connections and about 110 KiB.
/// The others try again after `BASELINE_RETRY_DELAY`.
const MAX_BASELINE_WATCHES: usize = 400;
/// How many unhealthy workloads may have a pod watch after their verdict. The limit keeps an outage
/// of the whole cluster from exhausting the operator's memory or taking the watches that baselines
/// need. The others try again after `WATCH_RETRY_DELAY`.
const MAX_UNHEALTHY_WATCHES: usize = 300;
const WATCH_RETRY_DELAY: Duration = Duration::from_secs(30);
const BASELINE_RETRY_DELAY: Duration = Duration::from_secs(10);

/// A plan, and the facts that it was made from.
pub(super) struct Planned {
    pub(super) snapshot: Snapshot,
    pub(super) observation: Observation,
    pub(super) plan: Plan,
}

impl Operator {
    /// Observes and plans. If too many baselines are being judged, it returns `Err` with the
    /// outcome that ends the reconcile. That is not a failure, and the key is queued again.
    pub(super) fn observe_and_plan(
        self: &Arc<Self>,
        key: &Key,
        prefetched: &Prefetched,
    ) -> Result<Planned, ReconcileOutcome> {
        // Plan one target at a time, so that two never take the same rollout slot.
        let _planning = self.planning_lock.lock().unwrap_or_else(PoisonError::into_inner);
        let mut snapshot = self.stores.snapshot(key);
        self.stores.wake_peers_if_changed(&snapshot, &self.settings);

        let request = self.source_request(key, &snapshot);
        self.follow_source(key, &snapshot, &request);
        let observation = self.observe(key, &mut snapshot, prefetched, &request);

        let now = self.clock.now();
        let mut plan = match &observation {
            Observation::Workload { observed, .. } => plan(observed, &self.settings, now),
            Observation::Pipeline(name, facts) => plan_pipeline(name, facts, &self.settings, now),
            Observation::Nothing => Plan::default(),
        };

        // A reconcile makes at most one write, so a cleanup replaces the plan's own idle step. That
        // step can wait for a later reconcile.
        if let Some(step) = self.cleanup_step(key, &snapshot, prefetched) {
            plan.idle_step = Some(step);
        }

        if plan.demand.is_after_verdict && !self.memory.may_watch_pods(key, MAX_UNHEALTHY_WATCHES) {
            plan.watches_pods = false;
            self.queue.enqueue_after(key, WATCH_RETRY_DELAY);
        }

        let must_wait =
            plan.demand.is_for_baseline && !self.memory.may_watch_pods(key, MAX_BASELINE_WATCHES);
        // The plan of a target that must wait is discarded, so it must not hold or wait for a slot.
        let demand = if must_wait { SharedLimitDemand::default() } else { plan.demand };
        if let Some(target) = key.target()
            && let Some(next) = self.slots.update(target, demand)
        {
            self.queue.enqueue(&Key::Target(next));
        }

        if must_wait {
            self.queue.enqueue_after(key, BASELINE_RETRY_DELAY);
            return Err(ReconcileOutcome::Nothing);
        }
        Ok(Planned { snapshot, observation, plan })
    }
}
