//! Works out which pod templates a workload has had, and when, from its ReplicaSets or its
//! ControllerRevisions.

use std::cmp::Reverse;

use belay_engine::{
    history::{self, activations},
    stored::run_causes::Began,
};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::ResourceExt as _;
use serde_json::Value;

use super::difference::{self, has_images};
use crate::facts::snapshot::{Snapshot, slim::revision};

/// How much later than its ReplicaSet the run of a Release may be recorded.
const RECORDING_DELAY: SignedDuration = SignedDuration::from_secs(5);
/// The earlier numbers of a ReplicaSet that has been reused.
pub(super) const EARLIER_REVISIONS: &str = "deployment.kubernetes.io/revision-history";

pub(super) struct Revisions<'s> {
    pub(super) newest_first: Vec<Revision<'s>>,
    /// Whether the oldest is the template with which the workload was created.
    pub(super) is_complete: bool,
}

/// One period in which the workload had a template.
#[derive(Clone, Copy)]
pub(super) struct Revision<'s> {
    pub(super) template: &'s Value,
    pub(super) time: Option<Timestamp>,
    /// Why Belay wrote its images, if it did.
    pub(super) began: Option<Began>,
}

/// A StatefulSet's ControllerRevision.
struct StoredRevision<'s> {
    number: u64,
    template: &'s Value,
    created: Option<Timestamp>,
    last_write: Option<Timestamp>,
}

impl<'s> Revisions<'s> {
    pub(super) fn find(snapshot: &'s Snapshot) -> Option<Self> {
        let Self { newest_first: mut revisions, is_complete } =
            Self::of_deployment(snapshot).or_else(|| Self::of_stateful_set(snapshot))?;

        // With `Recreate`, the present template gets its ReplicaSet only once the old pods are
        // gone.
        let template = &snapshot.workload()?.data["spec"]["template"];
        if difference::describe(revisions.first()?.template, template).is_some() {
            revisions.insert(0, Revision::new(template, None));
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
        revisions
            .dedup_by(|_, newer| newer.began.take_if(|began| *began == Began::Repair).is_some());
        Some(Self { newest_first: revisions, is_complete })
    }

    /// The revisions whose numbers follow each other without a gap.
    fn of_deployment(snapshot: &'s Snapshot) -> Option<Self> {
        let mut numbered: Vec<(u64, Revision<'_>)> = Vec::new();
        for set in snapshot.replica_sets.items() {
            let earlier = set.annotations().get(EARLIER_REVISIONS).into_iter();
            let earlier = earlier.flat_map(|list| list.split(','));
            // A ReplicaSet shows only the time of its first use.
            let mut time = history::created(&set.metadata);
            for number in earlier.filter_map(|text| text.parse().ok()).chain(revision(set)) {
                numbered.push((number, Revision::new(&set.spec.template, time.take())));
            }
        }
        numbered.sort_by_key(|(number, _)| Reverse(*number));

        let (newest, _) = *numbered.first()?;
        let expected = numbered.iter().zip((0..=newest).rev());
        let unbroken = expected.take_while(|((number, _), expected)| number == expected).count();
        numbered.truncate(unbroken);

        let (oldest, _) = *numbered.last()?;
        let newest_first = numbered.into_iter().map(|(_, revision)| revision).collect();
        Some(Self { newest_first, is_complete: oldest <= 1 })
    }

    /// A ControllerRevision that is used again gets a new number, and keeps no record of its old
    /// one. So it is listed twice: at its creation, and at its last write.
    fn of_stateful_set(snapshot: &'s Snapshot) -> Option<Self> {
        let stored = snapshot.controller_revisions.items().iter().map(|stored| StoredRevision {
            number: stored.revision,
            template: &stored.data["spec"]["template"],
            created: history::created(&stored.metadata),
            last_write: last_write(&stored.metadata),
        });
        let mut stored: Vec<_> = stored.collect();
        stored.sort_by_key(|revision| revision.number);
        let lowest = stored.first()?.number;

        let mut revisions = Vec::new();
        let mut first_uses = Vec::new();
        for (index, revision) in stored.iter().enumerate() {
            let (lower, higher) = (&stored[..index], &stored[index + 1..]);
            let first_use = Revision::new(revision.template, revision.created);
            let renumbered = revision.renumbered_at(lower, higher);
            if renumbered.is_some() || lower.iter().any(|lower| lower.created > revision.created) {
                first_uses.push(first_use);
                revisions.push(Revision::new(revision.template, renumbered));
            } else {
                revisions.push(first_use);
            }
        }

        // Times are whole seconds, but nothing comes before the number 1.
        let earliest_place = usize::from(lowest <= 1);
        let mut before_lowest = 0;
        first_uses.sort_by_key(|first_use| first_use.time);
        for first_use in first_uses {
            let is_earlier =
                |other: &Revision<'_>| other.time.is_some() && other.time < first_use.time;
            let place = revisions.iter().rposition(is_earlier).map_or(0, |earlier| earlier + 1);
            let place = place.max(earliest_place);
            before_lowest += usize::from(place <= before_lowest && lowest > 1);
            revisions.insert(place, first_use);
        }

        // Kubernetes deletes the lowest numbers. A comparison across those would show the changes
        // of many revisions as one.
        let is_complete = u64::try_from(before_lowest).is_ok_and(|count| count + 1 >= lowest);
        if !is_complete {
            revisions.drain(..before_lowest);
        }
        revisions.reverse();
        Some(Self { newest_first: revisions, is_complete })
    }
}

impl StoredRevision<'_> {
    /// When it got its present number, if its last write shows that. The write may also be an
    /// adoption, as after `kubectl delete --cascade=orphan`, which writes to all revisions.
    fn renumbered_at(&self, lower: &[Self], higher: &[Self]) -> Option<Timestamp> {
        let has_gap_below = u64::try_from(lower.len()).is_ok_and(|count| count + 1 < self.number);
        let is_in_order = lower.iter().all(|lower| lower.last_write <= self.last_write)
            && higher.iter().all(|higher| higher.last_write >= self.last_write);

        let rewritten = self.rewritten_at()?;
        let is_adoption =
            lower.iter().chain(higher).any(|other| other.rewritten_at() == Some(rewritten));
        if has_gap_below && is_in_order && !is_adoption { Some(rewritten) } else { None }
    }

    fn rewritten_at(&self) -> Option<Timestamp> {
        if self.last_write > self.created { self.last_write } else { None }
    }
}

fn last_write(metadata: &ObjectMeta) -> Option<Timestamp> {
    let entries = metadata.managed_fields.iter().flatten();
    entries.filter_map(|entry| Some(entry.time.as_ref()?.0)).max()
}

impl<'s> Revision<'s> {
    fn new(template: &'s Value, time: Option<Timestamp>) -> Self {
        Self { template, time, began: None }
    }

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
