//! Confirms that autoscaling has resumed after a successful rollout.
//!
//! The bake waits for that, so that it tests the release with autoscaling at work. If KEDA does not
//! resume in time, the bake goes on and the status gets a note.
//!
//! A *claim* is the set of annotations with which Belay marks its pause on the ScaledObject. Belay
//! ends the pause by dropping the claim.

use belay_api::target::{EventReason, Note, ProgressingReason, WaitReason};
use jiff::Timestamp;

use super::{
    POLL_INTERVAL,
    claim::{self, PauseWrite},
    claimable::scales,
    last_poll, note_with_event, request,
};
use crate::{
    history::{open_activation, succeeded_time},
    judge::RolloutState,
    observed::Scaler,
    plan::{
        Lookup, Rollout,
        findings::{Findings, Progress},
        target_view::Target,
    },
    support::time,
};

/// When the bake stops waiting for KEDA, after a rollout that `succeeded` at this time.
fn deadline(target: &Target<'_>, succeeded: Timestamp) -> Timestamp {
    time::after(succeeded, target.operator.timings.pause_proof_timeout)
}

/// Whether the bake of a rollout that `succeeded` at this time still waits for KEDA.
pub(crate) fn awaits_autoscaling(target: &Target<'_>, succeeded: Timestamp) -> bool {
    target.now < deadline(target, succeeded)
        && was_paused(target)
        && !has_resumed(target, succeeded)
}

pub(crate) fn report_resume_wait(
    target: &Target<'_>,
    succeeded: Timestamp,
    findings: &mut Findings,
) {
    findings.show_progress(Progress::Resuming, "");
    findings.wait_until(WaitReason::ResumeProof, deadline(target, succeeded));
    // No read can confirm the resume before the claim has been dropped.
    if claim::find_ours(target).is_none() {
        findings.look_up(Lookup::Scaler);
    }
}

/// Whether this rollout had a pause: the claim still exists, or the stored status mentions it. A
/// workload without replicas gets no pause, because it has nothing to scale in.
fn was_paused(target: &Target<'_>) -> bool {
    request(target).is_some()
        && target.workload.rollout.desired_replicas != 0
        && (claim::find_ours(target).is_some()
            || target.stored_status.is_some_and(|stored| stored.pause.is_some())
            || target.stored_conditions.progress_reason() == Some(ProgressingReason::Resuming)
            || target.stored_conditions.note(Note::ResumeUnproven).is_some())
}

/// Whether a read after `since` shows that KEDA has resumed, or that there is no autoscaling that
/// could resume.
fn has_resumed(target: &Target<'_>, since: Timestamp) -> bool {
    let Some(read) = &target.observed.scaler else { return false };
    if read.read_time() < since || claim::find_ours(target).is_some() {
        return false;
    }

    match read.value() {
        None => false,
        Some(Scaler::NoKeda | Scaler::Missing) => true,
        Some(Scaler::Found(facts)) => {
            facts.deleting
                || !scales(facts, target)
                || facts.foreign_pause().is_some()
                || facts.is_resumed()
        }
    }
}

/// If the wait for KEDA to resume has timed out, keeps a note in the status until KEDA does resume.
pub(super) fn report_unconfirmed(target: &Target<'_>, rollout: &Rollout, findings: &mut Findings) {
    let Some(since) = overdue_since(target, rollout) else { return };
    let Some(request) = request(target) else { return };
    if !was_paused(target) || has_resumed(target, since) {
        return;
    }

    let name = request.scaled_object;
    let state = match claim::backoff(target.observed, name, PauseWrite::Drop, target.now) {
        Some(backoff) => format!("cannot be dropped: {}", backoff.message),
        None => "was dropped, and KEDA has not been seen to resume".to_owned(),
    };
    let message = format!("the pause of the ScaledObject {name} {state}");
    note_with_event(target, Note::ResumeUnproven, EventReason::ResumeUnproven, &message, findings);

    match last_poll(target) {
        Some(last) => findings.wake(time::after_signed(last.read_time(), POLL_INTERVAL)),
        None => findings.look_up(Lookup::Scaler),
    }
}

/// If the wait for KEDA has timed out, the time after which a read can confirm the resume. `None`
/// while the bake still waits.
fn overdue_since(target: &Target<'_>, rollout: &Rollout) -> Option<Timestamp> {
    let active = target.active?;
    match rollout.state.as_ref()? {
        RolloutState::Baking { .. } => {
            let succeeded = succeeded_time(active)?;
            (target.now >= deadline(target, succeeded)).then_some(succeeded)
        }
        RolloutState::Healthy => {
            // After the bake, only the stored note shows that the resume was never confirmed.
            let is_unconfirmed = target.stored_conditions.note(Note::ResumeUnproven).is_some();
            if is_unconfirmed { Some(open_activation(active)?.start_time.0) } else { None }
        }
        _ => None,
    }
}
