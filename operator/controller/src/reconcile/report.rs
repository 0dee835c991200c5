//! Writes the ReleaseTarget's status, and then sends events for what has changed.

use std::time::Duration;

use belay_adapters::cluster::{Place, regarding};
use belay_api::{
    ReleaseTarget,
    conditions::find,
    target::{EventReason, TargetStatus},
};
use belay_engine::{
    observed::WorkloadFacts,
    plan::{Messages, Notice, Plan, Step},
};
use k8s_openapi::api::core::v1::ObjectReference;
use kube::Resource;
use tokio::time::Instant;

use super::{
    act::{Outcome, Retry, place},
    observe::Observation,
    stalls::transitions,
};
use crate::{key::Key, operator::Operator, stores::Snapshot};

/// How long a status write waits for the source's first answer. When the operator starts, every
/// source is briefly unknown, and reporting that would cost two writes for each target.
const PENDING_GRACE: Duration = Duration::from_secs(10);

impl Operator {
    /// Reports the result of a reconcile. `acted` is the outcome of the plan's step. Only a plan
    /// without a step writes the status.
    pub(super) async fn report(
        &self,
        key: &Key,
        snapshot: &Snapshot,
        observation: &Observation,
        plan: Plan,
        acted: Outcome,
    ) -> Outcome {
        if let Observation::Pipeline(_, facts) = observation {
            // There is no workload and no ReleaseTarget, so events go to the object that was
            // written.
            let regarding = match &plan.step {
                Some(Step::RollbackStatus { name, .. }) => reference(&facts.rollbacks, name),
                Some(Step::ReleaseStatus { name, .. }) => reference(&facts.releases, name),
                _ => None,
            };
            if acted == Outcome::Written
                && let Some(regarding) = regarding
            {
                log_events(&plan.notices);
                self.events.queue(regarding, plan.notices);
            }
            return acted;
        }

        let place = place(key, snapshot);
        self.record_limitation(key, place.workload);
        let record = snapshot.record.as_deref();
        let stored = record.and_then(|record| record.status.as_ref());
        let is_in_grace = self.is_in_grace(key, observation);

        match (&plan.step, &plan.status) {
            (Some(step), _) if acted == Outcome::Written => {
                if matches!(step, Step::Apply(_)) {
                    self.count_proof(key, snapshot, &plan.notices);
                }
                self.record_events(key, place.workload, plan.notices);
            }
            // The status can wait for the source's first answer.
            (None, Some(new))
                if is_in_grace && stored.is_some_and(|old| !cannot_wait(old, new)) => {}
            (None, Some(status)) => {
                return self
                    .write_status(key, place, record, status, plan.notices, &plan.messages)
                    .await;
            }
            // The ReleaseTarget belongs to another workload, so only an event can report this.
            (None, None) if plan.lookups.is_empty() => {
                self.record_events(key, place.workload, plan.notices);
            }
            _ => {}
        }
        acted
    }

    /// Whether the target is still within `PENDING_GRACE` of waiting for its source's first answer.
    /// If so, queues the key for the end of that time.
    fn is_in_grace(&self, key: &Key, observation: &Observation) -> bool {
        let is_pending =
            matches!(observation, Observation::Workload { is_source_pending: true, .. });
        let since = self.memory.of(key, |state| {
            if is_pending {
                Some(*state.source_pending_since.get_or_insert_with(Instant::now))
            } else {
                state.source_pending_since = None;
                None
            }
        });
        let Some(left) = since.and_then(|since| PENDING_GRACE.checked_sub(since.elapsed())) else {
            return false;
        };
        self.queue.enqueue_after(key, left);
        true
    }

    /// Reports once that the pods are polled because they cannot be watched.
    fn record_limitation(&self, key: &Key, workload: Option<&WorkloadFacts>) {
        let limitation = self.memory.of(key, |state| {
            let limitation = state.pods.as_ref()?.watch.limitation()?;
            if state.limitation_recorded {
                return None;
            }
            state.limitation_recorded = true;
            Some(limitation)
        });
        if let (Some(message), Some(workload)) = (limitation, workload) {
            let notice = Notice::of(EventReason::PodsNotWatched, message);
            self.events.queue(regarding(key.namespace(), workload), vec![notice]);
        }
    }

    /// Writes the status if it has changed, and then sends the events.
    async fn write_status(
        &self,
        key: &Key,
        place: Place<'_>,
        record: Option<&ReleaseTarget>,
        status: &TargetStatus,
        mut notices: Vec<Notice>,
        messages: &Messages,
    ) -> Outcome {
        let old = record.and_then(|record| record.status.as_ref());
        let owner = old.and_then(|old| old.workload.as_ref());
        let own_uid = place.workload.map(|workload| &workload.uid);
        let has_other_owner = owner.is_some_and(|owner| Some(&owner.uid) != own_uid);
        if old == Some(status) && !has_other_owner {
            self.memory.of(key, |state| {
                state.succeeded();
                state.recorded = notices;
            });
            return Outcome::Nothing;
        }
        if self.memory.of(key, |state| state.altered_status.as_deref() == Some(status)) {
            // The API server would alter it again.
            return Outcome::Nothing;
        }
        if place.target.is_empty() {
            // The target annotation is invalid, and the default name is taken.
            self.record_events(key, place.workload, transitions(None, status));
            return Outcome::Nothing;
        }

        match self.writer.write_target(place, record, status).await {
            Ok(written) => {
                self.metrics.wrote("target", "ok");
                let differs = written.status.as_ref() != Some(status);
                self.memory.of(key, |state| {
                    state.succeeded();
                    state.altered_status = differs.then(|| Box::new(status.clone()));
                });
                self.stores.put(*written);
                notices.extend(self.target_written(key, place.target, old, status, messages));
                self.record_events(key, place.workload, notices);
                Outcome::Reported
            }
            Err(error) => self.failed(key, "target", &error, Retry::Backoff),
        }
    }

    /// Sends the events that the last reconcile has not sent.
    pub(crate) fn record_events(
        &self,
        key: &Key,
        workload: Option<&WorkloadFacts>,
        notices: Vec<Notice>,
    ) {
        let new_events = self.memory.of(key, |state| state.new_events(notices));
        self.count_events(&new_events);
        log_events(&new_events);
        let Some(workload) = workload else { return };
        self.events.queue(regarding(key.namespace(), workload), new_events);
    }
}

fn log_events(notices: &[Notice]) {
    for notice in notices {
        tracing::info!(reason = notice.reason, note = notice.message, "event");
    }
}

fn reference<K: Resource<DynamicType = ()>>(objects: &[K], name: &str) -> Option<ObjectReference> {
    objects
        .iter()
        .find(|object| object.meta().name.as_deref() == Some(name))
        .map(|object| object.object_ref(&()))
}

/// Whether the status must be written without waiting for the source: it has a new stall, another
/// operator instance or another running version.
fn cannot_wait(old: &TargetStatus, new: &TargetStatus) -> bool {
    let stall = |status: &TargetStatus| Some(find(&status.conditions, "Stalled")?.reason.clone());
    let is_newly_stalled = stall(new).is_some_and(|reason| Some(reason) != stall(old));
    is_newly_stalled || (&old.instance, &old.current) != (&new.instance, &new.current)
}
