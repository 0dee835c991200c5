//! Lets a Rollback outlast an API server that does not accept its write.
//!
//! A webhook may be down for minutes, and nobody is awake to roll back again. So an automatic
//! Rollback keeps trying until its timeout. That takes long enough for people to step in, and the
//! Rollback must neither stand in their way nor undo their fix afterwards.

use belay_api::{Release, Rollback, reasons::InProgressReason, target::WaitReason};

use super::status::RollbackEnd;
use crate::{
    history::{
        attempts, awaits_next_attempt, end_time, from_release_name, is_refused, is_same, is_system,
        is_written_by_other, keeps_trying, last_activation, refusal, rollback_name, tag,
        to_release_name,
    },
    plan::{
        Step,
        findings::{Findings, Stall},
        target_view::Target,
    },
    stored::run_causes::Began,
};

/// Ends an automatic or a refused Rollback in favour of a person's.
pub(super) fn replace(target: &Target<'_>, findings: &mut Findings) -> Option<Step> {
    let history = &target.history;
    let replaced = history
        .pending_rollbacks()
        .find(|rollback| is_system(rollback) || awaits_next_attempt(rollback))?;
    let successor = history.pending_rollbacks().find(|rollback| {
        !is_system(rollback) && rollback_name(rollback) != rollback_name(replaced)
    })?;

    // A person who tries too early must not put an end to the attempts. This is stored first, so
    // that a crash cannot do that either.
    if let Some(words) = refusal(replaced)
        && !is_refused(successor)
    {
        return Some(history.report_refusal(successor, InProgressReason::Queued, words));
    }
    let end = RollbackEnd::superseded(format!("pre-empted by {}", rollback_name(successor)));
    Some(history.end_rollback(replaced, &end, findings))
}

/// Ends a Rollback that keeps trying, if the image has changed before it could write its own.
pub(super) fn end_if_image_changed(
    target: &Target<'_>,
    rollback: &Rollback,
) -> Option<RollbackEnd> {
    if !keeps_trying(rollback) || !has_image_changed(target, rollback) {
        return None;
    }

    Some(RollbackEnd::superseded(match target.active {
        Some(update) if target.owns_images() => format!("{} has replaced it", tag(update)),
        _ => format!("{} changed the image meanwhile", target.owner_name()),
    }))
}

fn has_image_changed(target: &Target<'_>, rollback: &Rollback) -> bool {
    let history = &target.history;
    let Some(left) = left_release(target, rollback) else { return false };
    let started = rollback.status.as_ref().and_then(|status| status.start_time.as_ref());
    let last_change = target.last_active().and_then(last_activation).and_then(end_time);
    if history.is_active(left) || last_change < started.map(|started| started.0) {
        return false;
    }

    let Some(active) = target.active else { return true };
    let destination = to_release_name(rollback).and_then(|name| history.release(name));
    if destination.is_some_and(|destination| is_same(destination, active)) {
        return is_refused(rollback) && is_written_by_other(active);
    }
    // The Rollback may have written this image itself, and then have got another destination.
    last_activation(active).is_none_or(|run| history.began(active, run) != Began::Rollback)
}

/// The Release that a Rollback is to leave. Before the start, only an automatic one's name tells.
fn left_release<'a>(target: &Target<'a>, rollback: &Rollback) -> Option<&'a Release> {
    if let Some(from) = from_release_name(rollback) {
        return target.history.release(from);
    }
    target.releases().find(|release| {
        target.history.system_rollback(release).map(rollback_name) == Some(rollback_name(rollback))
    })
}

/// Stalls the target if the Rollback to `to` is refused.
pub(super) fn report(rollback: &Rollback, to: &Release, findings: &mut Findings) {
    let Some(words) = refusal(rollback) else { return };
    let message =
        format!("the way back to {} is refused, and Belay keeps trying: {words}", tag(to));
    findings.stall(Stall::RollbackRefused, message);
}

/// Counts the next attempt once it is due. Until then the later rules run, so that a newer version
/// can replace the Rollback.
pub(super) fn await_next_attempt(
    target: &Target<'_>,
    rollback: &Rollback,
    findings: &mut Findings,
) -> Option<Step> {
    let next = rollback.status.as_ref().and_then(|status| status.next_attempt_time.as_ref());
    if let Some(next) = next
        && target.now < next.0
    {
        findings.wait_until(WaitReason::RollbackBackoff, next.0);
        return None;
    }

    let number = attempts(rollback).unwrap_or_default().saturating_add(1);
    Some(target.history.count_attempt(rollback, number))
}
