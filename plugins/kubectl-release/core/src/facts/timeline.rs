//! Merges what has happened to many targets into one list: who did what, when and why.

use std::collections::BTreeMap;

use belay_api::{
    AnnotationPrefix, Release, Rollback,
    conditions::{find, is_false},
    release::{Activation, Verdict},
};
use belay_engine::{
    history::{self, activations, revision},
    stored::{
        approved::Approved,
        chosen::Chosen,
        decisions::{Action, Decision},
        held_by::HoldRecord,
        hold_log::LoggedHold,
        run_causes::Began,
    },
};
use jiff::Timestamp;
use kube::ResourceExt as _;
use serde::Serialize;

use super::{
    age,
    history::{HistoryEntry, find_activating_rollback, given_reason},
    state::outages,
};
use crate::print::Paint;

/// One row. Scripts read these fields.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct TimelineRow {
    pub time: Timestamp,
    /// When a hold or a freeze ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub until: Option<Timestamp>,
    pub namespace: String,
    /// The target's name, or `None` for a freeze.
    pub target: Option<String>,
    /// What happened: one of the constants below.
    pub event: &'static str,
    pub version: Option<String>,
    pub by: Option<String>,
    /// Why the run began, if the row is about one.
    #[serde(skip)]
    pub began: Option<Began>,
    pub note: Option<String>,
    /// The release notes.
    pub url: Option<String>,
    /// The object that records it, as kubectl names it.
    pub object: String,
}

const HELD: &str = "held";
const FROZEN: &str = "frozen";
const REJECTED: &str = "rejected";
const ALLOWED: &str = "allowed";
const RESUMED: &str = "resumed";
pub const DEPLOYED: &str = "deployed";
const FAILED: &str = "failed";
pub const ROLLED_BACK: &str = "rolled-back";
pub const ROLLING_BACK: &str = "rolling-back";
pub const NOT_ROLLED_BACK: &str = "not-rolled-back";

impl TimelineRow {
    /// The row for a target's hold, or for a freeze if `target` is `None`. The time comes from the
    /// record, or from `since` if there is no record.
    pub fn from_hold(
        namespace: String,
        target: Option<String>,
        record: Option<HoldRecord>,
        since: Timestamp,
    ) -> Self {
        let (event, object) = match &target {
            Some(target) => (HELD, format!("releasetarget.belay.dev/{target}")),
            None => (FROZEN, format!("namespace/{namespace}")),
        };
        let time = record.as_ref().map_or(since, |record| record.time);
        let (by, note) = match record {
            Some(record) => (Some(record.by), record.reason),
            None => (None, None),
        };
        Self { time, namespace, target, event, by, note, object, ..Self::default() }
    }

    /// The row for a freeze, which holds a whole namespace.
    pub fn from_freeze(namespace: String, record: Option<HoldRecord>, since: Timestamp) -> Self {
        Self::from_hold(namespace, None, record, since)
    }

    /// The row for a hold that a Release has logged. It is `None` if the hold still lasts.
    fn from_ended_hold(release: &Release, hold: LoggedHold) -> Option<Self> {
        let until = Some(hold.end?);
        let namespace = release.namespace().unwrap_or_default();

        // The log has its own copy of who set the hold and why.
        let record = None;
        let row = if hold.is_freeze {
            Self::from_freeze(namespace, record, hold.start)
        } else {
            let target = release.spec.config.target_name.clone();
            let version = Some(history::tag(release).to_owned());
            Self { version, ..Self::from_hold(namespace, Some(target), record, hold.start) }
        };
        Some(Self { until, by: hold.by, note: hold.reason, ..row })
    }

    /// The row for what a person has decided while this Release was active.
    fn from_decision(release: &Release, decision: Decision) -> Self {
        Self {
            time: decision.time,
            namespace: release.namespace().unwrap_or_default(),
            target: Some(release.spec.config.target_name.clone()),
            event: match decision.action {
                Action::Rejected => REJECTED,
                Action::Allowed => ALLOWED,
                Action::Resumed => RESUMED,
            },
            version: decision.version,
            by: Some(decision.by),
            note: decision.rejected_by.map(|by| format!("{by} had rejected it")),
            object: format!("release.belay.dev/{}", release.name_any()),
            ..Self::default()
        }
    }

    pub fn is_hold(&self) -> bool {
        matches!(self.event, HELD | FROZEN)
    }

    /// Says for how long a hold lasted, if it has ended.
    pub fn describe_end(&self) -> Option<String> {
        Some(format!("ended after {}", age::format_between(self.time, self.until?)))
    }

    fn sort_key(&self) -> (Timestamp, bool, &str, Option<&str>) {
        (self.time, self.is_hold(), &self.namespace, self.target.as_deref())
    }

    fn is_freeze(&self) -> bool {
        self.target.is_none()
    }

    /// Whether two freezes of one namespace are the same. Every target of the namespace records a
    /// freeze, each at a slightly different time.
    fn is_same_freeze(&self, other: &Self) -> bool {
        self.by == other.by
            && self.note == other.note
            && (self.starts_during(other) || other.starts_during(self))
    }

    fn starts_during(&self, period: &Self) -> bool {
        self.time >= period.time && period.until.is_none_or(|until| self.time <= until)
    }

    pub fn paint(&self) -> Paint {
        match self.event {
            DEPLOYED => Paint::Plain,
            FAILED | NOT_ROLLED_BACK | outages::OUTAGE => Paint::Bad,
            _ => Paint::Warn,
        }
    }
}

/// Collects the rows of holds and freezes, with one row for each freeze.
#[derive(Default)]
struct HoldRows {
    rows: Vec<TimelineRow>,
    /// A copy of the freezes among `rows`, so that a new freeze is compared with only a few.
    freezes_by_namespace: BTreeMap<String, Vec<TimelineRow>>,
}

impl HoldRows {
    fn add(&mut self, row: TimelineRow) {
        if row.is_freeze() {
            self.freezes_by_namespace.entry(row.namespace.clone()).or_default().push(row.clone());
        }
        self.rows.push(row);
    }

    /// Adds the ended holds that a Release has logged, except for freezes that have a row already.
    fn add_ended(&mut self, release: &Release, prefix: &AnnotationPrefix) {
        let logged = LoggedHold::all_from_release(release, prefix).into_iter();
        for ended in logged.filter_map(|hold| TimelineRow::from_ended_hold(release, hold)) {
            if !self.is_known_freeze(&ended) {
                self.add(ended);
            }
        }
    }

    fn is_known_freeze(&self, row: &TimelineRow) -> bool {
        let mut known = self.freezes_by_namespace.get(&row.namespace).into_iter().flatten();
        row.is_freeze() && known.any(|freeze| freeze.is_same_freeze(row))
    }
}

/// Collects the changes of many targets. It takes the Releases one at a time and keeps only their
/// rows, because a cluster may have tens of thousands.
pub struct Timeline<'a> {
    /// The Rollbacks of each target, by its namespace and name.
    targets: BTreeMap<(String, String), TargetRollbacks<'a>>,
    decisions: Vec<TimelineRow>,
    rows: Vec<TimelineRow>,
    holds: HoldRows,
}

#[derive(Default)]
struct TargetRollbacks<'a> {
    rollbacks: Vec<&'a Rollback>,
    /// The version of each Release that they name.
    versions: BTreeMap<String, String>,
}

impl<'a> Timeline<'a> {
    pub fn new(
        rollbacks: impl IntoIterator<Item = &'a Rollback>,
        current_holds: Vec<TimelineRow>,
    ) -> Self {
        let mut targets = BTreeMap::<_, TargetRollbacks<'_>>::new();
        for rollback in rollbacks {
            let namespace = rollback.namespace().unwrap_or_default();
            let key = (namespace, rollback.spec.to_release_ref.target.clone());
            targets.entry(key).or_default().rollbacks.push(rollback);
        }

        let mut holds = HoldRows::default();
        for hold in current_holds {
            holds.add(hold);
        }
        Self { targets, decisions: Vec::new(), rows: Vec::new(), holds }
    }

    pub fn add_release(&mut self, release: &Release, prefix: &AnnotationPrefix) {
        let key =
            (release.namespace().unwrap_or_default(), release.spec.config.target_name.clone());
        let mut no_rollbacks = TargetRollbacks::default();
        let target = self.targets.get_mut(&key).unwrap_or(&mut no_rollbacks);

        let name = history::name(release);
        let is_named = target.rollbacks.iter().any(|rollback| {
            [history::from_release_name(rollback), history::to_release_name(rollback)]
                .contains(&Some(name))
        });
        if is_named {
            target.versions.insert(name.to_owned(), history::tag(release).to_owned());
        }

        let decisions = Decision::all_from_release(release, prefix).into_iter();
        self.decisions
            .extend(decisions.map(|decision| TimelineRow::from_decision(release, decision)));

        for activation in activations(release) {
            self.rows.extend(activation_rows(release, activation, &target.rollbacks, prefix));
        }
        self.holds.add_ended(release, prefix);
        self.rows.extend(outages::ended_rows(release, prefix));
    }

    /// Returns the rows, newest first.
    pub fn into_rows(self) -> Vec<TimelineRow> {
        // Within one second, a decision comes before the update that it lets start.
        let mut rows = self.decisions;
        rows.extend(self.rows);
        for TargetRollbacks { rollbacks, versions } in self.targets.values() {
            rows.extend(rollbacks.iter().filter_map(|rollback| rollback_row(rollback, versions)));
        }
        rows.extend(self.holds.rows);

        // Times have whole seconds. The stable sort keeps failure, rollback and hold in that order.
        rows.sort_by(|left, right| left.sort_key().cmp(&right.sort_key()));
        rows.reverse();
        rows
    }
}

/// Returns a row for the start of an activation, and another if it failed. The first is left out
/// if a Rollback began the activation, because the Rollback has its own row.
fn activation_rows(
    release: &Release,
    activation: &Activation,
    rollbacks: &[&Rollback],
    prefix: &AnnotationPrefix,
) -> Vec<TimelineRow> {
    let approval = Approved::from_release(release, prefix);
    // An approval is for one activation, which it names by its number.
    let approval = approval.filter(|approval| approval.ordinal == activation.ordinal);
    let chosen =
        Chosen::from_release(release, prefix).filter(|chosen| chosen.ordinal == activation.ordinal);
    let start = TimelineRow {
        time: activation.start_time.0,
        until: None,
        namespace: release.namespace().unwrap_or_default(),
        target: Some(release.spec.config.target_name.clone()),
        event: DEPLOYED,
        version: Some(history::tag(release).to_owned()),
        by: activation.initiator.clone(),
        began: Some(history::began(release, activation)),
        note: match chosen {
            Some(chosen) => chosen.reason,
            None => approval.map(|approval| format!("approved by {}", approval.by)),
        },
        url: revision(release).and_then(|revision| revision.metadata.as_ref()?.url.clone()),
        object: format!("release.belay.dev/{}", release.name_any()),
    };

    let mut rows = Vec::new();
    if find_activating_rollback(release, activation, rollbacks.iter().copied()).is_none() {
        rows.push(start.clone());
    }
    if history::verdict(activation) == Some(Verdict::Failed) {
        rows.push(failure_row(release, activation, start));
    }
    rows
}

/// Returns the row for an activation's failure. `start` is the row for its start.
fn failure_row(release: &Release, activation: &Activation, start: TimelineRow) -> TimelineRow {
    let mut time = activation.end_time.as_ref().map_or(start.time, |end| end.0);
    let mut note = activation.message.clone();

    // The conditions know more, but they describe only the last activation.
    if history::last_activation(release) == Some(activation) {
        note = HistoryEntry::without_rollbacks(release).note;
        if let Some(healthy) = history::condition(release, "Healthy") {
            time = healthy.last_transition_time.0;
        }
    }
    TimelineRow { time, event: FAILED, by: None, note, ..start }
}

fn rollback_row(rollback: &Rollback, versions: &BTreeMap<String, String>) -> Option<TimelineRow> {
    // The name stands in for the version of a Release that is gone.
    let version_of = |name: &str| versions.get(name).map_or(name, String::as_str).to_owned();
    let status = rollback.status.clone().unwrap_or_default();
    let start = status.start_time.as_ref().or(rollback.metadata.creation_timestamp.as_ref())?;

    let result = if status.is_terminal() { find(&status.conditions, "Succeeded") } else { None };
    let failure = result.filter(|result| is_false(result));
    let event = if failure.is_some() {
        NOT_ROLLED_BACK
    } else if status.completion_time.is_some() {
        ROLLED_BACK
    } else {
        ROLLING_BACK
    };

    let notes = [
        history::from_release_name(rollback).map(|name| format!("from {}", version_of(name))),
        given_reason(rollback).map(str::to_owned),
        failure.map(|failure| failure.reason.clone()),
    ];
    let notes: Vec<_> = notes.into_iter().flatten().collect();

    Some(TimelineRow {
        time: start.0,
        until: None,
        namespace: rollback.namespace().unwrap_or_default(),
        target: Some(rollback.spec.to_release_ref.target.clone()),
        event,
        version: history::to_release_name(rollback).map(version_of),
        by: Some(rollback.spec.initiated_by.principal.clone()),
        began: None,
        note: if notes.is_empty() { None } else { Some(notes.join("; ")) },
        url: status.deployment_url.clone(),
        object: format!("rollback.belay.dev/{}", rollback.name_any()),
    })
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    /// A hold that lasts for 100 seconds, or a freeze if there is no `target`.
    fn hold(namespace: &str, target: Option<&str>, start: i64) -> TimelineRow {
        let since = Timestamp::from_second(start).unwrap();
        let until = Some(Timestamp::from_second(start + 100).unwrap());
        TimelineRow {
            until,
            ..TimelineRow::from_hold(namespace.into(), target.map(Into::into), None, since)
        }
    }

    #[rstest]
    #[case::logged_later(hold("shop", None, 1002), true)]
    #[case::logged_earlier(hold("shop", None, 998), true)]
    #[case::next_freeze(hold("shop", None, 1200), false)]
    #[case::another_namespace(hold("pay", None, 1000), false)]
    #[case::hold_of_a_target(hold("shop", Some("web"), 1000), false)]
    fn only_overlapping_freezes_of_one_namespace_share_a_row(
        #[case] row: TimelineRow,
        #[case] expected: bool,
    ) {
        let mut holds = HoldRows::default();
        holds.add(hold("shop", None, 1000));
        holds.add(hold("pay", Some("api"), 1000));
        assert_eq!(holds.is_known_freeze(&row), expected);
    }
}
