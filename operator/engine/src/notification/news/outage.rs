//! Announces that too few pods of a healthy version are available, and that enough are again.

use belay_api::{Release, conditions::AVAILABLE};

use super::NotifiedTarget;
use crate::{
    history::{condition, is_unavailable, tag},
    notification::{Event, EventKind},
    stored::reports_outage,
};

impl NotifiedTarget<'_> {
    pub(super) fn outage_event(&self, before: &Release, after: &Release) -> Option<Event> {
        let available = condition(after, AVAILABLE)?;
        // Belay 0.6 has stored some outages only in the target's status, and announced them.
        let was_announced = self.status.is_some_and(reports_outage);
        let kind = match (is_unavailable(before), is_unavailable(after)) {
            (false, true) if !was_announced => EventKind::Unavailable,
            (true, false) => EventKind::Available,
            _ => return None,
        };
        Some(self.event(kind, self.previous_version(after), Some(tag(after)), available))
    }
}
