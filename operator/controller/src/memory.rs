//! What the operator remembers about each key between reconciles.
//!
//! All of it is disposable: losing it costs a request, a rejected write or a repeated event.

use std::{
    collections::{BTreeMap, HashMap},
    mem,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use belay_adapters::cluster::{JumpGuard, PodSelector, PodWatch, TemplatesUnknown};
use belay_api::{AutomatedRollbackPolicy, Release, Rollback, target::TargetStatus};
use belay_engine::{
    Timestamp,
    analysis::{TemplateQuery, Templates},
    driver::AnsweredCall,
    migration::{MigrationObjects, MigrationQuery},
    observed::{DryRun, Fact, FailingWrites, ImageAnswer, RefusalCause, Scaler, Write},
    placement::Placement,
    plan::{Intent, PlannedEvent, StatusMessages},
    selection::ReleaseQuery,
    stored::failure_log::LogSubject,
    support::backoff,
};
use tokio::time::Instant;

use crate::{
    conflicts::Conflicts,
    key::{Key, TargetId, WorkloadId},
    lookups::Lookups,
    stores::Workload,
};

/// The delay after a failed write starts at the minimum and doubles up to the maximum.
const MIN_RETRY_DELAY: Duration = Duration::from_secs(1);
const MAX_RETRY_DELAY: Duration = Duration::from_mins(5);

#[derive(Default)]
pub(crate) struct Memory(Mutex<HashMap<Key, Box<KeyState>>>);

/// What is remembered about one key.
#[derive(Default)]
pub(crate) struct KeyState {
    // The fields up to `workload` belong to the key, so they stay when its workload is replaced.
    /// The lists of Argo Rollouts' analysis templates.
    pub(crate) templates: Lookups<Vec<TemplateQuery>, Result<Templates, TemplatesUnknown>>,
    pub(crate) analysis_error: Option<AnalysisError>,
    /// The calls of a Rollback's driver. A result is `None` if the operator lost its Lease during
    /// the call.
    pub(crate) driver_calls: Lookups<DriverCall, Option<AnsweredCall>>,
    pub(crate) unreported: UnreportedWrites,
    pub(crate) unanswered_status: Option<Box<StatusWrite>>,
    pub(crate) conflicts: Option<Box<Conflicts>>,
    /// The end of the delay that the API server has asked for.
    pub(crate) throttled_until: Option<Instant>,

    /// The workload that the remaining fields are about.
    workload: Option<WorkloadId>,
    /// What the GitHub poller reads for this target.
    pub(crate) release_query: Option<ReleaseQuery>,
    /// When the target began to wait for the first answer from its source.
    pub(crate) source_pending_since: Option<Instant>,
    /// Registry answers by image.
    pub(crate) image_checks: Lookups<String, Fact<ImageAnswer>>,
    /// Registry answers by image, for checks that ask only for the digest.
    pub(crate) digest_checks: Lookups<String, Fact<ImageAnswer>>,
    /// The reads of the workload's ScaledObject, by its name.
    pub(crate) scaler_reads: Lookups<String, ScalerRead>,
    /// The reads of the CronJob and the Job of a migration.
    pub(crate) migration_reads: Lookups<MigrationQuery, Fact<MigrationObjects>>,
    /// The last read of a failing version's log. The lines themselves are not kept here.
    pub(crate) log_reads: Lookups<LogSubject, ()>,
    /// What `image_checks` were checked with.
    checked_with: Option<CheckInputs>,
    /// The dry runs that are pending. A result goes to `accepted_dry_run` or `failing_writes`.
    pub(crate) pending_dry_runs: Lookups<Box<Intent>, ()>,
    /// The last dry run, if it was accepted and no apply has followed.
    pub(crate) accepted_dry_run: Option<Arc<DryRun>>,
    pub(crate) failing_writes: FailingWrites,
    /// The open watch of the pods.
    pub(crate) watched_pods: Option<WatchedPods>,
    /// Whether an event has said that the pods are polled because they cannot be watched.
    pub(crate) has_reported_pod_polling: bool,
    /// When the last pause that was proven to work was claimed, so that the metrics count each
    /// pause once.
    pub(crate) counted_pause_since: Option<Timestamp>,
    /// Whether the target is in the middle of a series of steps that began before all Releases were
    /// listed. The next reconcile then need not list the target's Releases again.
    pub(crate) continues_warm_up: bool,
    /// The Kubernetes events of the last reconcile, so that each is sent once.
    pub(crate) last_events: Vec<PlannedEvent>,
    backoff: Option<Backoff>,
    /// The last status that the API server stored differently from how it was sent. Sending the
    /// same status again would have the same result, so it is skipped.
    pub(crate) altered_status: Option<Box<TargetStatus>>,
}

/// The parts of a workload on which the result of an image check depends.
#[derive(PartialEq)]
struct CheckInputs {
    pull_secrets: Vec<String>,
    service_account: String,
    placement: Placement,
}

/// An open watch of a workload's pods.
pub(crate) struct WatchedPods {
    pub(crate) selector: PodSelector,
    pub(crate) watch: PodWatch,
    /// Makes the operator's clock ignore jumps of the system's time while the rollout is judged,
    /// because a jump could end a deadline or the bake time early.
    pub(crate) _jump_guard: JumpGuard,
}

/// The wait after a failed write.
#[derive(Clone, Copy)]
struct Backoff {
    retry_at: Instant,
    failures: u32,
}

/// Objects as they were before the operator wrote their status, for comparison afterwards. The
/// stores cannot provide that, because the watch may deliver the new version before the response to
/// the write arrives, or the response may be lost.
#[derive(Default, Clone)]
pub(crate) struct UnreportedWrites {
    pub(crate) releases: BTreeMap<String, Arc<Release>>,
    pub(crate) rollbacks: BTreeMap<String, Arc<Rollback>>,
    pub(crate) policies: BTreeMap<String, Arc<AutomatedRollbackPolicy>>,
}

impl UnreportedWrites {
    pub(crate) fn is_empty(&self) -> bool {
        self.releases.is_empty() && self.rollbacks.is_empty() && self.policies.is_empty()
    }
}

/// A write of a ReleaseTarget's status, and what must be announced once it is stored.
pub(crate) struct StatusWrite {
    pub(crate) before: Option<TargetStatus>,
    pub(crate) sent: TargetStatus,
    pub(crate) messages: StatusMessages,
    pub(crate) events: Vec<PlannedEvent>,
}

/// One read of a ScaledObject and its HPA.
pub(crate) struct ScalerRead {
    pub(crate) result: Fact<Scaler>,
    pub(crate) started: Instant,
}

impl ScalerRead {
    /// Returns the result, unless the watch saw the ScaledObject change after the read had started.
    pub(crate) fn unless_changed(&self, changed: Option<Instant>) -> Option<&Fact<Scaler>> {
        let is_stale = changed.is_some_and(|changed| changed > self.started);
        if is_stale { None } else { Some(&self.result) }
    }
}

/// Why analysis could not be started.
#[derive(Clone)]
pub(crate) struct AnalysisError {
    pub(crate) message: String,
    pub(crate) retry_at: Timestamp,
    /// Whether the cause is that Argo Rollouts is not installed.
    pub(crate) is_not_installed: bool,
}

/// Why the driver of a Rollback is called.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DriverCall {
    Deploy,
    /// A policy checks whether the driver could deploy.
    Probe,
}

impl Memory {
    fn states(&self) -> MutexGuard<'_, HashMap<Key, Box<KeyState>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Works on the state of a key, and creates that state if there is none.
    pub(crate) fn with<T>(&self, key: &Key, work: impl FnOnce(&mut KeyState) -> T) -> T {
        work(self.states().entry(key.clone()).or_default())
    }

    /// Works on the state of a key, if there is one.
    pub(crate) fn if_present<T>(
        &self,
        key: &Key,
        work: impl FnOnce(&mut KeyState) -> T,
    ) -> Option<T> {
        self.states().get_mut(key).map(|state| work(state))
    }

    /// Frees the state of a key that has no workload and nothing else to remember.
    pub(crate) fn prune(&self, key: &Key) {
        let mut states = self.states();
        let Some(state) = states.get(key) else { return };

        let is_empty = state.workload.is_none()
            && state.templates.is_empty()
            && state.analysis_error.is_none()
            && state.driver_calls.is_empty()
            && state.unreported.is_empty()
            && state.conflicts.is_none()
            && state.throttled_until.is_none();
        if is_empty {
            states.remove(key);
        }
    }

    /// The targets whose status cannot be written.
    pub(crate) fn unwritten_targets(&self) -> Vec<TargetId> {
        let states = self.states();
        let unwritten =
            states.iter().filter(|(_, state)| state.failing_writes.contains(&Write::Status));
        unwritten.filter_map(|(key, _)| key.target().cloned()).collect()
    }

    /// Whether this key already watches pods, or fewer than `limit` others do.
    pub(crate) fn may_watch_pods(&self, key: &Key, limit: usize) -> bool {
        let states = self.states();
        states.get(key).is_some_and(|state| state.watched_pods.is_some())
            || states.values().filter(|state| state.watched_pods.is_some()).count() < limit
    }
}

impl KeyState {
    /// Forgets what was learned about another workload, or with other pull secrets or node
    /// constraints.
    pub(crate) fn set_workload(&mut self, workload: Option<&Workload>) {
        let id = workload.map(|workload| &workload.id);
        // Without a workload, the fields that are about one are cleared at every reconcile.
        if id.is_none() || id != self.workload.as_ref() {
            let Self {
                templates,
                analysis_error,
                driver_calls,
                unreported,
                unanswered_status,
                conflicts,
                throttled_until,
                release_query,
                ..
            } = mem::take(self);
            *self = Self {
                templates,
                analysis_error,
                driver_calls,
                unreported,
                unanswered_status,
                conflicts,
                throttled_until,
                // Kept so that `Operator::follow_source` can tell the poller to stop reading for
                // this target.
                release_query,
                workload: id.cloned(),
                ..Self::default()
            };
        }

        let Some(workload) = workload else { return };
        let checked_with = Some(CheckInputs {
            pull_secrets: workload.pull_secrets.clone(),
            service_account: workload.service_account.clone(),
            placement: workload.placement.clone(),
        });
        if self.checked_with != checked_with {
            // An image check that failed may pass with other credentials or nodes, so keep only
            // those that passed.
            self.image_checks.retain_answers(|_, answer| match answer.value() {
                Some(ImageAnswer::Present { missing_platforms, .. }) => {
                    missing_platforms.is_empty()
                }
                _ => false,
            });
            self.checked_with = checked_with;
        }
    }

    /// Counts a failed write and returns the delay before the next attempt. An early attempt,
    /// caused by a watch event, does not double the delay. Otherwise the many events of one rollout
    /// would turn an outage of seconds into a wait of minutes.
    pub(crate) fn record_failed_write(&mut self, now: Instant) -> Duration {
        let failures = match self.backoff {
            Some(Backoff { retry_at, .. }) if now < retry_at => return retry_at - now,
            Some(Backoff { failures, .. }) => failures.saturating_add(1),
            None => 1,
        };
        let delay = backoff::delay(MIN_RETRY_DELAY, failures, MAX_RETRY_DELAY);
        self.backoff = Some(Backoff { retry_at: now + delay, failures });
        delay
    }

    pub(crate) fn reset_backoff(&mut self) {
        self.backoff = None;
    }

    /// Ends a series of failed or refused writes.
    pub(crate) fn record_answered_write(&mut self) {
        self.reset_backoff();
        self.conflicts = None;
    }

    /// Remembers why a write has failed. A refused apply outdates the last accepted dry run.
    pub(crate) fn record_failure(&mut self, write: Write, cause: RefusalCause, now: Timestamp) {
        if matches!(write, Write::Apply(_)) {
            self.accepted_dry_run = None;
        }
        self.failing_writes.record(write, cause, now);
    }

    /// Stores an accepted dry run, and forgets the refusals that it has disproved.
    pub(crate) fn record_accepted_dry_run(&mut self, intent: Intent, now: Timestamp) {
        self.failing_writes.forget_after_dry_run(&intent);
        self.accepted_dry_run = Some(Arc::new(DryRun { intent, at: now }));
    }

    /// Remembers the events of this reconcile, and returns those that the last one did not have.
    pub(crate) fn replace_events(&mut self, events: Vec<PlannedEvent>) -> Vec<PlannedEvent> {
        let new_events =
            events.iter().filter(|event| !self.last_events.contains(event)).cloned().collect();
        self.last_events = events;
        new_events
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_retry_delay_doubles_only_once_it_has_passed() {
        let mut state = KeyState::default();
        let start = Instant::now();
        let waits = [0, 0, 0, 1, 2, 3, 7, 8, 15, 31, 63, 127, 255, 511]
            .map(|second| state.record_failed_write(start + Duration::from_secs(second)).as_secs());
        assert_eq!(waits, [1, 1, 1, 2, 1, 4, 8, 7, 16, 32, 64, 128, 256, 300]);
        state.reset_backoff();
        assert_eq!(state.record_failed_write(start), MIN_RETRY_DELAY);
    }
}
