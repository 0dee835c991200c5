//! Pauses a KEDA ScaledObject around a rollout, so that KEDA does not remove pods while Belay
//! judges them.
//!
//! Belay marks its pause with a claim in the ScaledObject's annotations, which names the operator,
//! the target, the Release, the start and the expiry. Every reconcile derives from the Releases and
//! Rollbacks whether a claim is still needed, and drops it if not.

mod before_apply;
mod claim;
mod claimable;
mod proof;
mod resume;
mod status;
mod sync;

use belay_api::{
    annotations::PauseMode,
    target::{EventReason, Note},
};
use jiff::SignedDuration;

pub use self::claim::end_unfollowed_claim;
pub(super) use self::{
    before_apply::claim_before_apply,
    claim::drop_any,
    resume::{awaits_autoscaling, report_resume_wait},
    status::{report_overdue, status},
    sync::{drop_unused, sync},
};
use super::{findings::Findings, target_view::Target};
use crate::{
    observed::{Fact, Scaler},
    support::time,
};

/// The oldest read of a ScaledObject that may confirm a pause.
const MAX_READ_AGE: SignedDuration = SignedDuration::from_secs(10);
/// Poll interval for a ScaledObject that cannot be paused or does not resume.
const POLL_INTERVAL: SignedDuration = SignedDuration::from_secs(30);

/// The pause that the workload's annotations ask for.
#[derive(Clone, Copy)]
struct PauseRequest<'a> {
    scaled_object: &'a str,
    mode: PauseMode,
    /// Whether the annotation `pause` is set. An update then never starts without the pause. If the
    /// workload only names its ScaledObject, it asks for the default mode.
    is_required: bool,
}

fn request<'t>(target: &'t Target<'_>) -> Option<PauseRequest<'t>> {
    let (scaled_object, mode) = target.requested_pause()?;
    Some(PauseRequest { scaled_object, mode, is_required: target.settings.pause.is_some() })
}

/// Whether a rollout that begins now gets a pause. Without running pods there is nothing to scale
/// in.
pub(super) fn will_pause(target: &Target<'_>) -> bool {
    let rollout = &target.workload.rollout;
    request(target).is_some() && rollout.desired_replicas > 0 && !rollout.paused
}

/// The last read, if it is new enough to confirm a pause.
fn fresh_read<'a>(target: &Target<'a>) -> Option<&'a Fact<Scaler>> {
    let oldest = time::after_signed(target.now, -MAX_READ_AGE);
    target.observed.scaler.as_ref().filter(|scaler| scaler.read_time() >= oldest)
}

/// The last read, unless the next poll is due.
fn last_poll<'a>(target: &Target<'a>) -> Option<&'a Fact<Scaler>> {
    let scaler = target.observed.scaler.as_ref();
    scaler.filter(|scaler| time::after_signed(scaler.read_time(), POLL_INTERVAL) > target.now)
}

/// Adds a note, with an event if the stored status does not have the note yet.
fn note_with_event(
    target: &Target<'_>,
    note: Note,
    event: EventReason,
    message: &str,
    findings: &mut Findings,
) {
    if target.stored_conditions.note(note).is_none() {
        findings.add_event(event, message);
    }
    findings.note(note, message);
}

/// Whether the stored status names this Release as wanted.
fn is_stored_as_wanted(target: &Target<'_>, release: &str) -> bool {
    target.stored_wanted().and_then(|wanted| wanted.release.as_deref()) == Some(release)
}

/// Why the rollout of this Release continues without a pause, if the stored status says so.
fn stored_unpaused_cause<'a>(target: &Target<'a>, release: &str) -> Option<&'a str> {
    let note = target.stored_conditions.note(Note::RolledUnpaused)?;
    is_stored_as_wanted(target, release).then_some(note.message)
}
