//! Judges the active Release's rollout and stores the result.

use belay_api::{
    NamedValue as _, Release,
    conditions::{
        AVAILABLE, CONTAINERS_STARTED,
        ConditionStatus::{False, True},
        ReleaseState,
    },
    limits,
    reasons::{AvailableReason, HealthyReason, ReleaseReadyReason, RollbackRequiredReason},
    release::{self, ReleaseStatus, Verdict},
    target::{EventReason, Note, ProgressingReason, WaitReason},
};
use jiff::Timestamp;

use super::{
    comparison::{self, JudgedRun},
    pod_problem,
};
use crate::{
    history::{condition, is_healthy, open_activation, reason, tag},
    judge::{
        ContainerCause, RolloutFailure, RolloutLimits, RolloutState, Trouble, TroubleKind, judge,
        pods::old_pods_remain,
    },
    plan::{
        Rollout, Step,
        availability::healthy_template,
        common::objects::{put_condition, put_health, update_release},
        findings::{Findings, Progress},
        pause,
        target_view::Target,
    },
};

/// The message of a Release's `Healthy` during `spec.paused`.
const WORKLOAD_PAUSED: &str = "the workload is paused (spec.paused)";

/// Returns the state of the active Release, and the write that stores it if it has changed.
pub(super) fn record(target: &Target<'_>, findings: &mut Findings) -> (Rollout, Option<Step>) {
    let Some(active) = target.active else { return (Rollout::default(), None) };
    let Some(open) = open_activation(active) else { return (Rollout::default(), None) };

    // A verdict is written once, so a run that has one is not judged again.
    if open.verdict.is_some() {
        let state = if is_healthy(active) {
            RolloutState::Healthy
        } else {
            let message = open.message.clone().unwrap_or_default();
            // The later stages read only the message, so any reason will do.
            let any_reason = HealthyReason::DeadlineExceeded;
            RolloutState::Failed(RolloutFailure::new(any_reason, message))
        };
        return (Rollout { state: Some(state), ..Rollout::default() }, None);
    }

    let progress =
        active.status.as_ref().and_then(|status| status.progress.clone()).unwrap_or_default();
    let succeeded = progress.succeeded_time.as_ref().map_or(target.now, |time| time.0);
    // After a rollout that paused a ScaledObject, the bake waits for KEDA to scale again.
    let awaits_autoscaling = pause::awaits_autoscaling(target, succeeded);
    let limits = RolloutLimits { awaits_autoscaling, ..target.rollout_limits(open.start_time.0) };
    let judgement = judge(&target.rollout_facts(), &limits, &progress, target.now);
    findings.wake_if_set(judgement.wake);
    let mut state = judgement.state;
    if let RolloutState::Failed(failure) = &mut state {
        failure.message = healthy_template::with_change(target, &failure.message);
    }

    let run = JudgedRun { release: active, activation: open, limits: &limits, progress: &progress };
    let comparison = comparison::compare(target, &run, &state, findings);
    // The comparison is an annotation, so it needs a write of its own. That write comes before the
    // verdict, because a run that has a verdict does not get here again.
    if let Some(step) =
        comparison.as_ref().and_then(|new| comparison::write_if_new(target, active, new))
    {
        return (Rollout { state: Some(state), ..Rollout::default() }, Some(step));
    }

    let message = report_state(target, active, &state, findings);
    let awaits_autoscaling = awaits_autoscaling && matches!(state, RolloutState::Baking { .. });
    if awaits_autoscaling {
        pause::report_resume_wait(target, succeeded, findings);
    }

    let problem = pod_problem::find(target, &run, &state, &judgement.progress, findings);
    let step = update_release(active, |status| {
        let has_progress = judgement.progress != release::Progress::default();
        status.progress = has_progress.then_some(judgement.progress);
        put_state(&state, &message, status, target.now);
        pod_problem::put(problem.as_deref(), status, target.now);

        let has_failed = matches!(state, RolloutState::Failed(_));
        if has_failed && let Some(change) = healthy_template::describe_change(target) {
            put_condition(&mut status.conditions, Note::TemplateChanged, True, &change, target.now);
        }
        let at_verdict = if has_failed { comparison.as_ref() } else { None };
        comparison::copy_finding(at_verdict, "the previous version", status, target.now);
    });
    (Rollout { state: Some(state), awaits_autoscaling, ..Rollout::default() }, step)
}

/// Reports the state on the ReleaseTarget, and returns the message for the Release's conditions.
fn report_state(
    target: &Target<'_>,
    active: &Release,
    state: &RolloutState,
    findings: &mut Findings,
) -> String {
    match state {
        RolloutState::Rolling { trouble, deadline } => {
            let (reason, message) = match trouble {
                Some(trouble) => (trouble.kind.progressing_reason(), describe(trouble, target)),
                None => stored_trouble(target, active)
                    .unwrap_or((ProgressingReason::Rolling, String::new())),
            };
            findings.show_progress(Progress::Rollout(reason), &message);
            if deadline.is_some() {
                findings.show_wait(WaitReason::Deadline, *deadline);
            }
            message
        }
        RolloutState::Paused => {
            findings
                .show_progress(Progress::Rollout(ProgressingReason::TargetPaused), WORKLOAD_PAUSED);
            WORKLOAD_PAUSED.to_owned()
        }
        RolloutState::Baking { until } => {
            let awaits_old_pods = until.is_none() && old_pods_remain(target.last_seen_pods());
            let message =
                if awaits_old_pods { "the bake begins when the old pods are gone" } else { "" };
            findings.show_progress(Progress::Rollout(ProgressingReason::Baking), message);
            if until.is_some() {
                findings.show_wait(WaitReason::Bake, *until);
            }
            String::new()
        }
        RolloutState::ScaledToZero => String::new(),
        RolloutState::Healthy => {
            findings.add_event(EventReason::Healthy, target.describe_success(active));
            String::new()
        }
        RolloutState::Failed(RolloutFailure { message, .. }) => {
            findings.add_event(EventReason::Failed, format!("{} failed: {message}", tag(active)));
            message.clone()
        }
    }
}

/// Describes a rollout's problem without the number of restarts, so that a crash loop does not
/// write the status again and again.
fn describe(trouble: &Trouble, target: &Target<'_>) -> String {
    if trouble.kind == TroubleKind::Crash
        && let Some(cause) = target.pod_cause()
        && let Some(crash) = cause.container().and_then(ContainerCause::describe_crash)
    {
        return crash;
    }
    trouble.message.clone()
}

/// The pod problem that an earlier reconcile stored. It is kept while the pods are unknown, as they
/// are after the operator restarts.
fn stored_trouble(target: &Target<'_>, active: &Release) -> Option<(ProgressingReason, String)> {
    let message = &condition(active, "Healthy")?.message;
    // A paused rollout has no deadline, and its message is not about a pod.
    let was_paused = active.status.as_ref()?.progress.as_ref()?.last_progress_time.is_none();
    if target.observed.pods.value().is_some()
        || reason(active, "Healthy") != Some(HealthyReason::Rolling)
        || message.is_empty()
        || was_paused
    {
        return None;
    }

    // These two reasons come from the pods. A quota or a denial shows in the workload's condition
    // `ReplicaFailure`, which the judge still sees.
    let stored = target.stored_conditions.progress_reason().filter(|reason| {
        matches!(reason, ProgressingReason::ImagePullFailed | ProgressingReason::Unschedulable)
    });
    let reason = stored.unwrap_or(ProgressingReason::Rolling);
    Some((reason, message.clone()))
}

/// Stores a rollout's state in the Release's conditions, and its verdict once it has one.
fn put_state(state: &RolloutState, message: &str, status: &mut ReleaseStatus, now: Timestamp) {
    let (healthy_reason, ready_reason) = match state {
        RolloutState::Rolling { .. } | RolloutState::Paused => {
            (HealthyReason::Rolling, ReleaseReadyReason::Rolling)
        }
        RolloutState::ScaledToZero => {
            (HealthyReason::ScaledToZero, ReleaseReadyReason::ScaledToZero)
        }
        RolloutState::Baking { .. } => (HealthyReason::Baking, ReleaseReadyReason::Baking),
        RolloutState::Healthy => (HealthyReason::Baked, ReleaseReadyReason::Healthy),
        RolloutState::Failed(failure) => (failure.reason, ReleaseReadyReason::Failed),
    };

    put_health(status, healthy_reason, ready_reason, message, now);
    let conditions = &mut status.conditions;
    // These conditions are set only with or after a verdict, so any that exist now are left
    // over from an earlier activation.
    let left_over = [
        AVAILABLE,
        CONTAINERS_STARTED,
        Note::TemplateChanged.as_str(),
        Note::LostInForeignRollout.as_str(),
    ];
    conditions.retain(|condition| !left_over.contains(&condition.type_.as_str()));

    let not_required = ReleaseState::from(RollbackRequiredReason::RolloutHealthy);
    let verdict = match state {
        RolloutState::Rolling { .. } | RolloutState::Paused | RolloutState::ScaledToZero => return,
        RolloutState::Baking { .. } => {
            put_condition(conditions, not_required, False, "", now);
            return;
        }
        RolloutState::Healthy => {
            put_condition(conditions, AvailableReason::MinimumReplicasAvailable, True, "", now);
            put_condition(conditions, not_required, False, "", now);
            Verdict::Healthy
        }
        RolloutState::Failed(failure) => {
            if let Some(reason) = failure.not_started {
                put_condition(conditions, reason, False, message, now);
            }
            let required = ReleaseState::from(RollbackRequiredReason::RolloutFailed);
            put_condition(conditions, required, True, "", now);
            Verdict::Failed
        }
    };

    // A verdict clears the progress. Only the time at which a failed run's pods became ready stays,
    // because `second_look` compares the rollback's pods with it.
    let succeeded_time = status.progress.take().and_then(|progress| progress.succeeded_time);
    if verdict == Verdict::Failed && succeeded_time.is_some() {
        status.progress = Some(release::Progress { succeeded_time, ..Default::default() });
    }
    if let Some(last) = status.activations.last_mut() {
        last.verdict = Some(verdict.into());
        if verdict == Verdict::Failed {
            last.message = Some(limits::clip(message, limits::ITEM_MESSAGE));
        }
    }
}
