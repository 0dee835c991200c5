//! Finds the Release that runs, and the one that ran before it.
//!
//! The stored status cannot answer that, because the operator may crash between an apply and its
//! record, and anybody may change the image. So every reconcile works it out again from the live
//! images and the `release` annotation.

use std::cmp::Ordering;

use belay_api::{
    Release,
    release::{Activation, Verdict},
};
use jiff::{SignedDuration, Timestamp};

use super::Target;
use crate::{
    admission::has_kept,
    annotations::{is_helm, is_kubectl},
    history::{
        activations, created, end_time, images, is_begun_by_helm, is_same, is_written_by_other,
        last_activation, name, open_activation, tag, verdict, written_by,
    },
    stored::run_causes::{Began, Cause},
    support::time,
};

/// How long after a workload's creation a restore from backup may still be creating its Releases.
const RESTORE_WINDOW: SignedDuration = SignedDuration::from_mins(10);

/// The field manager of `kubectl apply` without `--server-side`.
pub(crate) const CLIENT_SIDE_APPLY: &str = "kubectl-client-side-apply";

/// A Release whose image another field manager has replaced.
pub(crate) struct Replaced<'a> {
    pub(crate) release: &'a Release,
    /// The run that the other manager has ended.
    pub(crate) activation: &'a Activation,
    pub(crate) ended: Timestamp,
}

/// Which of a Release's images count as a match for a live image.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Matching {
    /// Only the image as the API server stored it, after admission.
    Stored,
    /// Also the image as Belay asked for it.
    StoredOrAsked,
}

impl<'a> Target<'a> {
    /// The Release that the pod template runs. Several Releases may have the same images, so this
    /// prefers the one that the annotation names, then one whose run is open, and then the newest.
    pub(super) fn find_active(&self) -> Option<&'a Release> {
        if let Some(previous) = self.kept_by_admission() {
            return Some(previous);
        }
        // While Belay owns the images, its annotation counts even if admission has rewritten them.
        if let Some(annotated) = self.annotated_release()
            && !images(annotated).is_empty()
            && (self.owns_images() || self.has_live_images(annotated, Matching::StoredOrAsked))
        {
            return Some(annotated);
        }

        self.releases()
            .find(|release| {
                open_activation(release).is_some()
                    && self.has_live_images(release, Matching::Stored)
            })
            .or_else(|| self.newest_with_live_images(Matching::Stored))
            .or_else(|| self.newest_with_live_images(Matching::StoredOrAsked))
    }

    /// The Release that still runs, if admission has put one of its images back into Belay's last
    /// apply. The annotation then names a Release that has never arrived.
    pub(crate) fn kept_by_admission(&self) -> Option<&'a Release> {
        let applied =
            self.annotated_release().filter(|applied| open_activation(applied).is_none())?;
        let previous = self.releases().find(|release| {
            open_activation(release).is_some_and(|run| self.is_of_this_workload(run))
        })?;

        let is_kept = |container| {
            let before = self.image_in(previous, container)?.stored.as_deref()?;
            let asked = &self.image_in(applied, container)?.asked;
            Some(has_kept(asked, before, self.live_image_of(container)))
        };
        let has_kept_one = self.settings.containers.iter().any(|name| is_kept(name) == Some(true));
        (has_kept_one && self.owns_images()).then_some(previous)
    }

    /// Whether the followed containers run this Release's images. A container for which it has no
    /// image is skipped, because Belay did not follow that container then.
    fn has_live_images(&self, release: &Release, matching: Matching) -> bool {
        let mut has_match = false;
        for container in &self.settings.containers {
            let Some(image) = self.image_in(release, container) else { continue };
            let live = self.live_image_of(container);
            let is_live = image.stored.as_deref() == Some(live)
                || (matching == Matching::StoredOrAsked && image.asked == live);
            if !is_live {
                return false;
            }
            has_match = true;
        }
        has_match
    }

    /// The newest Release whose images are live. One that has run is preferred to a newer one that
    /// has not.
    fn newest_with_live_images(&self, matching: Matching) -> Option<&'a Release> {
        self.releases().filter(|release| self.has_live_images(release, matching)).max_by(
            |left, right| {
                let left_has_run = last_activation(left).is_some();
                let right_has_run = last_activation(right).is_some();
                left_has_run.cmp(&right_has_run).then_with(|| self.by_age(left, right))
            },
        )
    }

    /// The Release whose activation ended last, other than the active one.
    pub(crate) fn last_active(&self) -> Option<&'a Release> {
        self.releases()
            .filter(|release| !self.history.is_active(release) && last_end(release).is_some())
            .max_by(|left, right| {
                last_end(left).cmp(&last_end(right)).then_with(|| self.by_age(left, right))
            })
    }

    /// If somebody else has written the active Release's image, when the run before it began.
    pub(super) fn start_of_replaced_run(&self) -> Option<Timestamp> {
        let active = self.active.filter(|active| is_written_by_other(active))?;
        let start = last_activation(self.last_active()?)?.start_time.0;
        // A rollout that has recovered is judged again, and its earlier restarts must not count.
        let earlier = activations(active).iter().nth_back(1);
        earlier.is_none_or(|earlier| earlier.start_time.0 < start).then_some(start)
    }

    /// Whether this is the Release that [`Self::last_active`] returns.
    pub(crate) fn is_last_active(&self, release: &Release) -> bool {
        self.last_active().is_some_and(|last| is_same(last, release))
    }

    pub(crate) fn active_or_last(&self) -> Option<&'a Release> {
        self.active.or_else(|| self.last_active())
    }

    /// The Release whose image another field manager has replaced, if that manager's image still
    /// runs.
    pub(crate) fn replaced_by_other(&self) -> Option<Replaced<'a>> {
        if self.owns_images() || self.active.is_some_and(|active| !is_written_by_other(active)) {
            return None;
        }

        let release = self.last_active()?;
        let activation = last_activation(release)?;
        if !self.is_of_this_workload(activation)
            || self.history.changed_by(release, activation).is_none()
        {
            return None;
        }

        let ended = end_time(activation)?;
        Some(Replaced { release, activation, ended })
    }

    /// The Release whose image the tool with this field manager has written last, apart from the
    /// run that is still open.
    pub(crate) fn last_written_by(&self, manager: &str) -> Option<&'a Release> {
        let written =
            self.ended_runs().filter(|(release, run)| is_written_by(release, run, manager));
        let (release, _) = written.max_by_key(|(_, run)| (&run.start_time, &run.end_time))?;
        Some(release)
    }

    fn ended_runs(&self) -> impl Iterator<Item = (&'a Release, &'a Activation)> {
        self.releases()
            .flat_map(|release| activations(release).iter().map(move |run| (release, run)))
            .filter(|(_, run)| run.end_time.is_some())
    }

    /// The run that Belay's first update has replaced, unless the `kubectl apply` with this field
    /// manager has deployed a version since. People write that version into their file when they
    /// start with Belay, even if another tool has deployed it.
    pub(crate) fn replaced_by_first_update(
        &self,
        manager: &str,
    ) -> Option<(&'a Release, &'a Activation)> {
        // The Release of the update itself may be deleted, so look for the first run that Belay has
        // ended.
        let (release, run) = self
            .ended_runs()
            .filter(|(release, run)| {
                self.is_of_this_workload(run)
                    && self.history.changed_by(release, run).is_none()
                    && !is_judged_again(release, run)
            })
            .min_by_key(|(_, run)| (&run.start_time, &run.end_time))?;

        let is_own = self.history.is_begun_by_belay(release, run)
            || self.history.began(release, run) == Began::Rollback;
        // An apply of what the file has named all along deploys nothing new.
        let is_outdated = self.last_written_by(manager).is_some_and(|written| {
            let is_from_before = |apply: &Activation| {
                apply.start_time <= run.start_time && is_written_by(written, apply, manager)
            };
            !is_same(written, release) && !activations(written).iter().any(is_from_before)
        });
        if is_own || is_outdated { None } else { Some((release, run)) }
    }

    /// Whether a run was on this workload, and not on a deleted one of the same name or another one
    /// with the same target name.
    pub(crate) fn is_of_this_workload(&self, activation: &Activation) -> bool {
        match &activation.workload {
            Some(workload) => workload.uid == self.workload.uid,
            // A run that a pipeline began does not name its workload.
            None => activation.start_time.0 >= self.workload.created,
        }
    }

    /// Whether a Release's version has run on this target, or on another member of its group.
    pub(crate) fn has_run(&self, release: &Release) -> bool {
        last_activation(release).is_some()
            || self.peers.iter().any(|peer| peer.has_run(tag(release)))
    }

    pub(crate) fn has_run_here(&self, release: &Release) -> bool {
        activations(release).iter().any(|run| self.is_of_this_workload(run))
    }

    /// Whether any Release has been active on this workload.
    pub(crate) fn has_history(&self) -> bool {
        self.releases().any(|release| self.has_run_here(release))
    }

    /// Orders Releases by their last run, oldest first. Times are whole seconds, so the version and
    /// then the name break ties.
    pub(crate) fn by_age(&self, left: &Release, right: &Release) -> Ordering {
        LastRun::from_release(left)
            .cmp(&LastRun::from_release(right))
            .then_with(|| self.rank(left).total_cmp(&self.rank(right)))
            .then_with(|| name(left).cmp(name(right)))
    }

    /// Until when a restore from backup may create more Releases. A workload counts as restored if
    /// it already had Belay's `release` annotation when it was created.
    pub(crate) fn backup_restore_ends(&self) -> Option<Timestamp> {
        let created = self.workload.created;
        let end = time::after_signed(created, RESTORE_WINDOW);
        if self.now >= end || self.release_annotation().is_none() {
            return None;
        }

        let mut owners = self.workload.annotation_owners.iter();
        let was_annotated_since_creation =
            owners.any(|owner| self.is_belay(owner) && owner.time >= Some(created));
        if was_annotated_since_creation || self.has_lost_own_annotation() {
            return None;
        }
        Some(end)
    }

    /// Whether Belay wrote the `release` annotation on this workload, but no longer owns it.
    ///
    /// Two things cause that, and both look like a restore from backup. After
    /// `kubectl rollout undo`, a run that Belay applied here has ended. With `helmGuard=keep`, the
    /// annotation comes back without an owner while that run goes on.
    ///
    /// Only such a run tells them from a restore, because Belay itself gives a status and a run to
    /// a Release that was restored without them.
    fn has_lost_own_annotation(&self) -> bool {
        let is_unowned = self.workload.annotation_owners.is_empty();
        self.releases().any(|release| {
            activations(release).iter().any(|run| {
                (run.end_time.is_some() || is_unowned)
                    && self.is_of_this_workload(run)
                    && self.history.is_begun_by_belay(release, run)
            })
        })
    }
}

/// Whether the tool with this field manager began the run. Helm and kubectl have several names.
fn is_written_by(release: &Release, run: &Activation, manager: &str) -> bool {
    let writer = written_by(release, run).unwrap_or_default();
    if is_helm(manager) {
        is_begun_by_helm(release, run)
    } else if is_kubectl(manager) {
        [manager, CLIENT_SIDE_APPLY, "kubectl-create"].contains(&writer)
            && is_from_file(release, run)
    } else {
        writer == manager
    }
}

/// Whether the image of a run that kubectl began is one that a file names.
fn is_from_file(release: &Release, run: &Activation) -> bool {
    let Cause { is_piped, is_undo, .. } = Cause::from_run(release, run);
    !is_piped && !is_undo
}

/// Whether a run has ended only because its failed rollout has recovered, and gets a new verdict.
fn is_judged_again(release: &Release, run: &Activation) -> bool {
    let next = activations(release).iter().find(|next| next.ordinal == run.ordinal + 1);
    verdict(run) == Some(Verdict::Failed)
        && next.is_some_and(|next| next.initiator == run.initiator)
}

/// When a Release's last run ended. `None` if it has never run, or still does.
fn last_end(release: &Release) -> Option<Timestamp> {
    end_time(last_activation(release)?)
}

/// The times of a Release's last run, which sort by the start and then by the end.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct LastRun {
    start: Option<Timestamp>,
    end: Option<Timestamp>,
}

impl LastRun {
    /// A run that has not ended gets the latest possible end. A Release that has never run sorts by
    /// its creation.
    fn from_release(release: &Release) -> Self {
        let Some(run) = last_activation(release) else {
            return Self { start: created(&release.metadata), end: None };
        };
        Self { start: Some(run.start_time.0), end: Some(end_time(run).unwrap_or(Timestamp::MAX)) }
    }
}
