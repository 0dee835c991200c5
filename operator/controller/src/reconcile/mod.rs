//! One reconcile of one key. It has four stages:
//!
//! 1. `observe` collects the facts from the stores, the pollers and earlier lookups.
//! 2. `planning` calls the engine. `schedule` starts the lookups and watches that the plan needs.
//! 3. `act` carries out the plan's step, which is at most one write.
//! 4. `report` writes the status if there was no step, and sends the events. If a step keeps
//!    failing, the status that says so takes its turn.
//!
//! Only `failure_log` writes in the background, so that its write cannot delay a rollback.

mod act;
mod automation;
mod changes;
mod cleanup;
mod dry_run;
mod failure_log;
pub(crate) mod observe;
mod outcome;
mod pause_metrics;
mod pipeline;
mod planning;
mod refresh;
mod refusal;
mod report;
mod retry;
mod scaler;
mod schedule;
mod source;
mod span;
mod stalls;
mod steps;
mod warmup;

use std::{sync::Arc, time::Instant};

use belay_adapters::cluster::LEASE_RETRY;
use belay_engine::plan::Step;
use tracing::Instrument as _;

use self::{outcome::ReconcileOutcome, planning::Planned};
use crate::{key::Key, operator::Operator};

impl Operator {
    /// Reconciles one key, with at most one write.
    pub(crate) async fn reconcile(self: Arc<Self>, key: Key) {
        if !self.leadership.is_leader() {
            self.queue.enqueue_after(&key, LEASE_RETRY);
            return;
        }
        if let Some(wait) = self.remaining_retry_after(&key) {
            self.queue.enqueue_after(&key, wait);
            return;
        }

        let started = Instant::now();
        // Until the first list of all Releases has ended, only targets that are urgent or have an
        // update are reconciled. The module `warmup` explains how.
        let is_warming_up = self.stores.requeue_when_listed(&key);
        if is_warming_up && !self.warm_up(&key).await {
            return;
        }

        let outcome = self.run_stages(&key, is_warming_up).instrument(span::open(&key)).await;
        // If the API server has answered a write, the next reconcile continues this series of
        // steps, and need not list the target's Releases again.
        let was_answered = matches!(outcome, ReconcileOutcome::Written | ReconcileOutcome::Refused);
        if is_warming_up && was_answered {
            self.memory.if_present(&key, |state| state.continues_warm_up = true);
        }

        // Only a few keys at a time may copy the status of their Releases and Rollbacks into
        // annotations, so pass this key's turn on. After a write it is queued again, and keeps it.
        if outcome != ReconcileOutcome::Written
            && let Some(next) = self.backup_turns.finish(&key)
        {
            self.queue.enqueue(&next);
        }

        if outcome == ReconcileOutcome::NotFollowed {
            self.memory.if_present(&key, |state| state.conflicts = None);
        }
        self.memory.prune(&key);
        self.metrics.record_reconcile(outcome.as_str(), started.elapsed());
    }

    async fn run_stages(self: &Arc<Self>, key: &Key, is_warming_up: bool) -> ReconcileOutcome {
        self.report_unanswered(key);
        let prefetched = self.prefetch(key, is_warming_up).await;
        let Planned { snapshot, observation, mut plan } =
            match self.plan_with_fresh_facts(key, &prefetched).await {
                Ok(planned) => planned,
                // This need not be an error: the reconcile has ended without a plan to act on.
                Err(outcome) => return outcome,
            };

        span::record_subject(&snapshot, &plan, &self.settings.prefix);
        self.report_unanswered_status(key, &snapshot);
        self.schedule(key, &snapshot, &prefetched, &plan);

        if self.report_failing_step(key, &snapshot, &plan).await {
            return ReconcileOutcome::Reported;
        }
        let step_outcome = match &plan.step {
            Some(step) => self.act(key, &snapshot, &prefetched, step).await,
            None => ReconcileOutcome::Nothing,
        };

        let idle_step = plan.idle_step.take();
        let reported = self.report(key, &snapshot, &observation, plan, step_outcome).await;
        if reported != ReconcileOutcome::Nothing {
            return reported;
        }

        // Nothing else was written, so there is room for a step that is not urgent.
        match idle_step {
            // The key is queued again when its turn comes.
            Some(Step::SaveStatus { .. }) if !self.backup_turns.request_turn(key) => {
                ReconcileOutcome::Nothing
            }
            Some(step) => self.act(key, &snapshot, &prefetched, &step).await,
            None if snapshot.workload.is_none() => ReconcileOutcome::NotFollowed,
            None => ReconcileOutcome::Nothing,
        }
    }
}
