//! Makes the status of a Release follow the annotations that a pipeline writes.
//!
//! When a Release turns active, Belay removes the annotation `active` from the previous one. So a
//! pipeline never has to remove it, and Belay notices when a pipeline sets it on an older Release
//! again.

use belay_api::{
    Release,
    annotations::AnnotationKey::{self, Active, DeploymentEndTime, DeploymentStartTime},
    conditions::{
        ConditionStatus::{False, True, Unknown},
        ReleaseState, find,
    },
    limits::clip,
    reasons::{
        ActiveReason, AnnotationsValidReason, HealthyReason, ReleaseReadyReason,
        RollbackRequiredReason,
    },
    release::{PreviousRelease, Progress, ReleaseStatus, Verdict},
    target::{EventReason, Note},
};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::Pipeline;
use crate::{
    history::{analysis_failure, end_time, is_same, last_activation, name, open_activation, tag},
    notes,
    plan::{
        Precondition, Step,
        common::{
            analysis::analysis_started,
            objects::{put_condition, update_release},
        },
        findings::Findings,
        record::push_activation,
    },
    support::time::whole_second,
};

/// An annotation that a pipeline has written wrongly. The message must begin with the key, because
/// `is_from_pipeline` recognises the operator by its prefix.
#[derive(Debug, thiserror::Error)]
#[error("{key}: {text:?}: expected {expected}")]
pub(super) struct InvalidAnnotation {
    key: String,
    text: String,
    expected: &'static str,
}

/// The earliest Unix time that an annotation may state. Analysis subtracts five seconds from it for
/// the argument `pre-release-timestamp`, which must not be negative.
const EARLIEST_SECOND: i64 = 5;
/// How much of an invalid annotation a message quotes.
const MAX_QUOTED: usize = 100;

pub(super) fn mark_active(release: &Release) -> Step {
    let precondition = Precondition::from_metadata(&release.metadata);
    Step::MarkActive { name: name(release).to_owned(), precondition, active: true }
}

fn unmark_active(release: &Release) -> Step {
    let precondition = Precondition::from_metadata(&release.metadata);
    Step::MarkActive { name: name(release).to_owned(), precondition, active: false }
}

impl Pipeline<'_> {
    /// Returns the next write that makes the statuses agree with the annotations. It ends an
    /// activation before it begins the next, so that at most one Release is ever active.
    pub(super) fn follow_annotations(&self, findings: &mut Findings) -> Option<Step> {
        // Releases that turned active while the operator was down are activated in order.
        let next = self
            .releases()
            .filter(|release| self.is_marked_active(release) && open_activation(release).is_none())
            .min_by_key(|release| (self.deployment_order(release), name(release)));
        if let Some(next) = next
            && let Some(step) = self.record_predecessor(next)
        {
            return Some(step);
        }

        for release in self.releases().filter(|release| open_activation(release).is_some()) {
            if !self.is_marked_active(release) {
                return update_release(release, |status| {
                    self.end_activation(release, next, status);
                });
            }
            // Another Release replaces this one. Only its annotation is removed now, and the next
            // reconcile then ends its activation in the branch above.
            if next.is_some() || !self.history.is_active(release) {
                return Some(unmark_active(release));
            }
        }

        if let Some(next) = next {
            findings.add_event(EventReason::Active, format!("{} is active", tag(next)));
            return update_release(next, |status| {
                self.begin_activation(next, status);
                self.copy_annotations(next, status);
            });
        }

        self.releases().find_map(|release| {
            update_release(release, |status| self.copy_annotations(release, status))
        })
    }

    fn is_marked_active(&self, release: &Release) -> bool {
        self.history.annotation(release, Active) == Some("true")
    }

    /// Whether the pipeline has announced a deployment and not its end.
    pub(super) fn is_deploying(&self, release: &Release) -> bool {
        self.history.annotation(release, DeploymentStartTime).is_some()
            && self.history.annotation(release, DeploymentEndTime).is_none()
    }

    /// When its deployment last began, as the pipeline says. An invalid time counts as none.
    pub(super) fn deployment_start(&self, release: &Release) -> Option<Timestamp> {
        self.annotated_time(release, DeploymentStartTime).ok().flatten()
    }

    /// When its deployment last ended, as the pipeline says. An invalid time counts as none.
    pub(super) fn deployment_end(&self, release: &Release) -> Option<Timestamp> {
        self.annotated_time(release, DeploymentEndTime).ok().flatten()
    }

    /// The time in an annotation of a Release.
    fn annotated_time(
        &self,
        release: &Release,
        key: AnnotationKey,
    ) -> Result<Option<Timestamp>, InvalidAnnotation> {
        let Some(text) = self.history.annotation(release, key) else { return Ok(None) };
        match text.parse::<Timestamp>() {
            Ok(time) if time.as_second() >= EARLIEST_SECOND => Ok(Some(time)),
            _ => Err(self.invalid(key, text, "a time such as 2026-01-31T12:00:00Z")),
        }
    }

    fn invalid(&self, key: AnnotationKey, text: &str, expected: &'static str) -> InvalidAnnotation {
        InvalidAnnotation {
            key: self.history.settings.prefix.key(key),
            text: clip(text, MAX_QUOTED),
            expected,
        }
    }

    /// Stores which Release this one replaces, before its first activation. Belay does so while the
    /// other one is still active, because several Releases may take turns within one second, and
    /// their times could not tell their order afterwards.
    fn record_predecessor(&self, release: &Release) -> Option<Step> {
        if last_activation(release).is_some() {
            return None;
        }

        let previous = PreviousRelease {
            release_ref: self.history.reference(self.predecessor(release)?),
            transition_time: Time(self.history.now),
        };
        update_release(release, |status| {
            status.previous_release.get_or_insert(previous);
        })
    }

    /// The Release that the pipeline names as the previous one, or else the one that ran last.
    fn predecessor(&self, release: &Release) -> Option<&Release> {
        if let Some(name) = self.history.annotation(release, AnnotationKey::PreviousRelease)
            && let Some(named) = self.history.release(name)
            && !is_same(named, release)
        {
            return Some(named);
        }
        self.active_or_last()
    }

    fn begin_activation(&self, release: &Release, status: &mut ReleaseStatus) {
        let history = &self.history;
        let now = history.now;
        let to = Some(history.reference(release));
        let rollback = history.pending_rollbacks().find(|rollback| {
            rollback.status.as_ref().is_some_and(|status| status.to_release_ref == to)
        });
        let initiator =
            rollback.map_or("pipeline", |rollback| &rollback.spec.initiated_by.principal);

        let is_first = status.activations.is_empty();
        // A pipeline's target has no workload, and `record_predecessor` stores what came before.
        let workload = None;
        let previous = None;
        push_activation(status, now, initiator, workload, previous);

        let conditions = &mut status.conditions;
        // `Ready` says how the previous activation ended.
        conditions.retain(|condition| condition.type_ != "Ready");
        put_condition(conditions, ReleaseState::from(ActiveReason::Annotated), True, "", now);

        let (healthy, rollback_required) = match self.facts.automation.analysis {
            Some(_) => {
                (HealthyReason::AnalysisInProgress, RollbackRequiredReason::AnalysisInProgress)
            }
            None => (HealthyReason::AnalysisMissing, RollbackRequiredReason::AnalysisMissing),
        };
        // Keep a condition that the user's tests have set on the Release before its first
        // activation.
        if !is_first || find(conditions, "Healthy").is_none() {
            put_condition(conditions, ReleaseState::from(healthy), Unknown, "", now);
        }
        if !is_first || find(conditions, "RollbackRequired").is_none() {
            put_condition(conditions, ReleaseState::from(rollback_required), Unknown, "", now);
        }
    }

    fn end_activation(
        &self,
        release: &Release,
        next: Option<&Release>,
        status: &mut ReleaseStatus,
    ) {
        let now = self.history.now;
        let from = Some(self.history.reference(release));
        let mut rollbacks =
            self.history.pending_rollbacks().filter_map(|rollback| rollback.status.as_ref());
        let is_rolled_back = rollbacks.any(|rollback| rollback.from_release_ref == from);
        let (active, ready) = if is_rolled_back {
            (ActiveReason::RolledBack, ReleaseReadyReason::RolledBack)
        } else {
            (ActiveReason::Superseded, ReleaseReadyReason::Superseded)
        };

        let has_failed = analysis_failure(release).is_some();
        let verdict = if has_failed {
            Verdict::Failed
        } else if is_rolled_back {
            Verdict::RolledBack
        } else if self.is_good(release) {
            Verdict::Healthy
        } else {
            Verdict::Superseded
        };

        let message = next.map(|next| format!("replaced by {}", name(next)));
        let conditions = &mut status.conditions;
        let text = message.as_deref().unwrap_or_default();
        put_condition(conditions, ReleaseState::from(active), False, text, now);
        // A failed analysis has set `Ready` already, and its reason and message must stay.
        if !has_failed {
            put_condition(conditions, ReleaseState::from(ready), False, "", now);
        }

        if let Some(last) = status.activations.last_mut() {
            last.end_time = Some(Time(now));
            last.message = message;
            last.verdict.get_or_insert(verdict.into());
        }
    }

    /// Copies what the annotations say into the status, and sets `AnnotationsValid`.
    fn copy_annotations(&self, release: &Release, status: &mut ReleaseStatus) {
        let now = self.history.now;
        status.signature.get_or_insert_with(|| release.config().signature().as_str().to_owned());
        if status.activations.is_empty() {
            let not_activated = ReleaseState::from(ActiveReason::NotActivated);
            put_condition(&mut status.conditions, not_activated, Unknown, "", now);
        }

        // Analysis was switched off before it began.
        if self.facts.automation.analysis.is_none() && !analysis_started(release) {
            self.history.mark_analysis_missing(status);
        }

        let checked = self.copy_times(release, status).and_then(|()| self.check_active(release));
        let prefix = &self.history.settings.prefix;
        // A Release that was read without the note does not get it, so that upgrading Belay writes
        // nothing. Its message must then start with the prefix, for `was_read_with`.
        let is_first_read = find(&status.conditions, "AnnotationsValid").is_none();
        if is_first_read || notes::has_note(&status.conditions, Note::AnnotationPrefix) {
            put_condition(
                &mut status.conditions,
                Note::AnnotationPrefix,
                True,
                prefix.as_str(),
                now,
            );
        }

        let (reason, message) = match &checked {
            Ok(()) => (AnnotationsValidReason::Valid, format!("{prefix}/* was read")),
            Err(error) => (AnnotationsValidReason::Unparsable, error.to_string()),
        };
        let is_valid = if checked.is_ok() { True } else { False };
        put_condition(&mut status.conditions, ReleaseState::from(reason), is_valid, &message, now);
    }

    /// Copies the start and the end of the deployment. A valid one is copied even if the other is
    /// invalid.
    fn copy_times(
        &self,
        release: &Release,
        status: &mut ReleaseStatus,
    ) -> Result<(), InvalidAnnotation> {
        let previous_run = status.activations.iter().nth_back(1);
        let previous_end = previous_run.and_then(end_time);
        let start = self.time_after(release, DeploymentStartTime, previous_end);
        let end = self.time_after(release, DeploymentEndTime, previous_end);

        if let Ok(Some(start)) = &start
            && let Some(run) = status.activations.last_mut()
            && run.end_time.is_none()
        {
            run.start_time = start.clone();
        }
        if let Ok(end) = &end {
            status.progress = end
                .clone()
                .map(|end| Progress { succeeded_time: Some(end), ..Progress::default() });
        }

        start?;
        end?;
        Ok(())
    }

    /// The time in an annotation, unless it is left over from an activation that ended at
    /// `previous_end`.
    fn time_after(
        &self,
        release: &Release,
        key: AnnotationKey,
        previous_end: Option<Timestamp>,
    ) -> Result<Option<Time>, InvalidAnnotation> {
        let time = self.annotated_time(release, key)?.map(whole_second);
        Ok(if time > previous_end { time.map(Time) } else { None })
    }

    /// Checks that the annotation `active` is a boolean, if it is set.
    fn check_active(&self, release: &Release) -> Result<(), InvalidAnnotation> {
        match self.history.annotation(release, Active) {
            None | Some("true" | "false") => Ok(()),
            Some(text) => Err(self.invalid(Active, text, "true or false")),
        }
    }
}
