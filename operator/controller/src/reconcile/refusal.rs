//! Recognizes writes that were refused, and remembers why.
//!
//! Sending a refused write again would usually have the same result. So the next plan learns the
//! cause, and can report it or choose another step.

use std::time::Duration;

use belay_adapters::cluster::{
    ErrorClass, RequestError, ScaledObject, TemplatesUnknown, WriteScope,
};
use belay_api::limits::{ITEM_MESSAGE, clip};
use belay_connect::error_chain;
use belay_engine::{
    migration::RefusedJob,
    observed::{FailedWrite, PauseRefused, RefusalCause},
    plan::{Intent, RecordKind, Step, refuse_saved_status},
};
use tokio::time::Instant;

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
        match (step, cause) {
            (Step::Apply(intent), cause) => {
                self.memory
                    .with(key, |state| state.record_refused_apply(intent, cause, self.clock.now()));
            }
            (
                Step::CreateAnalysisRun(_),
                RefusalCause::Denied { message } | RefusalCause::Failed { message },
            ) => {
                let cause = TemplatesUnknown { message, is_not_installed: false };
                self.record_analysis_error(key, cause);
            }
            (Step::WriteJob(write), RefusalCause::Denied { message }) => {
                let job = write.job().to_owned();
                let refused = Box::new(RefusedJob { job, message, at: self.clock.now() });
                self.memory.with(key, |state| state.refused_job = Some(refused));
            }
            (_, cause) => {
                let Some(write) = pause_write(step) else { return false };
                // Without a workload there is no plan that could use the cause.
                if scope.workload.is_none() {
                    return false;
                }
                let refused = PauseRefused {
                    scaled_object: write.scaled_object.to_owned(),
                    is_drop: write.ends_pause,
                    // `record_refused_pause` sets the count.
                    times: 0,
                    at: self.clock.now(),
                    cause,
                };
                self.memory.with(key, |state| state.record_refused_pause(refused));
            }
        }

        self.queue.enqueue(key);
        true
    }

    /// Remembers a failure that the next plan does not learn of, so that the target stalls if it
    /// goes on. Pauses and AnalysisRuns have their own ways to report theirs.
    pub(super) fn remember_failure(&self, key: &Key, step: &Step, error: &RequestError) {
        if pause_write(step).is_some() || matches!(step, Step::CreateAnalysisRun(_)) {
            return;
        }
        let is_denied = match error.class() {
            ErrorClass::Denied | ErrorClass::Invalid => true,
            ErrorClass::Transient | ErrorClass::Throttled { .. } | ErrorClass::Bug => false,
            ErrorClass::Conflict | ErrorClass::Gone => return,
        };

        let failure = FailedWrite { error: clip(&error_chain(error), ITEM_MESSAGE), is_denied };
        let timeout = Duration::from_secs(self.settings.timings.write_timeout.as_secs());
        let is_due = self.memory.with(key, |state| {
            state.record_failed_step(step_id(step), failure, timeout, Instant::now())
        });
        if is_due {
            self.queue.enqueue(key);
        }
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
    let message = clip(&error_chain(error), ITEM_MESSAGE);
    match error.class() {
        ErrorClass::Denied | ErrorClass::Invalid => Some(RefusalCause::Denied { message }),
        // For the steps that `remember_refusal` handles, the plan decides when to try again. An
        // answer that cannot be read has denied nothing, and the write may even be stored.
        ErrorClass::Transient | ErrorClass::Bug => Some(RefusalCause::Failed { message }),
        ErrorClass::Conflict | ErrorClass::Throttled { .. } | ErrorClass::Gone => None,
    }
}
