//! Act: at most one mutation, and what its answer means for the next pass.

use std::time::Duration;

use belay_adapters::cluster::{Class, Done, Place, ScaledObject, WriteError};
use belay_api::events::EventReason;
use belay_connect::error_chain;
use belay_engine::{
    observed::{PauseRefused, Refusal, Refused, ReleaseLimit},
    plan::{Intent, Notice, PauseIntent, Precondition, RecordKind, Step, refuse_saved_status},
};

use crate::{key::Key, memory::wait_until, operator::Operator};

/// How soon a world that has moved on is looked at again, if no watch says how.
const AGAIN: Duration = Duration::from_millis(500);

/// The same for what has no workload, of which nothing is remembered from one failure to the next.
const UNFOLLOWED: Duration = Duration::from_secs(15);

/// What became of a reconcile, or of its step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// There was nothing to do.
    Nothing,
    /// The workload is not followed.
    NotFollowed,
    /// Only the status was written.
    Reported,
    /// The step was carried out, or had been.
    Written,
    /// It was refused; the next decision knows why.
    Refused,
    /// It was not carried out, or that is not known.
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
    /// Carries out one step; the next pass follows at once where the world has changed.
    pub(crate) async fn act(&self, key: &Key, place: Place<'_>, step: &Step) -> Outcome {
        let kind = kind(step);
        if let Step::Apply(intent) = step
            && let Some(image) = intent.images.iter().find(|one| !self.allow.may_run(&one.image))
        {
            let message = format!("{} is not permitted, or does not exist", image.image);
            self.refused(key, intent, Refusal::Denied { message });
            return Outcome::Refused;
        }
        self.before_write(key, step);
        let done = self.writer.act(place, step).await;
        if pause_of(step).is_some() {
            // What was read before it, or meanwhile, says nothing any more.
            self.memory.with(key, |of| of.scaling.forget());
        }
        let done = match done {
            Ok(done) => done,
            Err(error) => {
                if error.class() == Class::Invalid
                    && let Some(mark) = self.refused_restore(place.namespace, step)
                {
                    tracing::warn!(workload = %key, error = error_chain(&error), "the saved status cannot be restored");
                    return Box::pin(self.act(key, place, &mark)).await;
                }
                if let Some(cause) = refusal(&error)
                    && self.is_refused(key, place, step, cause)
                {
                    self.metrics.wrote(kind, error.category());
                    tracing::warn!(workload = %key, error = error_chain(&error), "write");
                    return Outcome::Refused;
                }
                return self.failed(key, kind, &error, least_wait(place, step));
            }
        };
        self.metrics.wrote(kind, if matches!(done, Done::Refused(_)) { "refused" } else { "ok" });
        tracing::info!(workload = %key, step = kind, what = what(step), "carried out");
        self.memory.of(key, crate::memory::OfWorkload::succeeded);
        match done {
            Done::Release(release) => {
                self.count_release(key, &release);
                self.stores.put(*release);
            }
            Done::Rollback(rollback) => {
                self.count_rollback(key, &rollback);
                self.stores.put(*rollback);
            }
            Done::Policy(policy) => self.stores.put(*policy),
            Done::AnalysisRun(run) => self.stores.put(*run),
            Done::Applied { workload, surprise } => {
                self.memory.of(key, |of| of.refused = None);
                if let Some(surprise) = surprise {
                    let message = belay_api::limits::clip(&surprise, 1_000);
                    let notice = Notice::of(EventReason::UnexpectedOwnership, message);
                    tracing::error!(workload = %key, surprise, "fields that belay owns");
                    self.record_events(key, place.workload, vec![notice]).await;
                }
                if self.stores.target(key).workload.is_some() {
                    self.stores.put(*workload);
                }
            }
            Done::Paused(object) => {
                let why = self.stays_as_it_was(step, &object);
                self.stores.put(*object);
                if let Some(message) = why {
                    let message = message.to_owned();
                    if !self.is_refused(key, place, step, Refusal::Denied { message }) {
                        self.queue.enqueue_after(key, UNFOLLOWED);
                    }
                    return Outcome::Refused;
                }
                self.memory.with(key, |of| of.pause_refused = None);
            }
            Done::Refused(cause) => {
                if !self.is_refused(key, place, step, cause) {
                    self.queue.enqueue_after(key, UNFOLLOWED);
                }
                return Outcome::Refused;
            }
            Done::Deleted => self.deleted(key, place, step),
            Done::Exists if matches!(step, Step::CreateAnalysisRun(_)) => {
                let message = format!(
                    "the AnalysisRun {} exists, but the operator's watch does not show it",
                    what(step)
                );
                self.is_refused(key, place, step, Refusal::Failed { message });
                return Outcome::Refused;
            }
            // The watch has not shown it yet.
            Done::Exists => {
                self.queue.enqueue_after(key, AGAIN);
                return Outcome::Written;
            }
        }
        self.queue.enqueue(key);
        Outcome::Written
    }

    /// Reads the release limit again before a deletion, because `used` may be minutes old. If it has
    /// changed, the next pass decides anew.
    pub(super) async fn limit_has_changed(
        &self,
        key: &Key,
        step: &Step,
        used: &ReleaseLimit,
    ) -> bool {
        if !matches!(step, Step::DeleteRelease { .. }) {
            return false;
        }
        let prefix = &self.settings.prefix;
        let has_changed =
            self.namespaces.read_release_limit(&self.client, prefix, key.namespace()).await
                != *used;
        if has_changed {
            self.queue.enqueue(key);
        }
        has_changed
    }

    /// The step that follows if this one, which the API server found invalid, restored a saved status.
    fn refused_restore(&self, namespace: &str, step: &Step) -> Option<Step> {
        let refuse =
            |kind, metadata: &_| refuse_saved_status(kind, metadata, &self.settings.prefix);
        match step {
            Step::ReleaseStatus { name, .. } => {
                let release =
                    self.stores.release(namespace, name).filter(|one| one.status.is_none())?;
                refuse(RecordKind::Release, &release.metadata)
            }
            Step::RollbackStatus { name, .. } => {
                let rollback =
                    self.stores.rollback(namespace, name).filter(|one| one.status.is_none())?;
                refuse(RecordKind::Rollback, &rollback.metadata)
            }
            _ => None,
        }
    }

    fn deleted(&self, key: &Key, place: Place<'_>, step: &Step) {
        use belay_api::{Release, ReleaseTarget, Rollback};

        let namespace = key.namespace();
        match step {
            Step::DeleteRelease { name, .. } => self.stores.forget::<Release>(namespace, name),
            Step::DeleteRollback { name, .. } => self.stores.forget::<Rollback>(namespace, name),
            Step::DeleteTarget { .. } => {
                self.stores.forget::<ReleaseTarget>(namespace, place.target);
            }
            _ => {}
        }
    }

    /// Why a write of a pause would be decided again at once, and without end.
    fn stays_as_it_was(&self, step: &Step, answer: &ScaledObject) -> Option<&'static str> {
        let (_, from, is_drop) = pause_of(step)?;
        if answer.metadata.resource_version.as_ref() == Some(&from.resource_version) {
            return Some("the write changed nothing");
        }
        let left = self.pause.claim(&answer.metadata).filter(|_| is_drop)?;
        let is_left = match step {
            Step::RemovePause { .. } => !left.marks.is_empty(),
            _ => left.mode.is_some() || left.marks.is_empty(),
        };
        is_left.then_some("somebody puts back at once what is removed")
    }

    /// Remembers why a step was refused, if the next decision depends on it.
    fn is_refused(&self, key: &Key, place: Place<'_>, step: &Step, cause: Refusal) -> bool {
        if let Step::Apply(intent) = step {
            self.refused(key, intent, cause);
            return true;
        }
        if let (
            Step::CreateAnalysisRun(_),
            Refusal::Denied { message } | Refusal::Failed { message },
        ) = (step, &cause)
        {
            self.analysis_unavailable(
                &(place.namespace.to_owned(), place.target.to_owned()),
                message.clone(),
            );
            self.queue.enqueue(key);
            return true;
        }
        let pause = pause_of(step).filter(|_| place.workload.is_some());
        let Some((scaled_object, _, is_drop)) = pause else { return false };
        let scaled_object = scaled_object.to_owned();
        let refused =
            PauseRefused { scaled_object, is_drop, times: 0, at: self.clock.now(), cause };
        self.memory.of(key, |of| of.refuse_pause(refused));
        self.queue.enqueue(key);
        true
    }

    /// Remembers why an apply was refused, for the next decision.
    fn refused(&self, key: &Key, intent: &Intent, cause: Refusal) {
        let refused = Refused {
            release: intent.release.clone(),
            attempt: intent.attempt,
            times: 0,
            generation: intent.generation,
            at: self.clock.now(),
            cause,
        };
        self.memory.of(key, |of| of.refuse(refused));
        self.queue.enqueue(key);
    }

    /// Decides by the class of an error alone when to look again; not before `least` where nothing
    /// says that the world has moved.
    pub(crate) fn failed(
        &self,
        key: &Key,
        kind: &'static str,
        error: &WriteError,
        least: Duration,
    ) -> Outcome {
        self.metrics.wrote(kind, error.category());
        let wait = match error.class() {
            Class::Conflict => AGAIN,
            Class::Throttled { until } => wait_until(self.clock.now(), until).max(AGAIN),
            Class::Gone => {
                tracing::debug!(workload = %key, error = error_chain(error), "its namespace goes");
                return Outcome::Failed;
            }
            Class::Transient | Class::Denied | Class::Invalid | Class::Bug => {
                tracing::warn!(workload = %key, error = error_chain(error), "write");
                self.memory.of(key, |of| of.failed(tokio::time::Instant::now())).max(least)
            }
        };
        self.queue.enqueue_after(key, wait);
        Outcome::Failed
    }
}

/// What the engine must know of an apply that failed; nothing where the world moved on, and it is to
/// be observed again.
fn refusal(error: &WriteError) -> Option<Refusal> {
    let message = belay_api::limits::clip(&error_chain(error), belay_api::limits::ITEM_MESSAGE);
    match error.class() {
        Class::Denied | Class::Invalid | Class::Bug => Some(Refusal::Denied { message }),
        Class::Transient => Some(Refusal::Failed { message }),
        Class::Conflict | Class::Throttled { .. } | Class::Gone => None,
    }
}

fn least_wait(place: Place<'_>, step: &Step) -> Duration {
    // Failures of an idle step do not add up, because the pass succeeds before each.
    if place.workload.is_some() && !matches!(step, Step::SaveStatus { .. }) {
        Duration::ZERO
    } else {
        UNFOLLOWED
    }
}

/// The ScaledObject of a step, what it was decided from, and whether a pause ends by it.
fn pause_of(step: &Step) -> Option<(&str, &Precondition, bool)> {
    match step {
        Step::ClaimPause(intent) => Some((&intent.scaled_object, &intent.from, false)),
        Step::DropPause { scaled_object, from } | Step::RemovePause { scaled_object, from, .. } => {
            Some((scaled_object, from, true))
        }
        _ => None,
    }
}

fn kind(step: &Step) -> &'static str {
    match step {
        Step::CreateRelease(_) => "create-release",
        Step::ReleaseStatus { .. } => "release-status",
        Step::BlockRelease { .. } => "block-release",
        Step::SaveStatus { .. } => "save-status",
        Step::Annotate { .. } => "annotate",
        Step::MarkActive { .. } => "mark-active",
        Step::PolicyStatus { .. } => "policy-status",
        Step::CreateAnalysisRun(_) => "create-analysis-run",
        Step::Apply(_) => "apply",
        Step::ClaimPause(_) => "claim-pause",
        Step::DropPause { .. } => "drop-pause",
        Step::RemovePause { .. } => "remove-pause",
        Step::CreateRollback(_) => "create-rollback",
        Step::RollbackStatus { .. } => "rollback-status",
        Step::DeleteRelease { .. } => "delete-release",
        Step::DeleteRollback { .. } => "delete-rollback",
        Step::DeleteTarget { .. } => "delete-target",
    }
}

/// The object of a step, for the log.
fn what(step: &Step) -> &str {
    match step {
        Step::CreateRelease(release) => release.metadata.name.as_deref().unwrap_or_default(),
        Step::CreateRollback(rollback) => rollback.metadata.name.as_deref().unwrap_or_default(),
        Step::ReleaseStatus { name, .. }
        | Step::SaveStatus { name, .. }
        | Step::Annotate { name, .. }
        | Step::MarkActive { name, .. }
        | Step::PolicyStatus { name, .. }
        | Step::BlockRelease { name, .. }
        | Step::RollbackStatus { name, .. }
        | Step::DeleteRelease { name, .. }
        | Step::DeleteRollback { name, .. } => name,
        Step::CreateAnalysisRun(run) => run["metadata"]["name"].as_str().unwrap_or_default(),
        Step::Apply(intent) => &intent.release,
        Step::ClaimPause(PauseIntent { scaled_object, .. })
        | Step::DropPause { scaled_object, .. }
        | Step::RemovePause { scaled_object, .. } => scaled_object,
        Step::DeleteTarget { uid } => uid,
    }
}
