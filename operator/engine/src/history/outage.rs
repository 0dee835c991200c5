//! Finds an outage in the Releases.

use belay_api::{
    NamedValue as _, Release,
    conditions::find,
    reasons::TargetReadyReason,
    target::{Note, TargetStatus},
};

use super::{is_healthy, is_unavailable, open_activation};
use crate::{legacy, notes::has_note};

/// Whether the Release runs, and has lost its pods in this run. Until a run has its verdict, the
/// condition `Available` may be left over from an earlier one.
pub fn is_running_unavailable(release: &Release) -> bool {
    is_running_healthy(release) && is_unavailable(release)
}

fn is_running_healthy(release: &Release) -> bool {
    open_activation(release).is_some() && is_healthy(release)
}

/// Whether an outage has had its alarm, although the target lacks the note `Outage`. Belay 0.7.0
/// and earlier did not write that note, and it is lost with the ReleaseTarget.
pub fn has_outage_without_note<'r>(
    status: Option<&TargetStatus>,
    releases: impl IntoIterator<Item = &'r Release>,
) -> bool {
    if status.is_some_and(|status| has_note(&status.conditions, Note::Outage)) {
        return false;
    }

    let Some(running) = releases.into_iter().find(|release| is_running_healthy(release)) else {
        return false;
    };
    is_unavailable(running) || status.is_some_and(is_outage_in_ready)
}

/// Belay 0.6 has stored some outages only in `Ready`. With another reason, its message may merely
/// quote a past outage, as that of a Rollback does.
fn is_outage_in_ready(status: &TargetStatus) -> bool {
    let ready = find(&status.conditions, "Ready");
    ready.is_some_and(|ready| ready.reason == TargetReadyReason::Failed.as_str())
        && legacy::reports_outage(status)
}
