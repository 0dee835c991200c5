//! Announces that too few pods of a healthy version are available, and that enough are again.
//!
//! The target's status shows every outage, but the Release's `Available` leaves out those during
//! another tool's rollout. A policy may act on the Release before the status is written, so the
//! write that comes first announces the outage.

use belay_api::{
    NamedValue as _, Release,
    conditions::{AVAILABLE, find},
    reasons::AvailableReason::{MinimumReplicasAvailable, MinimumReplicasUnavailable},
    target::TargetStatus,
};

use super::NotifiedTarget;
use crate::{
    advice::condition_with_suspect,
    history::{condition, is_healthy, is_unavailable, tag},
    notification::{Event, EventKind},
    stored::reports_outage,
};

impl NotifiedTarget<'_> {
    pub(super) fn outage_event_for_target(
        &self,
        before: Option<&TargetStatus>,
        after: &TargetStatus,
    ) -> Option<Event> {
        let active = self.active_release().filter(|active| is_healthy(active))?;
        if is_unavailable(active) {
            return None;
        }

        let (kind, reason) = match (before.is_some_and(reports_outage), reports_outage(after)) {
            (false, true) => (EventKind::Unavailable, MinimumReplicasUnavailable),
            (true, false) if !self.is_down() => (EventKind::Available, MinimumReplicasAvailable),
            _ => return None,
        };
        let ready = find(&after.conditions, "Ready")?;
        let event = self.event(kind, self.previous_version(active), Some(tag(active)), ready);
        Some(Event { reason: reason.as_str().to_owned(), ..event })
    }

    pub(super) fn outage_event_for_release(
        &self,
        before: &Release,
        after: &Release,
    ) -> Option<Event> {
        let was_known = is_unavailable(before) || self.status.is_some_and(reports_outage);
        if was_known || !is_unavailable(after) {
            return None;
        }

        let available = condition(after, AVAILABLE)?;
        let cause = self.status.and_then(condition_with_suspect).unwrap_or(available);
        let previous = self.previous_version(after);
        let event = self.event(EventKind::Unavailable, previous, Some(tag(after)), cause);
        Some(Event { reason: available.reason.clone(), ..event })
    }
}
