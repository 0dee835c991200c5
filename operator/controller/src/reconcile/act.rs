//! Carries out the step of a plan, and stores what the next reconcile must know about its result.
//!
//! A refused write is not simply tried again. The next plan learns why it was refused, so that it
//! can report the cause or choose another step.

use std::time::Duration;

use belay_adapters::cluster::{Class, Done, Place, ScaledObject, WriteError};
use belay_api::{AutomatedRollbackPolicy, Release, ReleaseTarget, Rollback, target::EventReason};
use belay_connect::error_chain;
use belay_engine::{
    migration::RefusedJob,
    observed::{PauseRefused, Refusal},
    plan::{
        Intent, Notice, PauseIntent, Precondition, Reason, RecordKind, Step, refuse_saved_status,
    },
    workload::WorkloadObject,
};

use super::observe::Prefetched;
use crate::{
    key::Key,
    memory::{KeyState, wait_until},
    operator::Operator,
    stores::Snapshot,
};

/// Retry delay after a conflict, in case no watch event follows.
const CONFLICT_RETRY_DELAY: Duration = Duration::from_millis(500);
const FIXED_RETRY_DELAY: Duration = Duration::from_secs(15);
/// How long an update waits if its namespace cannot be read. The namespace may be frozen, so the
/// update must not start.
const NAMESPACE_RETRY_DELAY: Duration = Duration::from_secs(2);

/// When a failed write is tried again.
#[derive(Clone, Copy)]
pub(super) enum Retry {
    Backoff,
    /// A fixed delay, for idle steps and for writes without a workload. Their failures do not
    /// increase the backoff.
    Fixed,
}

/// The result of a reconcile, or of its step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
/// There was nothing to do.
pub(crate) enum Outcome {
    Nothing,
    /// There was nothing to do, and there is no workload.
    NotFollowed,
    /// Only the status was written.
    Reported,
    /// The step was carried out, now or earlier.
    Written,
    /// The step was refused, and the next plan learns why.
    Refused,
    /// The step was not carried out, or its result is unknown.
    Failed,
}

impl Outcome {
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Nothing => "nothing",
            Self::NotFollowed => "not-followed",
            Self::Reported => "reported",
            Self::Written => "written",
            Self::Refused => "refused",
            Self::Failed => "failed",
        }
    }
}

impl Operator {
    /// Carries out a step. Before a step that cannot be undone, it asks the API server whether the
    /// cached facts behind that step still hold.
    pub(super) async fn act(
        &self,
        key: &Key,
        snapshot: &Snapshot,
        prefetched: &Prefetched,
        step: &Step,
    ) -> Outcome {
        let mut place = place(key, snapshot);
        match step {
            Step::DeleteRelease { .. }
                if self.namespaces.read(key.namespace()).await != prefetched.namespace =>
            {
                // The release limit may have changed, so plan again.
                self.queue.enqueue(key);
                return Outcome::Nothing;
            }
            Step::Apply(Intent { reason: Reason::Update, .. }) | Step::WriteJob(_) => {
                let namespace = self.namespaces.read(key.namespace()).await;
                if namespace.is_unknown() {
                    self.queue.enqueue_after(key, NAMESPACE_RETRY_DELAY);
                    return Outcome::Failed;
                }
                if namespace.is_frozen != prefetched.namespace.is_frozen {
                    self.queue.enqueue(key);
                    return Outcome::Nothing;
                }
            }
            Step::DeleteTarget { uid } => {
                let former = snapshot.former.iter().map(|record| &record.metadata);
                let mut deleted = former.filter(|metadata| metadata.uid.as_ref() == Some(uid));
                place.target =
                    deleted.find_map(|metadata| metadata.name.as_deref()).unwrap_or(place.target);
            }
            _ if place.workload.is_none() && ends_something(step) => {
                if let Err(outcome) = self.confirm_no_workload(key).await {
                    return outcome;
                }
            }
            _ => {}
        }

        self.write(key, place, step).await
    }

    /// Sends the write of a step, and handles its result.
    async fn write(&self, key: &Key, place: Place<'_>, step: &Step) -> Outcome {
        let kind = step_name(step);
        if let Step::Apply(intent) = step
            && let Some(cause) = self.forbidden_image(intent)
        {
            self.remember_refusal(key, place, step, cause);
            return Outcome::Refused;
        }

        self.before_write(key, step);
        let old_policy = self.policy_before(key, step);
        let done = self.writer.act(place, step).await;

        if pause_write(step).is_some() {
            // Reads that started before this write are out of date.
            self.memory.with(key, |state| state.scaler.clear());
        }
        if matches!(step, Step::WriteJob(_)) {
            self.memory.with(key, |state| state.migration.clear());
        }

        let done = match done {
            Ok(done) => done,
            Err(error) => return self.write_failed(key, place, step, &error).await,
        };

        self.metrics.wrote(kind, if matches!(done, Done::Refused(_)) { "refused" } else { "ok" });
        tracing::info!(object = object_name(step), "carried out");
        self.memory.of(key, KeyState::succeeded);
        self.handle_response(key, place, step, done, old_policy.as_ref())
    }

    async fn write_failed(
        &self,
        key: &Key,
        place: Place<'_>,
        step: &Step,
        error: &WriteError,
    ) -> Outcome {
        if error.class() == Class::Invalid
            && let Some(mark) = self.refused_restore(place.namespace, step)
        {
            tracing::warn!(error = error_chain(error), "the saved status cannot be restored");
            return Box::pin(self.write(key, place, &mark)).await;
        }

        let kind = step_name(step);
        if let Some(cause) = refusal(error)
            && self.remember_refusal(key, place, step, cause)
        {
            self.metrics.wrote(kind, error.category());
            tracing::warn!(error = error_chain(error), "write");
            return Outcome::Refused;
        }
        self.failed(key, kind, error, retry(place, step))
    }

    /// Puts the response to a write into the stores, and queues the key again. After a successful
    /// write, that is usually at once.
    fn handle_response(
        &self,
        key: &Key,
        place: Place<'_>,
        step: &Step,
        done: Done,
        old_policy: Option<&AutomatedRollbackPolicy>,
    ) -> Outcome {
        match done {
            Done::Release(release) => {
                self.release_written(key, &release);
                self.stores.put(*release);
            }
            Done::Rollback(rollback) => {
                self.rollback_written(key, &rollback);
                self.stores.put(*rollback);
            }
            Done::Policy(policy) => {
                if let Some(before) = old_policy {
                    self.policy_written(key, before, &policy);
                }
                self.stores.put(*policy);
            }
            Done::Target(target) => self.stores.put(*target),
            Done::AnalysisRun(run) => self.stores.put(*run),
            Done::Job => self.memory.of(key, |state| state.job_refused = None),
            Done::Applied { workload, surprise } => {
                self.applied(key, place, surprise);
                self.store_workload(key, &workload);
            }
            Done::Annotated(workload) => self.store_workload(key, &workload),
            Done::Paused(object) => {
                let why = self.why_ineffective(step, &object);
                self.stores.put(*object);
                if let Some(message) = why {
                    let cause = Refusal::Denied { message: message.to_owned() };
                    return self.refused(key, place, step, cause);
                }
                self.memory.with(key, |state| state.pause_refused = None);
            }
            Done::Refused(cause) => return self.refused(key, place, step, cause),
            Done::Deleted if matches!(step, Step::DeletePod { .. }) => {
                let message = format!("deleted the stuck pod {}", object_name(step));
                let notice = Notice::of(EventReason::PodDeleted, message);
                self.record_events(key, place.workload, vec![notice]);
                // The pod watch queues the key when it sees the deletion. Reconciling before that
                // would delete the pod again.
                self.queue.enqueue_after(key, FIXED_RETRY_DELAY);
                return Outcome::Written;
            }
            Done::Deleted => self.deleted(key, place, step),
            Done::Exists if matches!(step, Step::CreateAnalysisRun(_)) => {
                let message = format!(
                    "the AnalysisRun {} exists, but the operator's watch does not show it",
                    object_name(step)
                );
                self.remember_refusal(key, place, step, Refusal::Failed { message });
                return Outcome::Refused;
            }
            // The object exists, but the watch has not delivered it yet.
            Done::Exists => {
                self.queue.enqueue_after(key, CONFLICT_RETRY_DELAY);
                return Outcome::Written;
            }
        }

        self.queue.enqueue(key);
        Outcome::Written
    }

    /// Forgets earlier refusals after an apply, and reports fields that Belay owns unexpectedly.
    fn applied(&self, key: &Key, place: Place<'_>, surprise: Option<String>) {
        self.memory.of(key, |state| {
            state.refused = None;
            state.denied = Vec::new();
            state.dry_run = None;
        });

        if let Some(surprise) = surprise {
            let message = belay_api::limits::clip(&surprise, 1_000);
            let notice = Notice::of(EventReason::UnexpectedOwnership, message);
            tracing::error!(surprise, "fields that belay owns");
            self.record_events(key, place.workload, vec![notice]);
        }
    }

    /// Stores a workload from a response, unless it has been deleted in the meantime.
    fn store_workload(&self, key: &Key, workload: &WorkloadObject) {
        if self.stores.outline(key).workload.is_some() {
            self.stores.put_object(workload);
        }
    }

    /// Handles a refused step. If the next plan cannot use the cause, the step is tried again
    /// later.
    fn refused(&self, key: &Key, place: Place<'_>, step: &Step, cause: Refusal) -> Outcome {
        if !self.remember_refusal(key, place, step, cause) {
            self.queue.enqueue_after(key, FIXED_RETRY_DELAY);
        }
        Outcome::Refused
    }

    /// Called when the API server has rejected a status as invalid. If that status was being
    /// restored from its backup annotation, returns the step that marks the backup as refused.
    fn refused_restore(&self, namespace: &str, step: &Step) -> Option<Step> {
        let refuse =
            |kind, metadata: &_| refuse_saved_status(kind, metadata, &self.settings.prefix);
        match step {
            Step::ReleaseStatus { name, .. } => {
                let release = self
                    .stores
                    .release(namespace, name)
                    .filter(|release| release.status.is_none())?;
                refuse(RecordKind::Release, &release.metadata)
            }
            Step::RollbackStatus { name, .. } => {
                let rollback = self
                    .stores
                    .rollback(namespace, name)
                    .filter(|rollback| rollback.status.is_none())?;
                refuse(RecordKind::Rollback, &rollback.metadata)
            }
            _ => None,
        }
    }

    /// Removes a deleted object from the stores.
    fn deleted(&self, key: &Key, place: Place<'_>, step: &Step) {
        let namespace = key.namespace();
        match step {
            Step::DeleteRelease { name, .. } => self.stores.remove::<Release>(namespace, name),
            Step::DeleteRollback { name, .. } => self.stores.remove::<Rollback>(namespace, name),
            Step::DeleteTarget { .. } => {
                self.stores.remove::<ReleaseTarget>(namespace, place.target);
            }
            _ => {}
        }
    }

    /// Detects a write of a pause that had no effect, which would otherwise repeat without end.
    fn why_ineffective(&self, step: &Step, answer: &ScaledObject) -> Option<&'static str> {
        let write = pause_write(step)?;
        if answer.metadata.resource_version.as_ref() == Some(&write.from.resource_version) {
            return Some("the write changed nothing");
        }
        if !write.is_drop {
            return None;
        }

        let claim = self.pause.claim(&answer.metadata)?;
        let is_restored = match step {
            Step::RemovePause { .. } => !claim.marks.is_empty(),
            // Dropping Belay's own pause leaves an earlier operator's marks, which is expected.
            _ => claim.mode.is_some() || claim.marks.is_empty(),
        };
        is_restored.then_some("somebody restores the removed annotations at once")
    }

    /// Remembers why a step was refused and queues the key, if the next plan depends on the cause.
    /// Returns whether it does.
    fn remember_refusal(&self, key: &Key, place: Place<'_>, step: &Step, cause: Refusal) -> bool {
        match (step, cause) {
            (Step::Apply(intent), cause) => {
                self.memory.of(key, |state| state.refuse(intent, cause, self.clock.now()));
            }
            (
                Step::CreateAnalysisRun(_),
                Refusal::Denied { message } | Refusal::Failed { message },
            ) => {
                self.analysis_failed(key, message, false);
            }
            (Step::WriteJob(write), Refusal::Denied { message } | Refusal::Failed { message }) => {
                let job = write.job().to_owned();
                let refused = Box::new(RefusedJob { job, message, at: self.clock.now() });
                self.memory.of(key, |state| state.job_refused = Some(refused));
            }
            (_, cause) => {
                let Some(write) = pause_write(step) else { return false };
                // Without a workload there is no plan that could use the cause.
                if place.workload.is_none() {
                    return false;
                }
                let refused = PauseRefused {
                    scaled_object: write.scaled_object.to_owned(),
                    is_drop: write.is_drop,
                    times: 0,
                    at: self.clock.now(),
                    cause,
                };
                self.memory.of(key, |state| state.refuse_pause(refused));
            }
        }

        self.queue.enqueue(key);
        true
    }

    /// Returns a refusal if the administrator's rules do not allow one of the intent's images.
    pub(super) fn forbidden_image(&self, intent: &Intent) -> Option<Refusal> {
        let image = intent.images.iter().find(|intended| !self.allow.may_run(&intended.image))?;
        let message = format!("{} is not permitted, or does not exist", image.image);
        Some(Refusal::Denied { message })
    }

    /// Schedules the retry of a failed write by the class of its error.
    pub(super) fn failed(
        &self,
        key: &Key,
        kind: &'static str,
        error: &WriteError,
        retry: Retry,
    ) -> Outcome {
        self.metrics.wrote(kind, error.category());
        let wait = match error.class() {
            Class::Conflict => CONFLICT_RETRY_DELAY,
            Class::Throttled { until } => {
                wait_until(self.clock.now(), until).max(CONFLICT_RETRY_DELAY)
            }
            Class::Gone => {
                tracing::debug!(error = error_chain(error), "the namespace is being deleted");
                return Outcome::Failed;
            }
            Class::Transient | Class::Denied | Class::Invalid | Class::Bug => {
                tracing::warn!(error = error_chain(error), "write");
                match retry {
                    Retry::Backoff => {
                        self.memory.of(key, |state| state.failed(tokio::time::Instant::now()))
                    }
                    Retry::Fixed => FIXED_RETRY_DELAY,
                }
            }
        };
        self.queue.enqueue_after(key, wait);
        Outcome::Failed
    }
}

/// Returns the refusal that the next plan must know about, or `None` if a plain retry is enough.
fn refusal(error: &WriteError) -> Option<Refusal> {
    let message = belay_api::limits::clip(&error_chain(error), belay_api::limits::ITEM_MESSAGE);
    match error.class() {
        Class::Denied | Class::Invalid | Class::Bug => Some(Refusal::Denied { message }),
        Class::Transient => Some(Refusal::Failed { message }),
        Class::Conflict | Class::Throttled { .. } | Class::Gone => None,
    }
}

/// Where the writes of a key go.
pub(super) fn place<'a>(key: &'a Key, snapshot: &'a Snapshot) -> Place<'a> {
    Place {
        namespace: key.namespace(),
        target: snapshot.record_name.as_deref().unwrap_or_default(),
        workload: snapshot.workload.as_ref().map(|workload| &workload.facts),
    }
}

fn retry(place: Place<'_>, step: &Step) -> Retry {
    let is_idle = matches!(
        step,
        Step::SaveStatus { .. }
            | Step::AnnotateWorkload { .. }
            | Step::DeletePod { .. }
            | Step::DeleteTarget { .. }
    );
    if is_idle || place.workload.is_none() { Retry::Fixed } else { Retry::Backoff }
}

/// Whether a step ends a Rollback or a pause, which would be wrong if the target had a workload
/// after all.
fn ends_something(step: &Step) -> bool {
    match step {
        Step::RollbackStatus { status, .. } => status.is_terminal(),
        Step::DropPause { .. } | Step::RemovePause { .. } => true,
        _ => false,
    }
}

/// A step that writes to a ScaledObject.
struct PauseWrite<'a> {
    scaled_object: &'a str,
    from: &'a Precondition,
    /// Whether the step ends a pause.
    is_drop: bool,
}

fn pause_write(step: &Step) -> Option<PauseWrite<'_>> {
    match step {
        Step::ClaimPause(PauseIntent { scaled_object, from, .. }) => {
            Some(PauseWrite { scaled_object, from, is_drop: false })
        }
        Step::DropPause { scaled_object, from } | Step::RemovePause { scaled_object, from, .. } => {
            Some(PauseWrite { scaled_object, from, is_drop: true })
        }
        _ => None,
    }
}

/// The label of a step in metrics and in the log.
pub(super) fn step_name(step: &Step) -> &'static str {
    match step {
        Step::CreateRelease(_) => "create-release",
        Step::ReleaseStatus { .. } => "release-status",
        Step::BlockRelease { .. } => "block-release",
        Step::SaveStatus { .. } => "save-status",
        Step::Annotate { .. } | Step::AnnotateWorkload { .. } => "annotate",
        Step::MarkActive { .. } => "mark-active",
        Step::PolicyStatus { .. } => "policy-status",
        Step::CreateAnalysisRun(_) => "create-analysis-run",
        Step::WriteJob(_) => "write-job",
        Step::RecordMigration { .. } => "record-migration",
        Step::Apply(_) => "apply",
        Step::ClaimPause(_) => "claim-pause",
        Step::DropPause { .. } => "drop-pause",
        Step::RemovePause { .. } => "remove-pause",
        Step::CreateRollback(_) => "create-rollback",
        Step::RollbackStatus { .. } => "rollback-status",
        Step::DeleteRelease { .. } => "delete-release",
        Step::DeleteRollback { .. } => "delete-rollback",
        Step::DeletePod { .. } => "delete-pod",
        Step::RecordSightings { .. } => "target",
        Step::DeleteTarget { .. } => "delete-target",
    }
}

fn object_name(step: &Step) -> &str {
    match step {
        Step::CreateRelease(release) => release.metadata.name.as_deref().unwrap_or_default(),
        Step::CreateRollback(rollback) => rollback.metadata.name.as_deref().unwrap_or_default(),
        Step::ReleaseStatus { name, .. }
        | Step::SaveStatus { name, .. }
        | Step::Annotate { name, .. }
        | Step::AnnotateWorkload { name, .. }
        | Step::MarkActive { name, .. }
        | Step::RecordMigration { name, .. }
        | Step::PolicyStatus { name, .. }
        | Step::BlockRelease { name, .. }
        | Step::RollbackStatus { name, .. }
        | Step::DeletePod { name, .. }
        | Step::DeleteRelease { name, .. }
        | Step::DeleteRollback { name, .. } => name,
        Step::CreateAnalysisRun(run) => run["metadata"]["name"].as_str().unwrap_or_default(),
        Step::WriteJob(write) => write.job(),
        Step::Apply(intent) => &intent.release,
        Step::ClaimPause(PauseIntent { scaled_object, .. })
        | Step::DropPause { scaled_object, .. }
        | Step::RemovePause { scaled_object, .. } => scaled_object,
        Step::RecordSightings { uid, .. } | Step::DeleteTarget { uid } => uid,
    }
}
