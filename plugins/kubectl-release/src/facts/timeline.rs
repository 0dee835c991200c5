//! Merges what has happened to many targets into one list: who did what, when and why.

use std::collections::BTreeMap;

use belay_api::{
    AnnotationPrefix, Release, Rollback, conditions::find, gates::Verdict, release::Activation,
};
use belay_engine::{
    approval::Approved,
    history::{self, activations, revision},
    hold::HoldRecord,
    hold_log::LoggedHold,
};
use jiff::Timestamp;
use kube::ResourceExt as _;
use serde::Serialize;

use super::history::{Entry, given_reason, rollback_to};
use crate::print::Paint;

/// One row. Scripts read these fields.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Change {
    pub time: Timestamp,
    /// When a hold or a freeze ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub until: Option<Timestamp>,
    pub namespace: String,
    /// `None` for a freeze.
    pub target: Option<String>,
    pub event: &'static str,
    pub version: Option<String>,
    pub by: Option<String>,
    pub note: Option<String>,
    /// The release notes.
    pub url: Option<String>,
    /// The object that records it, as kubectl names it.
    pub object: String,
}

const DEPLOYED: &str = "deployed";
const FAILED: &str = "failed";
const ROLLED_BACK: &str = "rolled-back";
const ROLLING_BACK: &str = "rolling-back";
const NOT_ROLLED_BACK: &str = "not-rolled-back";

impl Change {
    /// The row for a target's hold, or for a freeze if `target` is `None`. The time comes from the
    /// record, or from `since` if there is no record.
    pub fn of_hold(
        namespace: String,
        target: Option<String>,
        record: Option<HoldRecord>,
        since: Timestamp,
    ) -> Self {
        let (event, object) = match &target {
            Some(target) => ("held", format!("releasetarget.belay.dev/{target}")),
            None => ("frozen", format!("namespace/{namespace}")),
        };
        let time = record.as_ref().map_or(since, |record| record.time);
        let (by, note) = match record {
            Some(record) => (Some(record.by), record.reason),
            None => (None, None),
        };
        Self {
            time,
            until: None,
            namespace,
            target,
            event,
            version: None,
            by,
            note,
            url: None,
            object,
        }
    }

    /// The row for a hold that a Release has logged. It is `None` if the hold still lasts.
    fn of_ended_hold(release: &Release, hold: LoggedHold) -> Option<Self> {
        let target = (!hold.freeze).then(|| release.spec.config.target_name.clone());
        let version = target.as_ref().map(|_| history::tag(release).to_owned());
        let row = Self::of_hold(release.namespace().unwrap_or_default(), target, None, hold.start);
        Some(Self { until: Some(hold.end?), version, by: hold.by, note: hold.reason, ..row })
    }

    /// Whether two rows describe the same freeze. Every target of a namespace records it, each at a
    /// slightly different time.
    fn is_same_freeze(&self, other: &Self) -> bool {
        let starts_in = |row: &Self, period: &Self| {
            row.time >= period.time && period.until.is_none_or(|until| row.time <= until)
        };
        self.target.is_none()
            && (&self.object, &self.by, &self.note) == (&other.object, &other.by, &other.note)
            && (starts_in(self, other) || starts_in(other, self))
    }

    pub fn paint(&self) -> Paint {
        match self.event {
            DEPLOYED => Paint::Plain,
            FAILED | NOT_ROLLED_BACK => Paint::Bad,
            _ => Paint::Warn,
        }
    }
}

/// The objects that record what has happened to one target.
#[derive(Default)]
struct TargetRecords<'a> {
    releases: Vec<&'a Release>,
    rollbacks: Vec<&'a Rollback>,
}

/// Lists the changes that these objects record together with the `holds` in force, newest first.
pub fn timeline(
    releases: &[Release],
    rollbacks: &[Rollback],
    mut holds: Vec<Change>,
    prefix_of: impl Fn(&str, &str) -> AnnotationPrefix,
) -> Vec<Change> {
    let mut targets = BTreeMap::<_, TargetRecords<'_>>::new();
    for release in releases {
        let key = (release.namespace().unwrap_or_default(), &release.spec.config.target_name);
        targets.entry(key).or_default().releases.push(release);
    }
    for rollback in rollbacks {
        let key = (rollback.namespace().unwrap_or_default(), &rollback.spec.to_release_ref.target);
        targets.entry(key).or_default().rollbacks.push(rollback);
    }

    let mut changes = Vec::new();
    for ((namespace, target), TargetRecords { releases, rollbacks }) in &targets {
        let prefix = prefix_of(namespace, target);
        for release in releases {
            for activation in activations(release) {
                changes.extend(of_activation(release, activation, rollbacks, &prefix));
            }

            let logged = LoggedHold::all(release, &prefix).into_iter();
            for ended in logged.filter_map(|hold| Change::of_ended_hold(release, hold)) {
                if !holds.iter().any(|known| known.is_same_freeze(&ended)) {
                    holds.push(ended);
                }
            }
        }
        changes.extend(rollbacks.iter().filter_map(|rollback| of_rollback(rollback, releases)));
    }
    changes.extend(holds);

    // Times have whole seconds. The stable sort keeps failure, rollback and hold in that order.
    changes.sort_by_key(|change| change.time);
    changes.reverse();
    changes
}

/// Returns a row for the start of an activation, and another if it failed. The first is left out
/// if a Rollback began the activation, because the Rollback has its own row.
fn of_activation(
    release: &Release,
    activation: &Activation,
    rollbacks: &[&Rollback],
    prefix: &AnnotationPrefix,
) -> Vec<Change> {
    let approval = Approved::of(release, prefix);
    let approval = approval.filter(|approval| approval.ordinal == activation.ordinal);
    let start = Change {
        time: activation.start_time.0,
        until: None,
        namespace: release.namespace().unwrap_or_default(),
        target: Some(release.spec.config.target_name.clone()),
        event: DEPLOYED,
        version: Some(history::tag(release).to_owned()),
        by: activation.initiator.clone(),
        note: approval.map(|approval| format!("approved by {}", approval.by)),
        url: revision(release).and_then(|revision| revision.metadata.as_ref()?.url.clone()),
        object: format!("release.belay.dev/{}", release.name_any()),
    };

    let mut changes = Vec::new();
    if rollback_to(release, activation, rollbacks.iter().copied()).is_none() {
        changes.push(start.clone());
    }
    if history::verdict(activation) == Some(Verdict::Failed) {
        // The conditions describe only the last activation.
        let is_last = history::last_activation(release) == Some(activation);
        let healthy = history::condition(release, "Healthy").filter(|_| is_last);
        let judged = healthy.map(|healthy| &healthy.last_transition_time);
        let time = judged.or(activation.end_time.as_ref()).map_or(start.time, |time| time.0);
        let note = if is_last {
            Entry::of(release, [].into_iter()).note
        } else {
            activation.message.clone()
        };
        changes.push(Change { time, event: FAILED, by: None, note, ..start });
    }
    changes
}

fn of_rollback(rollback: &Rollback, releases: &[&Release]) -> Option<Change> {
    let version = |name: &str| {
        let release = releases.iter().find(|release| history::name(release) == name);
        release.map_or(name, |release| history::tag(release)).to_owned()
    };

    let status = rollback.status.clone().unwrap_or_default();
    let result = find(&status.conditions, "Succeeded").filter(|_| status.is_terminal());
    let failure = result.filter(|result| result.status == "False");
    let event = match (failure, &status.completion_time) {
        (Some(_), _) => NOT_ROLLED_BACK,
        (None, Some(_)) => ROLLED_BACK,
        (None, None) => ROLLING_BACK,
    };

    let notes = [
        history::from_release(rollback).map(|from| format!("from {}", version(from))),
        given_reason(rollback).map(str::to_owned),
        failure.map(|failure| failure.reason.clone()),
    ];
    let notes: Vec<_> = notes.into_iter().flatten().collect();

    Some(Change {
        time: status.start_time.as_ref().or(rollback.metadata.creation_timestamp.as_ref())?.0,
        until: None,
        namespace: rollback.namespace().unwrap_or_default(),
        target: Some(rollback.spec.to_release_ref.target.clone()),
        event,
        version: history::to_release(rollback).map(version),
        by: Some(rollback.spec.initiated_by.principal.clone()),
        note: (!notes.is_empty()).then(|| notes.join("; ")),
        url: status.deployment_url.clone(),
        object: format!("rollback.belay.dev/{}", rollback.name_any()),
    })
}
