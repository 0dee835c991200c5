//! Writes the ReleaseTarget's status, and then sends events for what has changed.

use std::time::Duration;

use belay_adapters::cluster::{ErrorClass, WriteScope, workload_reference};
use belay_api::{
    conditions::find,
    target::{EventReason, Note, TargetStatus},
};
use belay_engine::{
    notes::has_note,
    observed::{PipelineFacts, WorkloadFacts, Write},
    plan::{Plan, PlannedEvent, StatusMessages, Step},
};
use k8s_openapi::api::core::v1::ObjectReference;
use kube::Resource;
use tokio::time::Instant;

use super::{
    act::write_scope, observe::Observation, outcome::ReconcileOutcome, retry::Retry,
    stalls::stall_events, steps::TARGET_WRITE,
};
use crate::{
    key::{Key, NamespacedName},
    memory::StatusWrite,
    operator::Operator,
    stores::{Answer, Kind, Object, Snapshot},
};

/// How long a status write waits for the source's first answer. When the operator starts, every
/// source is briefly unknown, and reporting that would cost two writes for each target.
const MAX_STATUS_DELAY: Duration = Duration::from_secs(10);

impl Operator {
    /// Writes a status that says so, if the plan's step keeps failing. Returns whether the step
    /// must wait for the next reconcile. It does not wait for a status that cannot be written.
    pub(super) async fn report_failing_step(
        &self,
        key: &Key,
        snapshot: &Snapshot,
        plan: &Plan,
    ) -> bool {
        let Some(step) = &plan.step else {
            // A plan without a status only waits for a lookup, and the step may follow again.
            if plan.status.is_some() {
                self.forget_failures(key, |write| matches!(write, Write::Step { .. }));
            }
            return false;
        };

        let Some(failure) = self.failed_step(key, step) else { return false };
        let stored = snapshot.stored_status();
        let reporting = plan.report_failure(&failure, stored, self.clock.now());
        let Some(Plan { status: Some(status), events, messages, .. }) = reporting else {
            return false;
        };
        if stored == Some(&*status) {
            self.forget_failures(key, |write| *write == Write::Status);
            return false;
        }

        let outcome = self.write_status(key, snapshot, &status, events, messages).await;
        let must_wait =
            outcome == ReconcileOutcome::Reported || self.remaining_retry_after(key).is_some();
        if must_wait {
            self.queue.enqueue(key);
        }
        must_wait
    }

    /// Reports the result of a reconcile. Only a plan without a step writes the status.
    pub(super) async fn report(
        &self,
        key: &Key,
        snapshot: &Snapshot,
        observation: &Observation,
        plan: Plan,
        step_outcome: ReconcileOutcome,
    ) -> ReconcileOutcome {
        if let Observation::Pipeline(_, facts) = observation {
            if step_outcome == ReconcileOutcome::Written {
                self.record_pipeline_events(facts, plan);
            }
            return step_outcome;
        }

        let scope = write_scope(key, snapshot);
        self.report_pod_polling(key, scope.workload);
        let stored = snapshot.stored_status();
        let may_delay_status = self.may_delay_status(key, observation);

        match (&plan.step, &plan.status) {
            // The step was carried out, so its events are due. A later reconcile writes the status.
            (Some(step), _) if step_outcome == ReconcileOutcome::Written => {
                if matches!(step, Step::Apply(_)) {
                    self.count_proven_pause(key, snapshot, &plan.events);
                }
                self.record_events(key, scope.workload, plan.events);
            }
            // The status can wait for the source's first answer.
            (None, Some(new))
                if may_delay_status && stored.is_some_and(|old| !is_urgent(old, new)) => {}
            (None, Some(status)) => {
                return self.write_status(key, snapshot, status, plan.events, plan.messages).await;
            }
            // The ReleaseTarget belongs to another workload, so only an event can report this.
            // A lookup ends with another reconcile, so the event waits for that one.
            (None, None) if plan.lookups.is_empty() => {
                self.record_events(key, scope.workload, plan.events);
            }
            _ => {}
        }
        step_outcome
    }

    /// Sends the events of a target that a pipeline deploys. It has no workload and no
    /// ReleaseTarget, so they go to the object that was written.
    fn record_pipeline_events(&self, facts: &PipelineFacts, plan: Plan) {
        let regarding = match &plan.step {
            Some(Step::RollbackStatus { name, .. }) => find_reference(&facts.rollbacks, name),
            Some(Step::ReleaseStatus { name, .. }) => find_reference(&facts.releases, name),
            _ => None,
        };
        let Some(regarding) = regarding else { return };

        log_events(&plan.events);
        self.events.queue(regarding, plan.events);
    }

    /// Whether the target has waited for its source's first answer for less than
    /// `MAX_STATUS_DELAY`. If so, queues the key for the end of that time.
    fn may_delay_status(&self, key: &Key, observation: &Observation) -> bool {
        let is_pending =
            matches!(observation, Observation::Workload { is_source_pending: true, .. });
        if !is_pending {
            self.memory.with(key, |state| state.source_pending_since = None);
            return false;
        }

        let since = self
            .memory
            .with(key, |state| *state.source_pending_since.get_or_insert_with(Instant::now));
        let Some(remaining) = MAX_STATUS_DELAY.checked_sub(since.elapsed()) else { return false };
        self.queue.enqueue_after(key, remaining);
        true
    }

    /// Reports once that the pods are polled because they cannot be watched.
    fn report_pod_polling(&self, key: &Key, workload: Option<&WorkloadFacts>) {
        let limitation = self.memory.with(key, |state| {
            let limitation = state.watched_pods.as_ref()?.watch.limitation()?;
            if state.has_reported_pod_polling {
                return None;
            }
            state.has_reported_pod_polling = true;
            Some(limitation)
        });

        if let (Some(message), Some(workload)) = (limitation, workload) {
            let event = PlannedEvent::new(EventReason::PodsNotWatched, message);
            self.events.queue(workload_reference(key.namespace(), workload), vec![event]);
        }
    }

    /// Writes the status if it has changed, and then sends the events.
    async fn write_status(
        &self,
        key: &Key,
        snapshot: &Snapshot,
        status: &TargetStatus,
        events: Vec<PlannedEvent>,
        messages: StatusMessages,
    ) -> ReconcileOutcome {
        let scope = write_scope(key, snapshot);
        let old = snapshot.stored_status();
        let owner = old.and_then(|old| old.workload.as_ref());
        let workload_uid = scope.workload.map(|workload| &workload.uid);
        // A workload that was deleted and created again must become the ReleaseTarget's owner. The
        // write does that, so it is needed even if the status is the same.
        let has_other_owner = owner.is_some_and(|owner| Some(&owner.uid) != workload_uid);

        if old == Some(status) && !has_other_owner {
            // Events report changes, and nothing has changed. They are only remembered, so that the
            // next reconcile does not take them for new ones.
            self.memory.with(key, |state| {
                state.reset_backoff();
                state.failing_writes.forget(|write| *write == Write::Status);
                state.last_events = events;
            });
            return ReconcileOutcome::Nothing;
        }

        if self.memory.with(key, |state| state.altered_status.as_deref() == Some(status)) {
            // The API server stored this very status differently the last time that it was sent,
            // and would do so again.
            return ReconcileOutcome::Nothing;
        }

        if scope.target.is_empty() {
            // The target annotation is invalid, and the default name is taken.
            let earlier_status = None;
            self.record_events(key, scope.workload, stall_events(earlier_status, status));
            return ReconcileOutcome::Nothing;
        }

        let release_target = snapshot.release_target.as_deref();
        // The garbage collector would delete a ReleaseTarget of a workload that is gone, and so
        // cause the next attempt, for as long as the workload's watch lags.
        if release_target.is_none()
            && let Some(workload) = &snapshot.workload
            && let Err(outcome) = self.confirm_workload(key, workload).await
        {
            return outcome;
        }

        let id = NamespacedName::new(scope.namespace, scope.target);
        let object = self.written_object(Some(Kind::ReleaseTarget), id);
        let write = StatusWrite { before: old.cloned(), sent: status.clone(), messages, events };
        match self.writer.write_target(scope, release_target, status).await {
            Ok(written) => {
                self.metrics.record_write(TARGET_WRITE, "ok");
                let was_altered = written.status.as_ref() != Some(status);
                self.memory.with(key, |state| {
                    state.record_answered_write();
                    state.failing_writes.forget(|write| *write == Write::Status);
                    // This write's precondition shows that no earlier one was stored.
                    state.unanswered_status = None;
                    state.altered_status =
                        if was_altered { Some(Box::new(status.clone())) } else { None };
                });

                self.stores.accept(Answer::Object(Object::ReleaseTarget(written)));
                self.announce_status(key, scope, write);
                ReconcileOutcome::Reported
            }
            Err(error) => {
                // A 504 may come with `Retry-After`, and an answer that cannot be read is lost too.
                let may_be_stored = matches!(
                    error.class(),
                    ErrorClass::Transient | ErrorClass::Throttled { .. } | ErrorClass::Bug
                );
                if may_be_stored {
                    self.memory.with(key, |state| state.unanswered_status = Some(Box::new(write)));
                }
                self.remember_failure(key, Write::Status, &error);
                self.retry_write(key, TARGET_WRITE, object, &error, Retry::Backoff)
            }
        }
    }

    /// Announces a status whose answer was lost, once the watch shows that it was stored. This uses
    /// the plan's own snapshot, so that no later status can be announced before it.
    pub(super) fn report_unanswered_status(&self, key: &Key, snapshot: &Snapshot) {
        let stored = snapshot.stored_status();
        let write = self.memory.if_present(key, |state| {
            state.unanswered_status.take_if(|write| write.before.as_ref() != stored)
        });
        let Some((mut write, stored)) = write.flatten().zip(stored) else { return };
        if stored.instance != write.sent.instance {
            // Another installation of Belay has written this status, and announces it.
            return;
        }

        if *stored != write.sent {
            // An earlier attempt was stored, or the API server has altered the status.
            write.sent = stored.clone();
            write.messages = StatusMessages::default();
        }
        self.announce_status(key, write_scope(key, snapshot), *write);
    }

    /// Sends the notifications and the events for a status that was stored.
    fn announce_status(&self, key: &Key, scope: WriteScope<'_>, write: StatusWrite) {
        let StatusWrite { before, sent, messages, mut events } = write;
        events.extend(self.report_target_write(
            key,
            scope.target,
            before.as_ref(),
            &sent,
            &messages,
        ));
        self.record_events(key, scope.workload, events);
    }

    /// Sends the events that the last reconcile has not sent.
    pub(super) fn record_events(
        &self,
        key: &Key,
        workload: Option<&WorkloadFacts>,
        events: Vec<PlannedEvent>,
    ) {
        let new_events = self.memory.with(key, |state| state.replace_events(events));
        self.count_unproven_pauses(&new_events);
        log_events(&new_events);

        let Some(workload) = workload else { return };
        self.events.queue(workload_reference(key.namespace(), workload), new_events);
    }
}

fn log_events(events: &[PlannedEvent]) {
    for event in events {
        tracing::info!(reason = event.reason, note = event.message, "recording an event");
    }
}

fn find_reference<K: Resource<DynamicType = ()>>(
    objects: &[K],
    name: &str,
) -> Option<ObjectReference> {
    objects
        .iter()
        .find(|object| object.meta().name.as_deref() == Some(name))
        .map(|object| object.object_ref(&()))
}

/// Whether the status must be written without waiting for the source: it has a new stall or outage,
/// another operator instance or another running version.
fn is_urgent(old: &TargetStatus, new: &TargetStatus) -> bool {
    let old_stall = find(&old.conditions, "Stalled").map(|stall| &stall.reason);
    let new_stall = find(&new.conditions, "Stalled").map(|stall| &stall.reason);
    let is_newly_stalled = new_stall.is_some() && new_stall != old_stall;
    let is_newly_down =
        has_note(&new.conditions, Note::Outage) && !has_note(&old.conditions, Note::Outage);

    is_newly_stalled || is_newly_down || old.instance != new.instance || old.current != new.current
}
