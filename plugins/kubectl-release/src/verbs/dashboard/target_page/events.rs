//! A target's timeline, with a button for each version that it can roll back to.

use belay_api::reasons::HealthyReason;
use belay_engine::{history::reason, stored::rejected::Rejected};

use super::{Badge, PageInputs};
use crate::{
    facts::{
        history::describe_initiator,
        plan::running_version,
        timeline::{DEPLOYED, NOT_ROLLED_BACK, ROLLED_BACK, ROLLING_BACK},
    },
    print::Icon,
    verbs::{
        dashboard::{
            action::Button,
            html::{Moment, icon_of},
            links::web_link,
        },
        history::timeline_of,
    },
};

pub(super) struct TimelineEvent {
    pub(super) action: Badge,
    pub(super) version: Option<String>,
    /// Who or what caused the event.
    pub(super) by: Option<String>,
    pub(super) note: Option<String>,
    pub(super) link: Option<String>,
    /// A rejection records no time.
    pub(super) time: Option<Moment>,
    pub(super) button: Option<Button>,
}

impl PageInputs<'_> {
    /// Whether the active Release is still rolling out or baking.
    fn awaits_verdict(&self) -> bool {
        let health = self.snapshot.active_release().and_then(|active| reason(active, "Healthy"));
        matches!(health, Some(HealthyReason::Rolling | HealthyReason::Baking))
    }

    /// The rejections that are in force.
    fn rejections(&self) -> Vec<TimelineEvent> {
        let releases = self.snapshot.releases.values();
        let rejections =
            releases.flat_map(|release| Rejected::all_from_release(release, &self.prefix));
        let event = |rejected: Rejected<'_>| TimelineEvent {
            action: Badge::new(Icon::Warn, "rejected"),
            version: Some(rejected.tag.to_owned()),
            by: Some(rejected.by.to_owned()),
            note: None,
            link: None,
            time: None,
            button: None,
        };
        rejections.map(event).collect()
    }

    pub(super) fn events(&self) -> Vec<TimelineEvent> {
        let mut seen_versions = Vec::new();
        let mut events = self.rejections();
        for change in timeline_of(self.snapshot, &self.prefix) {
            // A version gets its button only at its newest event.
            let version = change.version.as_deref();
            let is_newest = version.is_some() && !seen_versions.contains(&change.version);
            seen_versions.push(change.version.clone());
            let is_running = version == Some(running_version(self.snapshot));

            let is_rolling_out =
                is_newest && is_running && change.event == DEPLOYED && self.awaits_verdict();

            let icon = match icon_of(change.paint()) {
                _ if is_rolling_out => Icon::Busy,
                _ if change.until.is_some() => Icon::Idle,
                // Only the event that brought the running version looks good. Others are history.
                Icon::Good if !(is_newest && is_running) => Icon::Idle,
                icon => icon,
            };
            // Turn the event's name into words. The page prints the version after them, so
            // `rolled-back` and `rolling-back` need a "to", as in "rolled back to 1.0.0".
            let mut action = if is_rolling_out {
                "rolling out".to_owned()
            } else {
                change.event.replace('-', " ")
            };
            let is_rollback = [ROLLED_BACK, ROLLING_BACK, NOT_ROLLED_BACK].contains(&change.event);
            if is_rollback && version.is_some() {
                action.push_str(" to");
            }

            let notes: Vec<_> = change.note.iter().cloned().chain(change.describe_end()).collect();
            events.push(TimelineEvent {
                action: Badge::new(icon, action),
                by: change
                    .by
                    .as_ref()
                    .map(|by| describe_initiator(by, version.unwrap_or_default())),
                link: change.url.as_deref().and_then(web_link),
                time: Some(Moment::new(change.time, self.options)),
                button: if is_newest && !is_running { self.rollback_button(version) } else { None },
                version: change.version,
                note: (!notes.is_empty()).then(|| notes.join("; ")),
            });
        }
        events
    }
}
