//! Shows pauses in the ReleaseTarget's status.
//!
//! When Belay pauses a ScaledObject, it records in annotations on that object who has paused it and
//! until when. That record is called a claim.

use belay_api::target::{EventReason, Note, PauseStatus};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::{
    claim::{self, PauseWrite},
    note_with_event,
};
use crate::plan::{findings::Findings, target_view::Target};

/// The status's field `pause`. It shows this target's claim, preferably the one on the requested
/// ScaledObject. If there is none, `keep_stored` keeps the stored field. That is asked for when
/// the claim has disappeared, and a lookup has yet to show why.
pub(crate) fn status(target: &Target<'_>, keep_stored: bool) -> Option<PauseStatus> {
    let mut ours = target.observed.claims.iter().filter(|facts| claim::is_ours(target, facts));
    let requested = target.settings.scaled_object.as_ref();
    let on_requested = ours.clone().find(|facts| Some(&facts.scaled_object) == requested);
    let Some(facts) = on_requested.or_else(|| ours.next()) else {
        return if keep_stored { target.stored_status?.pause.clone() } else { None };
    };

    Some(PauseStatus {
        scaled_object: facts.scaled_object.clone(),
        mode: facts.mode?.into(),
        release: facts.claim.as_ref()?.release.clone(),
        expires: Time(facts.expires?),
    })
}

/// Reports an expired claim in the target's status, because KEDA's conditions look the same as
/// during any other pause. It waits until dropping or renewing the claim has failed, so that the
/// one event that is sent names the cause, even if the claim expired while the operator was down.
pub(crate) fn report_overdue(target: &Target<'_>, findings: &mut Findings) {
    for facts in &target.observed.claims {
        let Some(expires) = facts.expires else { continue };
        let name = &facts.scaled_object;
        let Some(cause) = why_overdue(target, name) else { continue };

        if findings.is_due_or_wake(expires, target.now) {
            let message =
                format!("the pause of the ScaledObject {name} ended at {expires}, and {cause}");
            let event = EventReason::PauseOverdue;
            note_with_event(target, Note::PauseOverdue, event, &message, findings);
            return;
        }
    }

    // The note stays while Belay tries again.
    let mut expiries = target.observed.claims.iter().filter_map(|facts| facts.expires);
    if let Some(stored) = target.stored_conditions.note(Note::PauseOverdue)
        && expiries.any(|expires| expires <= target.now)
    {
        findings.note(Note::PauseOverdue, stored.message);
    }
}

/// Why Belay can neither drop nor renew its claim on a ScaledObject, if a write has failed.
fn why_overdue(target: &Target<'_>, scaled_object: &str) -> Option<String> {
    let Target { observed, now, .. } = *target;
    if let Some(backoff) = claim::backoff(observed, scaled_object, PauseWrite::Drop, now) {
        return Some(format!("it cannot be dropped: {}", backoff.message));
    }

    let backoff = claim::backoff(observed, scaled_object, PauseWrite::Claim, now)?;
    Some(format!("it cannot be renewed: {}", backoff.message))
}
