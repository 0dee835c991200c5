//! Compares a failure with other pods, to find out whether the release is at fault.

use belay_api::{
    Release,
    conditions::{AT_FAULT, ConditionStatus},
    reasons::{AtFaultReason, BlockedReason},
    release::ReleaseStatus,
};

use crate::{
    block::{Block, MAX_TEMPORARY},
    history::{
        condition, excuse, from_release, has_failed, is_system, last_activation, open_activation,
        reason, tag,
    },
    judge::{RolloutState, has_other_template, health, own_pod_fails},
    plan::{
        Step,
        common::objects::{put, update_release, write_block},
        findings::Findings,
        target::Target,
    },
    time,
};

pub(super) const OTHER_CHANGE: &str = "only the pods of a later change to the pod template failed";

/// Whether the pods that are judged come from somebody else's change, and the release has not
/// failed without it.
pub(super) fn is_other_change(target: &Target<'_>, active: &Release) -> bool {
    let pods = target.pods().unwrap_or_default();
    let was_seen = reason(active, AT_FAULT) == Some(AtFaultReason::TemplateChanged);
    (was_seen || has_other_template(pods)) && !own_pod_fails(pods)
}

/// Stores such a change, because the pods that show it may be gone by the verdict.
pub(super) fn store_other_change(
    target: &Target<'_>,
    active: &Release,
    state: &RolloutState,
    status: &mut ReleaseStatus,
) {
    if *state == RolloutState::Healthy || !is_other_change(target, active) {
        return status.conditions.retain(|condition| condition.type_ != AT_FAULT);
    }
    let (at_fault, message) = match state {
        RolloutState::Failed(_) => (ConditionStatus::False, OTHER_CHANGE),
        _ => (ConditionStatus::Unknown, ""),
    };
    put(&mut status.conditions, AtFaultReason::TemplateChanged, at_fault, message, target.now);
}

/// If the version that Belay went back to fails too, excuses the Release that it left, and then
/// makes that Release's block temporary.
pub(super) fn take_back(target: &Target<'_>, findings: &mut Findings) -> Option<Step> {
    let active = target.active?;
    let rollback = target.history.rollback_to(active).filter(|rollback| is_system(rollback))?;
    let left = target.history.release(from_release(rollback)?)?;
    let block = target.block_of(left, last_activation(left)?.ordinal)?;
    if excuse(left).is_none() {
        let message =
            format!("{} failed too: {}", tag(active), failure(target, active, left, findings)?);
        return update_release(left, |status| {
            let reason = AtFaultReason::PreviousFailedToo;
            put(&mut status.conditions, reason, ConditionStatus::False, &message, target.now);
        });
    }
    // A person who goes back at the same time means it to stay.
    let is_a_persons =
        matches!(block.reason, BlockedReason::RolledBackByHelm | BlockedReason::RolledBackByPerson)
            || !target.history.pending().all(is_system);
    if is_a_persons || block.until.is_some() || block.count > MAX_TEMPORARY {
        return None;
    }
    let until = Some(time::after(target.now, target.settings.windows.temporary_block));
    Some(write_block(
        left,
        &Block { reason: BlockedReason::BlockedTemporarily, until, ..block.clone() },
    ))
}

/// How the way back fails. This does not wait for its verdict, because an outage may end before
/// that.
fn failure(
    target: &Target<'_>,
    active: &Release,
    left: &Release,
    findings: &mut Findings,
) -> Option<String> {
    if has_failed(active) {
        return Some(condition(active, "Healthy")?.message.clone());
    }
    // Its own bake is short, so it is watched for as long as the other version's would have been.
    let run = open_activation(active)?;
    let judged = condition(active, "Healthy")?.last_transition_time.0;
    if run.verdict.is_some() && target.now > time::after(judged, target.config.bake) {
        return None;
    }
    let pods = target.pods()?;
    let crash_loops = health::crash_loops(pods, None, target.now);
    findings.wake_at(crash_loops.wake);
    if let Some(message) = crash_loops.pods.into_iter().next() {
        return Some(message);
    }
    // A pod is more than slow if it takes longer than the other version's whole rollout did.
    let (started, message) = health::longest_unready(pods)?;
    let progress = left.status.as_ref()?.progress.as_ref();
    let usual = match progress.and_then(|progress| progress.succeeded_time.as_ref()) {
        Some(succeeded) => time::between(last_activation(left)?.start_time.0, succeeded.0),
        None => time::signed(target.config.deadline),
    };
    let overdue = time::after(time::plus(started, usual), target.settings.windows.fast_failure);
    findings.has_come(overdue, target.now).then_some(message)
}
