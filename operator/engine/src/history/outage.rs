//! Finds an outage in the Releases.

use belay_api::{
    Release,
    target::{Note, TargetStatus},
};

use super::{is_healthy, is_unavailable, open_activation};
use crate::notes::has_note;

/// Says that the pods of another tool's rollout have caused an outage.
pub(crate) const DURING_FOREIGN_ROLLOUT: &str = "during a rollout that Belay did not begin";

/// Whether the Release runs, and has lost its pods in this run. Until a run has its verdict, the
/// condition `Available` may be left over from an earlier one.
pub fn is_running_unavailable(release: &Release) -> bool {
    is_running_healthy(release) && is_unavailable(release)
}

pub(crate) fn is_running_healthy(release: &Release) -> bool {
    open_activation(release).is_some() && is_healthy(release)
}

/// Whether an outage has had its alarm, although the target lacks the note `Outage`. That note is
/// lost with the ReleaseTarget.
pub fn has_outage_without_note<'r>(
    status: Option<&TargetStatus>,
    releases: impl IntoIterator<Item = &'r Release>,
) -> bool {
    if status.is_some_and(|status| has_note(&status.conditions, Note::Outage)) {
        return false;
    }

    let running = releases.into_iter().find(|release| is_running_healthy(release));
    running.is_some_and(is_unavailable)
}
