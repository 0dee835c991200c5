//! Which Release runs, and which ran before.
//!
//! The live images and the `release` annotation decide this in every reconcile. So if the operator
//! crashes between an apply and its record, the next reconcile repairs the record.

use std::cmp::Ordering;

use belay_api::{Release, release::Activation};
use jiff::{SignedDuration, Timestamp};

use super::{Member, Target};
use crate::{
    history::{
        activations, changed_by, created, images, is_applied, is_written_by_other, last_activation,
        name, open_activation, tag,
    },
    time,
};

/// How long after a workload's creation a restore from backup may still be creating its Releases.
const RESTORE_WINDOW: SignedDuration = SignedDuration::from_mins(10);

/// A Release whose image another field manager has replaced.
pub(crate) struct Replaced<'a> {
    pub(crate) release: &'a Release,
    pub(crate) activation: &'a Activation,
    pub(crate) ended: Timestamp,
}

impl<'a> Target<'a> {
    pub(super) fn find_active(&self) -> Option<&'a Release> {
        let runs = |release: &Release, or_asked: bool| {
            // Skip a container for which the Release has no image, because Belay did not follow it then.
            let mut matches = (self.config.containers.iter())
                .filter_map(|container| {
                    let (live, image) = (self.live(container), self.image_in(release, container)?);
                    Some(image.stored.as_deref() == Some(live) || (or_asked && image.asked == live))
                })
                .peekable();
            matches.peek().is_some() && matches.all(|is_live| is_live)
        };
        // While Belay owns the images, its annotation counts even if admission has rewritten them.
        if let Some(named) = self.annotated_release()
            && !images(named).is_empty()
            && (self.owns_images() || runs(named, true))
        {
            return Some(named);
        }
        let has_run = |release: &Release| last_activation(release).is_some();
        let newest = |or_asked| {
            self.releases().filter(|release| runs(release, or_asked)).max_by(|one, other| {
                has_run(one).cmp(&has_run(other)).then_with(|| self.by_age(one, other))
            })
        };
        let open = self.releases().find(|one| open_activation(one).is_some() && runs(one, false));
        open.or_else(|| newest(false)).or_else(|| newest(true))
    }

    /// The Release whose activation ended last, other than the active one.
    pub(crate) fn last_active(&self) -> Option<&'a Release> {
        let ended = |release: &Release| Some(last_activation(release)?.end_time.as_ref()?.0);
        self.releases()
            .filter(|release| !self.history.is_active(release) && ended(release).is_some())
            .max_by(|one, other| {
                ended(one).cmp(&ended(other)).then_with(|| self.by_age(one, other))
            })
    }

    pub(crate) fn active_or_last(&self) -> Option<&'a Release> {
        self.active.or_else(|| self.last_active())
    }

    pub(crate) fn replaced(&self) -> Option<Replaced<'a>> {
        if self.owns_images() || self.active.is_some_and(|active| !is_written_by_other(active)) {
            return None;
        }
        let release = self.last_active()?;
        let activation = last_activation(release).filter(|last| self.is_of_this_workload(last))?;
        changed_by(release, activation)?;
        Some(Replaced { release, activation, ended: activation.end_time.as_ref()?.0 })
    }

    /// False for an activation on a deleted workload of the same name, or on another workload with the
    /// same target name.
    pub(crate) fn is_of_this_workload(&self, activation: &Activation) -> bool {
        match &activation.workload {
            Some(workload) => workload.uid == self.workload.uid,
            None => activation.start_time.0 >= self.workload.created,
        }
    }

    /// Whether a Release's version has run on this target, or on another member of its group.
    pub(crate) fn has_run(&self, release: &Release) -> bool {
        let version = tag(release);
        let has_run_on = |peer: &Member<'_>| {
            let mut returns = peer.summary.blocks.iter().filter_map(|(_, block)| block.to.as_ref());
            peer.release(version).and_then(last_activation).is_some()
                || returns.any(|to| to.tag == version)
        };
        last_activation(release).is_some() || self.peers.iter().any(has_run_on)
    }

    pub(crate) fn has_run_here(&self, release: &Release) -> bool {
        activations(release).iter().any(|one| self.is_of_this_workload(one))
    }

    /// Whether any Release has been active on this workload.
    pub(crate) fn has_history(&self) -> bool {
        self.releases().any(|release| self.has_run_here(release))
    }

    /// Oldest first. Times are whole seconds, so the version and then the name break ties.
    pub(crate) fn by_age(&self, one: &Release, other: &Release) -> Ordering {
        let times = |release: &Release| match last_activation(release) {
            Some(last) => (
                Some(last.start_time.0),
                Some(last.end_time.as_ref().map_or(Timestamp::MAX, |time| time.0)),
            ),
            None => (created(&release.metadata), None),
        };
        times(one)
            .cmp(&times(other))
            .then_with(|| self.rank(one).order(&self.rank(other)))
            .then_with(|| name(one).cmp(name(other)))
    }

    /// Until when a restore from backup may create more Releases. A workload counts as restored if it
    /// already had Belay's `release` annotation when it was created.
    pub(crate) fn restore_ends(&self) -> Option<Timestamp> {
        self.annotated()?;
        let created = self.workload.created;
        let end = Some(time::plus(created, RESTORE_WINDOW)).filter(|end| self.now < *end)?;
        let mut owners = self.workload.annotation_held_by.iter();
        let was_applied_here = owners.any(|one| self.is_belay(one) && one.time >= Some(created));
        // `kubectl rollout undo` also gives the annotation another owner. It differs from a restore in
        // that an activation which Belay applied to this workload has ended. Nothing else about the
        // Releases shows that the restore is over: Belay itself gives a status and an activation to a
        // Release that was restored without them.
        // `helmGuard=keep` puts the annotation back without an owner, while the activation goes on.
        let is_unowned = self.workload.annotation_held_by.is_empty();
        let was_undone = self.releases().any(|release| {
            let mut ended =
                activations(release).iter().filter(|run| run.end_time.is_some() || is_unowned);
            ended.any(|one| self.is_of_this_workload(one) && is_applied(release, one))
        });
        (!was_applied_here && !was_undone).then_some(end)
    }
}
