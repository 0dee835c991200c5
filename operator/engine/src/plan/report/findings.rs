//! Collects what the stages want to report.
//!
//! Only `report` can read the fields. A stage therefore cannot decide by what an earlier one
//! reported; it gets that as an argument.

use std::collections::BTreeMap;

use belay_api::{
    NamedValue as _, Release,
    gates::WaitReason,
    limits,
    target::{EventReason, Gate, Note, ProgressingReason},
};
use jiff::{SignedDuration, Timestamp};

use super::Stall;
use crate::{
    history::{first_image, name},
    plan::{Lookup, Notice, Plan},
    selection::Selection,
    stored::FOREIGN_ROLLOUT,
    text, time,
};

/// Where the status has room for one value, the last call wins unless a method says otherwise.
#[derive(Default)]
pub(crate) struct Findings {
    wake: Option<Timestamp>,
    notices: Vec<Notice>,
    pub(super) lookups: Vec<Lookup>,
    pub(super) stalls: Vec<(Stall, String)>,
    pub(super) progress: Option<(ProgressingReason, String)>,
    has_foreign_rollout: bool,
    /// What the migration does. The status shows it unless the workload itself is changing.
    pub(super) migrating: Option<String>,
    pub(super) waiting: Option<(WaitReason, Option<Timestamp>)>,
    pub(super) notes: BTreeMap<&'static str, (Note, String)>,
    pub(super) unknown: Option<String>,
    pub(super) selection: Selection,
    /// Why the candidate that selection chose does not start.
    pub(super) gate: Option<(Gate, String)>,
    /// An image and the name of its Release.
    pub(super) wanted: Option<(String, Option<String>)>,
    /// A manager and the image that it put back.
    pub(super) revert: Option<(String, String)>,
    pub(super) needs_pods: bool,
    pub(super) keeps_pause_status: bool,
}

impl Findings {
    /// A plan with the wake time, lookups and events.
    pub(crate) fn into_plan(self) -> Plan {
        Plan { wake: self.wake, lookups: self.lookups, notices: self.notices, ..Plan::default() }
    }

    /// The earliest time wins.
    pub(crate) fn wake(&mut self, time: Timestamp) {
        time::earlier(&mut self.wake, time);
    }

    /// For a status that leads to a further decision. The watch event usually comes sooner.
    pub(crate) fn wake_soon(&mut self, now: Timestamp) {
        self.wake(time::plus(now, SignedDuration::from_secs(1)));
    }

    pub(crate) fn look_up(&mut self, lookup: Lookup) {
        self.lookups.push(lookup);
    }

    pub(crate) fn has_lookups(&self) -> bool {
        !self.lookups.is_empty()
    }

    pub(crate) fn notice(&mut self, notice: Notice) {
        self.notices.push(notice);
    }

    pub(crate) fn event(&mut self, reason: EventReason, message: impl Into<String>) {
        self.notice(Notice::of(reason, message));
    }

    pub(crate) fn discard_events(&mut self) {
        self.notices.clear();
    }

    /// The order of [`Stall`] decides which one is shown.
    pub(crate) fn stall(&mut self, stall: Stall, message: impl Into<String>) {
        self.stalls.push((stall, message.into()));
    }

    pub(crate) fn progress(&mut self, reason: ProgressingReason, message: impl Into<String>) {
        self.progress = Some((reason, message.into()));
    }

    pub(crate) fn progress_unless_set(
        &mut self,
        reason: ProgressingReason,
        message: impl Into<String>,
    ) {
        self.progress.get_or_insert((reason, message.into()));
    }

    pub(crate) fn migrating(&mut self, message: String) {
        self.migrating = Some(message);
    }

    pub(crate) fn migrating_unless_set(&mut self, message: String) {
        self.migrating.get_or_insert(message);
    }

    pub(crate) fn is_migrating(&self) -> bool {
        self.migrating.is_some()
    }

    pub(crate) fn foreign_rollout(&mut self) {
        self.progress(ProgressingReason::Rolling, FOREIGN_ROLLOUT);
        self.has_foreign_rollout = true;
    }

    /// Yields to a foreign rollout, whose deadline counts from its `Progressing` condition.
    pub(crate) fn pause_progress(&mut self, reason: ProgressingReason, message: String) {
        if !self.has_foreign_rollout {
            self.progress(reason, message);
        }
    }

    /// Shows a wait without scheduling a reconcile for its end.
    pub(crate) fn waiting(&mut self, reason: WaitReason, until: Option<Timestamp>) {
        self.waiting = Some((reason, until));
    }

    pub(crate) fn waiting_unless_set(&mut self, reason: WaitReason, until: Timestamp) {
        self.waiting.get_or_insert((reason, Some(until)));
    }

    pub(crate) fn wait_until(&mut self, reason: WaitReason, until: Timestamp) {
        self.waiting(reason, Some(until));
        self.wake(until);
    }

    pub(crate) fn note(&mut self, note: Note, message: impl Into<String>) {
        self.notes.insert(note.as_str(), (note, message.into()));
    }

    /// A read failed, so `Ready` is Unknown.
    pub(crate) fn unknown(&mut self, why: &str) {
        self.unknown = Some(why.to_owned());
    }

    pub(crate) fn selection(&mut self, selection: Selection) {
        self.selection = selection;
    }

    pub(crate) fn gate(&mut self, gate: Gate, message: String) {
        self.gate = Some((gate, text::clipped(message, limits::ITEM_MESSAGE)));
    }

    pub(crate) fn want(&mut self, image: String, release: Option<String>) {
        self.wanted = Some((image, release));
    }

    pub(crate) fn want_release(&mut self, release: &Release) {
        self.wanted =
            first_image(release).map(|image| (image.to_owned(), Some(name(release).to_owned())));
    }

    pub(crate) fn revert(&mut self, manager: &str, image: &str) {
        self.revert = Some((manager.to_owned(), image.to_owned()));
    }

    pub(crate) fn watch_pods(&mut self) {
        self.needs_pods = true;
    }

    /// The claim has gone, and a lookup must show what has replaced it.
    pub(crate) fn keep_pause_status(&mut self) {
        self.keeps_pause_status = true;
    }
}
