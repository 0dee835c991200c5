//! Tracks whether the pods stay available after the bake. They are watched only while one is
//! missing or has been crashing.
//!
//! Belay does not roll back when availability is lost, because the cause may be an outage. A policy
//! can.

use belay_api::{
    Release,
    conditions::ConditionStatus::{self, False, True},
    reasons::AvailableReason,
    target::Note,
};
use jiff::{SignedDuration, Timestamp};

use crate::{
    history::{DURING_FOREIGN_ROLLOUT, condition, is_unavailable},
    judge::{RolloutState, health, pods},
    plan::{
        PodHealth, Rollout, Step,
        common::objects::update_condition,
        findings::Findings,
        healthy_template::{is_undone, with_change},
        target_view::Target,
    },
    stored::UNAVAILABLE,
    time,
};

/// How long a workload must be unavailable before Belay reports it. This also bounds the writes
/// for a workload that flaps.
const LOST_AFTER: SignedDuration = SignedDuration::from_mins(1);
/// How long it must be available again before Belay reports that.
const BACK_AFTER: SignedDuration = SignedDuration::from_secs(10);

/// A pod of the active Release keeps crashing.
struct CrashLoop {
    message: String,
    since: Timestamp,
    impact: Impact,
}

/// What a crash loop means for the workload as a whole.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Impact {
    /// Too few other pods are left.
    Outage,
    EnoughPodsLeft,
    /// Belay cannot see the pods at present.
    Unknown,
}

/// Adds how the pods are doing to `rollout`, and returns the update of the Release's `Available`.
pub(super) fn record(
    target: &Target<'_>,
    rollout: Rollout,
    findings: &mut Findings,
) -> (Rollout, Option<Step>) {
    let (Some(active), Some(RolloutState::Healthy)) = (target.active, &rollout.state) else {
        return (rollout, None);
    };

    let facts = &target.workload.rollout;
    let crash_loop = find_crash_loop(target, findings);
    let lacks_pods = facts.available < facts.desired_replicas || facts.is_unfinished();
    if target.has_pods() && (lacks_pods || crash_loop.is_some()) {
        findings.watch_pods();
    }

    let was_lost = is_unavailable(active);
    let pod_health = if was_lost {
        health_after_loss(target, crash_loop.as_ref(), findings)
    } else {
        health_before_loss(target, active, crash_loop.as_ref(), findings)
    };

    let step = match &pod_health {
        PodHealth::Failing(cause) if !was_lost => {
            let message = if facts.is_unfinished() {
                with_change(target, &format!("{DURING_FOREIGN_ROLLOUT}, {cause}"))
            } else {
                with_change(target, cause)
            };
            let reason = AvailableReason::MinimumReplicasUnavailable;
            update_condition(active, reason, False, &message, target.now)
        }
        PodHealth::Serving if was_lost => {
            let reason = AvailableReason::MinimumReplicasAvailable;
            update_condition(active, reason, True, "", target.now)
        }
        _ => None,
    };

    // After an undo, the pods that come up are not the ones that have failed.
    let is_coming_up = facts.is_unfinished() || availability_since(target, True).is_some();
    let is_recovering = (is_coming_up || awaits_new_pods(target)) && target.failing_pod().is_none();
    let pod_health = match (crash_loop, pod_health) {
        // The later stages hear of any crash loop, even of one that leaves the Release available.
        (Some(crash_loop), _) => PodHealth::Failing(crash_loop.message),
        (None, PodHealth::Failing(_)) if is_recovering && is_undone(target) => PodHealth::Starting,
        (None, pod_health) => pod_health,
    };
    (Rollout { pod_health, ..rollout }, step)
}

/// Finds a crash loop. Its pod may be Ready between two crashes, so the note `CrashLoop` remembers
/// it.
fn find_crash_loop(target: &Target<'_>, findings: &mut Findings) -> Option<CrashLoop> {
    if !target.has_pods() {
        return None;
    }

    let noted = target.stored_conditions.note(Note::CrashLoop);
    let since = noted.map_or(target.now, |note| note.since);

    let crash_loop = if let Some(observed) = target.pods() {
        // A loop that is already noted ends only when its container has run for some time.
        let min_uptime =
            if noted.is_some() { Some(target.operator.timings.early_failure_after) } else { None };
        let crash_loops =
            health::find_crash_loops(pods::new_pods(observed), min_uptime, target.now);
        findings.wake_if_set(crash_loops.wake);

        let is_outage = crash_loops.pods.len() > spare_pods(target);
        let impact = if is_outage { Impact::Outage } else { Impact::EnoughPodsLeft };
        // Describe the pod that sorts first, so that the message does not depend on the list's
        // order.
        let message = crash_loops.pods.into_iter().min()?;
        CrashLoop { message, since, impact }
    } else {
        CrashLoop { message: noted?.message.to_owned(), since, impact: Impact::Unknown }
    };

    findings.note(Note::CrashLoop, &crash_loop.message);
    Some(crash_loop)
}

/// How many pods may be down without an outage: as many as the strategy allows, but never all. The
/// pods that a rollout has added come on top.
fn spare_pods(target: &Target<'_>) -> usize {
    let facts = &target.workload.rollout;
    let needed = facts.desired_replicas.saturating_sub(facts.max_unavailable).max(1);
    facts.replicas.max(facts.desired_replicas).saturating_sub(needed).try_into().unwrap_or_default()
}

/// How the pods are doing, while the Release's `Available` is true.
fn health_before_loss(
    target: &Target<'_>,
    active: &Release,
    crash_loop: Option<&CrashLoop>,
    findings: &mut Findings,
) -> PodHealth {
    if let Some(CrashLoop { message, since, impact: Impact::Outage }) = crash_loop
        && findings.is_due_or_wake(time::after_signed(*since, LOST_AFTER), target.now)
    {
        return PodHealth::Failing(message.clone());
    }

    let Some(unavailable_since) = availability_since(target, False) else {
        return PodHealth::Serving;
    };
    // Time before the end of the bake does not count, because the verdict has covered it.
    let bake_end = condition(active, "Healthy")
        .map_or(Timestamp::MIN, |healthy| healthy.last_transition_time.0);
    let lost_at = unavailable_since.max(bake_end);
    if !findings.is_due_or_wake(time::after_signed(lost_at, LOST_AFTER), target.now) {
        return PodHealth::Serving;
    }

    // New pods, as after a scale-up, get the whole deadline to start.
    let deadline = target.settings.deadline;
    let starting_until = if awaits_new_pods(target) {
        Some(time::after(lost_at, deadline))
    } else {
        let pods = target.pods().unwrap_or_default();
        health::starting_until(pods, target.workload.rollout.desired_replicas, bake_end, deadline)
    };
    if starting_until.is_some_and(|until| !findings.is_due_or_wake(until, target.now)) {
        return PodHealth::Starting;
    }
    PodHealth::Failing(UNAVAILABLE.to_owned())
}

/// Whether the pods have not been listed yet, or a rollout first waits for the old ones to stop.
fn awaits_new_pods(target: &Target<'_>) -> bool {
    let facts = &target.workload.rollout;
    let stops_old_pods = facts.rolls_with_downtime()
        && facts.replica_failure.is_none()
        && target.pods().is_some_and(|pods| pods.iter().all(|pod| !pod.is_new));
    target.observed.limitations.pods_pending || stops_old_pods
}

/// How the pods are doing, once Belay has reported that too few are available.
fn health_after_loss(
    target: &Target<'_>,
    crash_loop: Option<&CrashLoop>,
    findings: &mut Findings,
) -> PodHealth {
    // A pod in a crash loop may be Ready between two crashes, so the workload's availability counts
    // only if enough other pods are known to be left. That also holds for the pods that a rollout
    // has not replaced yet.
    let present = target.last_seen_pods().iter().filter(|pod| !pod.deleting && !pod.disrupted);
    let min_uptime = Some(target.operator.timings.early_failure_after);
    let old = health::find_crash_loops(present.filter(|pod| !pod.is_new), min_uptime, target.now);
    findings.wake_if_set(old.wake);

    let max_unavailable = target.workload.rollout.max_unavailable.try_into().unwrap_or_default();
    if crash_loop.is_none_or(|crash_loop| crash_loop.impact == Impact::EnoughPodsLeft)
        && old.pods.len() <= max_unavailable
        && let Some(back) = availability_since(target, True)
        && findings.is_due_or_wake(time::after_signed(back, BACK_AFTER), target.now)
    {
        return PodHealth::Serving;
    }
    PodHealth::Failing(UNAVAILABLE.to_owned())
}

/// Since when the workload's availability has had this status, if it has it now.
fn availability_since(target: &Target<'_>, status: ConditionStatus) -> Option<Timestamp> {
    let facts = &target.workload.rollout;
    let reported = facts.availability?;
    if !facts.is_observed() || ConditionStatus::from(reported.available) != status {
        return None;
    }
    Some(reported.since.unwrap_or(Timestamp::MIN))
}
