//! A target's timeline, with a button for each version that it can roll back to.

use belay_api::reasons::HealthyReason;
use belay_engine::{
    history::reason,
    stored::{
        decisions::{Action, Decision},
        rejected::Rejected,
    },
};
use belay_plugin_core::{
    facts::{
        history::describe_initiator,
        plan::running_version,
        state::outages::OUTAGE,
        timeline::{DEPLOYED, NOT_ROLLED_BACK, ROLLED_BACK, ROLLING_BACK, TimelineRow},
    },
    print::{Icon, Paint},
    verbs::history::timeline_of,
};

use super::{badge::Badge, inputs::PageInputs, said::Said};
use crate::{
    action::Button,
    html::{Moment, icon_of},
    links::web_link,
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

    /// The rejections that are in force, and that the timeline has no row for.
    fn rejections(&self) -> Vec<TimelineEvent> {
        let releases = self.snapshot.releases.values();
        let recorded: Vec<_> = self
            .snapshot
            .releases
            .values()
            .flat_map(|release| Decision::all_from_release(release, &self.prefix))
            .filter(|decision| decision.action == Action::Rejected)
            .filter_map(|decision| decision.version)
            .collect();

        let rejections = releases
            .flat_map(|release| Rejected::all_from_release(release, &self.prefix))
            .filter(|rejected| !recorded.iter().any(|version| version == rejected.tag));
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

    /// Leaves out the causes that the page has `said` above the timeline.
    pub(super) fn events(&self, said: &Said) -> Vec<TimelineEvent> {
        let mut seen_versions = Vec::new();
        let mut events = self.rejections();
        let changes = timeline_of(self.snapshot, &self.prefix);
        for (change, note) in changes.iter().zip(notes_without_repeats(&changes, said)) {
            // A version gets its button only at its newest event.
            let version = change.version.as_deref();
            let is_outage = change.event == OUTAGE;
            let is_newest = !is_outage && version.is_some() && !seen_versions.contains(&version);
            if !is_outage {
                seen_versions.push(version);
            }
            let is_running = version == Some(running_version(self.snapshot));

            let is_rolling_out =
                is_newest && is_running && change.event == DEPLOYED && self.awaits_verdict();

            let icon = match icon_of(change.paint()) {
                _ if is_rolling_out => Icon::Busy,
                _ if change.until.is_some() && !is_outage => Icon::Idle,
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

            let notes: Vec<_> = note.into_iter().chain(change.describe_end()).collect();
            events.push(TimelineEvent {
                action: Badge::new(icon, action),
                by: change
                    .by
                    .as_ref()
                    .map(|by| describe_initiator(by, version.unwrap_or_default(), change.began)),
                link: change.url.as_deref().and_then(web_link),
                time: Some(Moment::new(change.time, self.options)),
                button: if is_newest && !is_running { self.rollback_button(version) } else { None },
                version: change.version.clone(),
                note: (!notes.is_empty()).then(|| notes.join("; ")),
            });
        }
        events
    }
}

/// Returns each row's note. A failure's cause is given once: above the timeline, or else in the
/// failure's own row, and not again in the reason of its rollback.
fn notes_without_repeats(changes: &[TimelineRow], said: &Said) -> Vec<Option<String>> {
    let is_failure = |change: &TimelineRow| change.paint() == Paint::Bad;
    let failures = changes.iter().filter(|change| is_failure(change));
    let causes: Vec<_> = failures.filter_map(|failure| failure.note.as_deref()).collect();

    let shorten = |change: &TimelineRow| {
        let note = change.note.as_deref()?;
        if is_failure(change) {
            // The diagnosis is about an outage for as long as that lasts.
            let is_above = change.until.is_none() && (change.event == OUTAGE || said.has(note));
            return (!is_above).then(|| note.to_owned());
        }

        let without_cause =
            causes.iter().find_map(|cause| note.strip_suffix(cause)?.strip_suffix(": "));
        Some(without_cause.unwrap_or(note).to_owned())
    };
    changes.iter().map(shorten).collect()
}
