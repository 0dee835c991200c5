//! Keeps a healthy Release's condition `Available`, and tells the later stages how its pods do.
//!
//! Belay does not roll back when availability is lost, because the cause may be an outage. A policy
//! can.

use belay_api::{
    NamedValue as _, Release,
    conditions::ConditionStatus::{False, True},
    reasons::AvailableReason,
    release::ReleaseStatus,
    target::Note,
};
use jiff::Timestamp;

use super::{
    classify::{
        Assessment,
        TargetAvailability::{self, Down, Lost, Recovered, Serving, Starting},
    },
    healthy_template::{is_undone, with_change},
    outage_note,
};
use crate::{
    history::{DURING_FOREIGN_ROLLOUT, has_lost_availability, is_running_unavailable},
    judge::{RolloutState, pods},
    plan::{
        PodHealth, Rollout, Step,
        common::objects::{put_condition, update_release},
        target_view::Target,
    },
};

/// Adds how the pods are doing to `rollout`, and returns the write that reports their loss or a
/// change of its cause.
pub(in crate::plan) fn record(
    target: &Target<'_>,
    rollout: Rollout,
    assessment: &Assessment,
) -> (Rollout, Option<Step>) {
    let (Some(active), Some(RolloutState::Healthy)) = (target.active, &rollout.state) else {
        return (rollout, None);
    };

    let step = match &assessment.availability {
        _ if !outage_note::is_noted(target) => None,
        Lost(cause) => {
            let is_foreign = target.workload.rollout.is_unfinished();
            write_loss(target, active, cause, is_foreign)
        }
        Down(cause) if is_running_unavailable(active) => {
            let is_foreign = !active.status.as_ref().is_some_and(has_lost_availability);
            write_loss(target, active, cause, is_foreign)
        }
        Down(_) | Serving | Starting | Recovered => None,
    };
    (Rollout { pod_health: pod_health(target, active, assessment), ..rollout }, step)
}

/// Makes the Release available again at the end of an outage.
pub(in crate::plan) fn record_recovery(
    releases: &[&Release],
    availability: &TargetAvailability,
    now: Timestamp,
) -> Option<Step> {
    if *availability != Recovered {
        return None;
    }

    let release = releases.iter().find(|release| is_running_unavailable(release))?;
    update_release(release, |status| {
        let reason = AvailableReason::MinimumReplicasAvailable;
        put_condition(&mut status.conditions, reason, True, "", now);
        remove_foreign_note(status);
    })
}

/// `is_foreign` says that the loss began during a rollout that Belay did not begin.
fn write_loss(
    target: &Target<'_>,
    active: &Release,
    cause: &str,
    is_foreign: bool,
) -> Option<Step> {
    let message = if is_foreign {
        with_change(target, &format!("{DURING_FOREIGN_ROLLOUT}, {cause}"))
    } else {
        with_change(target, cause)
    };

    update_release(active, |status| {
        let reason = AvailableReason::MinimumReplicasUnavailable;
        put_condition(&mut status.conditions, reason, False, &message, target.now);
        if is_foreign {
            put_condition(&mut status.conditions, Note::LostInForeignRollout, True, "", target.now);
        } else {
            remove_foreign_note(status);
        }
    })
}

fn remove_foreign_note(status: &mut ReleaseStatus) {
    status.conditions.retain(|condition| condition.type_ != Note::LostInForeignRollout.as_str());
}

fn pod_health(target: &Target<'_>, active: &Release, assessment: &Assessment) -> PodHealth {
    // The later stages hear of any crash loop, even of one that leaves the Release available.
    if let Some(crash_loop) = &assessment.crash_loop {
        return PodHealth::Failing(crash_loop.clone());
    }

    match &assessment.availability {
        Serving | Recovered => PodHealth::Serving,
        Starting => PodHealth::Starting,
        // This run has not lost its pods. They have yet to end an earlier outage, or to be created.
        Down(_) if !is_running_unavailable(active) => PodHealth::Starting,
        // After an undo, the pods that come up are not the ones that have failed.
        Down(_) | Lost(_) if are_pods_coming_up(target) && is_undone(target) => PodHealth::Starting,
        Down(cause) | Lost(cause) => PodHealth::Failing(cause.clone()),
    }
}

fn are_pods_coming_up(target: &Target<'_>) -> bool {
    let facts = &target.workload.rollout;
    let is_available =
        facts.is_observed() && facts.availability.is_some_and(|reported| reported.available);
    let awaits_new_pods = target.observed.limitations.pods_pending
        || (facts.replica_failure.is_none()
            && target.pods().is_some_and(|pods| pods::new_pods(pods).next().is_none()));
    let is_under_way = facts.is_unfinished() || is_available || awaits_new_pods;
    is_under_way && target.failing_pod().is_none()
}
