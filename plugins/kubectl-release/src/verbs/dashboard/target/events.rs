//! A target's timeline, with a button for each version that it can roll back to.

use belay_api::conditions::find;

use super::{Badge, PageInputs};
use crate::{
    facts::{
        history::actor,
        plan::running,
        timeline::{Change, timeline},
    },
    print::Icon,
    verbs::dashboard::{
        action::Button,
        html::{Moment, icon_of},
        links::{TargetId, web_link},
    },
};

pub(super) struct Event {
    pub(super) what: Badge,
    pub(super) version: Option<String>,
    pub(super) by: Option<String>,
    pub(super) note: Option<String>,
    pub(super) link: Option<String>,
    pub(super) time: Moment,
    pub(super) button: Option<Button>,
}

impl PageInputs<'_> {
    fn hold(&self) -> Option<Change> {
        let status = self.snapshot.status().filter(|status| status.hold.is_some())?;
        let since = find(&status.conditions, "Held")?.last_transition_time.0;
        let record = self.live.as_ref().and_then(|live| live.hold_record(&self.prefix));
        let TargetId { namespace, name } = self.id();
        Some(Change::of_hold(namespace, Some(name), record, since))
    }

    pub(super) fn events(&self) -> Vec<Event> {
        let releases: Vec<_> = self.snapshot.releases.values().cloned().collect();
        let rollbacks: Vec<_> = self.snapshot.rollbacks.values().cloned().collect();
        let holds = self.hold().into_iter().collect();
        let changes = timeline(&releases, &rollbacks, holds, |_, _| self.prefix.clone());

        let mut seen = Vec::new();
        let mut events = Vec::new();
        for change in changes {
            // A version gets its button only at its newest event.
            let version = change.version.as_deref();
            let is_newest = version.is_some() && !seen.contains(&change.version);
            seen.push(change.version.clone());
            let is_running = version == Some(running(self.snapshot));

            let icon = match icon_of(change.paint()) {
                Icon::Good if !(is_newest && is_running) => Icon::Idle,
                icon => icon,
            };
            let mut words = change.event.replace('-', " ");
            if words.ends_with(" back") && version.is_some() {
                words.push_str(" to");
            }

            events.push(Event {
                what: Badge::new(icon, words),
                by: change.by.as_ref().map(|by| actor(by, version.unwrap_or_default())),
                link: change.url.as_deref().and_then(web_link),
                time: Moment::new(change.time, self.options),
                button: if is_newest && !is_running { self.rollback_button(version) } else { None },
                version: change.version,
                note: change.note,
            });
        }
        events
    }
}
