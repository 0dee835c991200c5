//! Recognizes writes that were refused, and remembers why.
//!
//! Sending a refused write again would usually have the same result. So the next plan learns the
//! cause, and can report it or choose another step.

use belay_adapters::cluster::{
    ErrorClass, RequestError, ScaledObject, TemplatesUnknown, WriteScope,
};
use belay_api::limits::{ITEM_MESSAGE, clip};
use belay_connect::error_chain;
use belay_engine::{
    observed::{FailedWrite, RefusalCause, Write},
    plan::{Intent, RecordKind, Step, refuse_saved_status},
};

use super::steps::{pause_write, step_id};
use crate::{key::Key, operator::Operator};

impl Operator {
    /// Remembers why a step was refused and queues the key, if the next plan depends on the cause.
    /// Returns whether it does.
    pub(super) fn remember_refusal(
        &self,
        key: &Key,
        scope: WriteScope<'_>,
        step: &Step,
        cause: RefusalCause,
    ) -> bool {
        let write = match (step, &cause) {
            (Step::Apply(intent), _) => Write::Apply(Box::new(intent.clone())),
            (Step::WriteJob(write), RefusalCause::Denied { .. }) => {
                Write::Job(write.job().to_owned())
            }
            // To a plan, this is the same as templates that cannot be listed.
            (
                Step::CreateAnalysisRun(_),
                RefusalCause::Denied { message } | RefusalCause::Failed { message },
            ) => {
                let cause = TemplatesUnknown { message: message.clone(), is_not_installed: false };
                self.record_analysis_error(key, cause);
                self.queue.enqueue(key);
                return true;
            }
            _ => {
                // Without a workload there is no plan that could use the cause.
                if scope.workload.is_none() {
                    return false;
                }
                let Some(pause) = pause_write(step) else { return false };
                let scaled_object = pause.scaled_object.to_owned();
                Write::Pause { scaled_object, is_drop: pause.ends_pause }
            }
        };

        self.memory.with(key, |state| state.record_failure(write, cause, self.clock.now()));
        self.queue.enqueue(key);
        true
    }

    /// Remembers a failure that the next plan does not learn of, so that the status shows it if it
    /// goes on. Pauses and AnalysisRuns have their own ways to report theirs.
    pub(super) fn remember_failed_step(&self, key: &Key, step: &Step, error: &RequestError) {
        if pause_write(step).is_some() || matches!(step, Step::CreateAnalysisRun(_)) {
            return;
        }

        let shown = self.failed_step(key, step);
        self.remember_failure(key, step_id(step), error);
        if self.failed_step(key, step) != shown {
            self.queue.enqueue(key);
        }
    }

    /// Remembers why a write has failed, unless it only met an object that has changed or gone.
    pub(super) fn remember_failure(&self, key: &Key, write: Write, error: &RequestError) {
        if let Some(cause) = failure_cause(error) {
            self.memory.with(key, |state| state.record_failure(write, cause, self.clock.now()));
        }
    }

    pub(super) fn forget_failures(&self, key: &Key, is_over: impl Fn(&Write) -> bool) {
        self.memory.if_present(key, |state| state.failing_writes.forget(is_over));
    }

    /// What the status must say about this step, if it keeps failing.
    pub(super) fn failed_step(&self, key: &Key, step: &Step) -> Option<FailedWrite> {
        self.memory.if_present(key, |state| {
            state.failing_writes.failed_step(&step_id(step), &self.settings.timings)
        })?
    }

    /// Returns a refusal if the administrator's rules do not allow one of the intent's images.
    pub(super) fn refusal_of_forbidden_image(&self, intent: &Intent) -> Option<RefusalCause> {
        let image = intent.images.iter().find(|intended| !self.allow.may_run(&intended.image))?;
        // As elsewhere, the message does not tell a tenant whether a forbidden image exists.
        let message = format!("{} is not permitted, or does not exist", image.image);
        Some(RefusalCause::Denied { message })
    }

    /// Called when the API server has rejected a status as invalid. If that status was being
    /// restored from its backup annotation, returns the step that marks the backup as refused.
    pub(super) fn step_after_refused_restore(&self, namespace: &str, step: &Step) -> Option<Step> {
        let prefix = &self.settings.prefix;
        match step {
            Step::ReleaseStatus { name, .. } => {
                let release = self.stores.release(namespace, name)?;
                // A backup is restored only into an object that has no status.
                if release.status.is_some() {
                    return None;
                }
                refuse_saved_status(RecordKind::Release, &release.metadata, prefix)
            }
            Step::RollbackStatus { name, .. } => {
                let rollback = self.stores.rollback(namespace, name)?;
                if rollback.status.is_some() {
                    return None;
                }
                refuse_saved_status(RecordKind::Rollback, &rollback.metadata, prefix)
            }
            _ => None,
        }
    }

    /// Says why the write of a pause had no effect, although the API server accepted it. Such a
    /// write counts as refused, because it would otherwise repeat without end.
    pub(super) fn why_ineffective(
        &self,
        step: &Step,
        written: &ScaledObject,
    ) -> Option<&'static str> {
        let write = pause_write(step)?;
        let version_before = &write.precondition.resource_version;
        if written.metadata.resource_version.as_ref() == Some(version_before) {
            return Some("the write changed nothing");
        }
        if !write.ends_pause {
            return None;
        }

        // The step should have ended a pause, so look at what is left of it in the response. Marks
        // are the annotations with which an earlier operator has marked its own pause.
        let remaining = self.pause_keys.claim(&written.metadata)?;
        let has_earlier_operators_marks = !remaining.marks.is_empty();
        let is_restored = if matches!(step, Step::RemovePause { .. }) {
            // This step removes exactly those marks.
            has_earlier_operators_marks
        } else {
            // This step removes only Belay's own pause, so those marks alone are expected to stay.
            let has_own_pause = remaining.mode.is_some();
            has_own_pause || !has_earlier_operators_marks
        };
        if is_restored { Some("somebody restores the removed annotations at once") } else { None }
    }
}

/// Returns the refusal that the next plan must know about, or `None` if a plain retry is enough.
pub(super) fn refusal_cause(error: &RequestError) -> Option<RefusalCause> {
    // The API server has said when to try again, so the plan need not decide that.
    let is_throttled = matches!(error.class(), ErrorClass::Throttled { .. });
    if is_throttled { None } else { failure_cause(error) }
}

fn failure_cause(error: &RequestError) -> Option<RefusalCause> {
    let message = clip(&error_chain(error), ITEM_MESSAGE);
    match error.class() {
        ErrorClass::Denied | ErrorClass::Invalid => Some(RefusalCause::Denied { message }),
        // An answer that cannot be read has denied nothing, and the write may even be stored.
        ErrorClass::Transient | ErrorClass::Throttled { .. } | ErrorClass::Bug => {
            Some(RefusalCause::Failed { message })
        }
        ErrorClass::Conflict | ErrorClass::Gone => None,
    }
}
