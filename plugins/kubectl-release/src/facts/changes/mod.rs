//! Lists the latest changes of a workload's pod template.
//!
//! If a version fails that has worked, a change of its settings may be the cause. Kubernetes keeps
//! the earlier templates, so the list needs neither Helm's records nor the operator. It chooses no
//! culprit, and names only Belay as an author, because `managedFields` cannot tell who has removed
//! or overwritten a field.

mod difference;

use belay_engine::history::{self, Began, activations};
use jiff::{SignedDuration, Timestamp};
use kube::ResourceExt as _;
use serde::Serialize;
use serde_json::Value;

use self::difference::RESTARTED;
pub use self::difference::{HASH_LABEL, has_images};
use super::age;
use crate::read::{Snapshot, collect::revision};

const MAX_CHANGES: usize = 5;
const BY_BELAY: &str = ", by Belay";
const UNKNOWN: &str = "The changes of the pod template are unknown";
/// After this long without a change, the heading says so.
const LONG_AGO: SignedDuration = SignedDuration::from_hours(1);
/// How much later than its ReplicaSet the run of a Release may be recorded.
const RECORDING_DELAY: SignedDuration = SignedDuration::from_secs(5);
/// The earlier numbers of a ReplicaSet that has been reused.
const EARLIER_REVISIONS: &str = "deployment.kubernetes.io/revision-history";

#[derive(Debug, Clone, Serialize)]
pub struct Changes {
    /// Introduces the entries, or says why there are none.
    pub heading: String,
    /// Newest first.
    pub entries: Vec<Change>,
}

#[derive(Debug, Clone, Serialize)]
pub struct Change {
    pub time: Option<Timestamp>,
    /// Such as `14m ago`.
    pub age: String,
    pub text: String,
}

/// One period in which the workload had a template.
#[derive(Clone, Copy)]
struct Revision<'s> {
    number: u64,
    template: &'s Value,
    time: Option<Timestamp>,
    /// Why Belay wrote its images, if it did.
    began: Option<Began>,
}

impl Changes {
    /// Returns `None` for a kind of workload that has no revisions. `is_unproven` says that the
    /// template differs from the last healthy one, so that even an old change may be the cause.
    pub fn find(snapshot: &Snapshot, is_unproven: bool, now: Timestamp) -> Option<Self> {
        let sets = snapshot.replica_sets.unknown_reason().into_iter();
        let mut unknown = sets.chain(snapshot.controller_revisions.unknown_reason());
        if let Some(why) = unknown.find(|why| why.should_report()) {
            let heading = format!("{UNKNOWN}: {}", why.describe());
            return Some(Self { heading, entries: Vec::new() });
        }

        let revisions = revisions(snapshot)?;
        let pairs = revisions.iter().zip(revisions.iter().skip(1));
        let changes = pairs.filter_map(|(new, old)| Change::between(old, new, now));
        let entries: Vec<_> = changes.take(MAX_CHANGES).collect();
        Some(Self { heading: heading(&entries, revisions.last()?, is_unproven, now), entries })
    }
}

impl Change {
    fn between(old: &Revision<'_>, new: &Revision<'_>, now: Timestamp) -> Option<Self> {
        let mut text = difference::describe(old.template, new.template)?;
        text.extend(new.began.map(|_| BY_BELAY));

        let age = new.time.map(|time| format!("{} ago", age::format_between(time.min(now), now)));
        Some(Self { time: new.time, age: age.unwrap_or_else(|| "time unknown".to_owned()), text })
    }
}

fn heading(entries: &[Change], oldest: &Revision<'_>, is_unproven: bool, now: Timestamp) -> String {
    let latest = entries.iter().find(|change| change.text != RESTARTED).filter(|_| !is_unproven);
    let shows_all = entries.len() < MAX_CHANGES;
    let is_complete = oldest.number <= 1;

    let mut heading = match (latest, latest.and_then(|change| change.time)) {
        (None, _) if is_complete && shows_all && !is_unproven => {
            "The pod template has never changed".to_owned()
        }
        (_, Some(time)) if now.duration_since(time) >= LONG_AGO => {
            format!("The pod template has not changed for {}", age::format_between(time, now))
        }
        (Some(change), _) if change.text.ends_with(BY_BELAY) => {
            "The pod template has not changed since Belay set the image".to_owned()
        }
        _ if entries.is_empty() => UNKNOWN.to_owned(),
        _ => "Latest changes of the pod template".to_owned(),
    };
    if !is_complete && shows_all {
        heading.push_str(" (earlier templates are gone)");
    }
    heading + if entries.is_empty() { "." } else { ":" }
}

/// The revisions that follow each other without a gap, newest first.
fn revisions(snapshot: &Snapshot) -> Option<Vec<Revision<'_>>> {
    let mut revisions = stored_revisions(snapshot);
    revisions.sort_by_key(|revision| std::cmp::Reverse(revision.number));
    let newest = revisions.first()?.number;
    let unbroken = revisions.iter().zip((0..=newest).rev());
    let unbroken = unbroken.take_while(|(revision, number)| revision.number == *number).count();
    revisions.truncate(unbroken);

    // With `Recreate`, the present template gets its ReplicaSet only once the old pods are gone.
    let template = &snapshot.workload()?.data["spec"]["template"];
    if difference::describe(revisions.first()?.template, template).is_some() {
        let number = newest.saturating_add(1);
        revisions.insert(0, Revision { number, template, time: None, began: None });
    }

    let mut replaced = Some(Timestamp::MAX);
    let earlier: Vec<_> = revisions.iter().skip(1).copied().collect();
    for (revision, earlier) in revisions.iter_mut().zip(earlier) {
        if difference::is_only_images(earlier.template, revision.template) {
            revision.attribute(snapshot, &earlier, replaced);
        }
        replaced = revision.time;
    }
    // `helm rollback` may write an old image, which Belay repairs at once. That is one change.
    revisions.dedup_by(|_, newer| newer.began.take_if(|began| *began == Began::Repair).is_some());
    Some(revisions)
}

fn stored_revisions(snapshot: &Snapshot) -> Vec<Revision<'_>> {
    let mut revisions = Vec::new();
    for set in snapshot.replica_sets.items() {
        let earlier = set.annotations().get(EARLIER_REVISIONS).into_iter();
        let earlier = earlier.flat_map(|list| list.split(',')).filter_map(|text| text.parse().ok());
        // A ReplicaSet shows only the time of its first use.
        let mut time = history::created(&set.metadata);
        for number in earlier.chain(revision(set)) {
            let template = &set.spec.template;
            revisions.push(Revision { number, template, time: time.take(), began: None });
        }
    }

    for stored in snapshot.controller_revisions.items() {
        let writes = stored.managed_fields().iter().filter_map(|entry| entry.time.as_ref());
        let time = writes.map(|time| time.0).max();
        let template = &stored.data["spec"]["template"];
        revisions.push(Revision { number: stored.revision, template, time, began: None });
    }
    revisions
}

impl Revision<'_> {
    /// Finds the run with which Belay wrote these images over the `earlier` ones. The next revision
    /// began at `replaced`.
    fn attribute(&mut self, snapshot: &Snapshot, earlier: &Self, replaced: Option<Timestamp>) {
        use Began::{FirstPin, Repair, Restore, Rollback, Update};

        let recorded = self.time.and_then(|time| time.checked_add(RECORDING_DELAY).ok());
        let Some(latest) = recorded.or(replaced) else { return };

        let releases = snapshot.releases.values();
        let runs = releases
            .filter(|release| has_images(self.template, history::images(release)))
            .filter(|release| !has_images(earlier.template, history::images(release)))
            .flat_map(|release| activations(release).iter().map(move |run| (release, run)));
        let period = earlier.time.unwrap_or(Timestamp::MIN)..=latest;
        let runs = runs.filter(|(_, run)| period.contains(&run.start_time.0));
        let Some((release, run)) = runs.max_by_key(|(_, run)| run.start_time.0) else { return };

        let began = history::began(release, run);
        if matches!(began, Update | FirstPin | Restore | Repair | Rollback) {
            self.began = Some(began);
            self.time = self.time.or(Some(run.start_time.0));
        }
    }
}

#[cfg(test)]
mod tests;
