//! Chooses the revision and the versions with which a rollback undoes Helm's upgrades.
//!
//! A version and the values that came with it leave together. But an upgrade that has brought no
//! version may be a fix that somebody still needs. So a rollback goes back through the revisions
//! only while each has brought a version that it leaves.

use belay_api::{Release, annotations::AnnotationKey};
use belay_engine::{
    history::{self, last_activation, name, named_destination},
    stored::helm_undo::HelmUndo,
};
use belay_post_renderer::program::WantedImage;
use jiff::Timestamp;

use super::{
    deployed::HelmTarget,
    revisions::{Revision, Revisions},
};
use crate::facts::{
    history::{find_by_name, image_tag},
    plan::{Destination, RollbackMethod, RollbackPreviewError, RollbackRequest, plan_rollback},
};

/// A version that a revision has brought to a target.
#[derive(Clone, Copy)]
pub struct Brought<'r> {
    pub revision: &'r Revision,
    pub image: &'r str,
    /// The revision that it has replaced, unless Helm has deleted that.
    pub before: Option<&'r Revision>,
}

/// The versions that have come with the revisions that are in effect, newest first.
pub fn find_brought<'r>(target: &HelmTarget<'_>, revisions: &'r Revisions) -> Vec<Brought<'r>> {
    let lineage = revisions.lineage();
    let failed =
        revisions.unfinished().filter(|revision| !revision.record.is_unfinished_rollback());
    // Helm's own undo leaves an image in place if the earlier revision has none. Only the operator
    // would take that image back.
    let half_undone = revisions.failed_upgrade().filter(|upgrade| {
        revisions.deployed().is_some_and(|deployed| deployed.number() > upgrade.number())
            && target.image_in(upgrade).is_some_and(|image| target.runs(image))
    });
    let failed = failed.chain(half_undone).map(|revision| (revision, lineage.first().copied()));
    let deployed = lineage.iter().enumerate();
    let deployed = deployed.map(|(index, revision)| (*revision, lineage.get(index + 1).copied()));

    let brought = failed.chain(deployed).filter_map(|(revision, before)| {
        Some(Brought { revision, image: target.brought_by(revision, before, revisions)?, before })
    });
    brought.collect()
}

/// The earliest upgrade that a rollback undoes. There is none unless the deployed revision, or a
/// failed one after it, has brought the running version.
pub fn find_earliest_undone<'r>(
    target: &HelmTarget<'_>,
    revisions: &'r Revisions,
    to: Option<&Release>,
) -> Option<Brought<'r>> {
    let brought = find_brought(target, revisions);
    let deployed = revisions.lineage().first()?.number();
    let mut earliest = *brought.iter().find(|brought| {
        let is_latest =
            brought.revision.number() == deployed || !brought.revision.record.has_succeeded();
        is_latest && target.runs(brought.image)
    })?;
    if to.is_some_and(|to| !target.leaves(target.image(), to)) {
        return None;
    }

    let is_left = |image| target.runs(image) || to.is_some_and(|to| target.leaves(image, to));
    while let Some(before) = earliest.before
        && let Some(next) = brought.iter().find(|next| next.revision.number() == before.number())
        && is_left(next.image)
    {
        earliest = *next;
    }
    Some(earliest)
}

/// The earliest version whose values stay if only the image goes back to the Release `to`.
pub fn find_staying<'r>(
    target: &HelmTarget<'_>,
    revisions: &'r Revisions,
    to: &Release,
) -> Option<Brought<'r>> {
    find_brought(target, revisions)
        .into_iter()
        .take_while(|brought| target.leaves(brought.image, to))
        .last()
}

/// The versions that a rollback to the revision `to` undoes, newest first.
pub fn find_undone<'r>(
    target: &HelmTarget<'_>,
    revisions: &'r Revisions,
    to: &Revision,
) -> Vec<Brought<'r>> {
    let mut brought = find_brought(target, revisions);
    brought.retain(|brought| brought.revision.number() > to.number());
    brought
}

/// The revision and the Release of this target's last Rollback, if Helm has failed to carry it out.
/// A part of the images may have gone back, so the running version no longer shows the way.
pub fn find_failed_rollback<'r, 's>(
    target: &HelmTarget<'s>,
    revisions: &'r Revisions,
) -> Option<(&'r Revision, &'s Release)> {
    revisions.newest().filter(|newest| newest.record.is_unfinished_rollback())?;
    let last = target.snapshot.rollbacks.values().next()?;
    if history::created(&last.metadata) < revisions.deployed()?.created() {
        return None;
    }

    let revision = revisions.get(HelmUndo::from_rollback(last)?.revision)?;
    let releases: Vec<_> = target.snapshot.releases.values().collect();
    Some((revision, find_by_name(&releases, named_destination(last)?)?))
}

/// The Release to which a target goes back, as the operator would choose it.
pub fn choose_release<'s>(
    target: &HelmTarget<'s>,
    request: &RollbackRequest<'_>,
    now: Timestamp,
) -> Result<&'s Release, RollbackPreviewError> {
    let releases: Vec<_> = target.snapshot.releases.values().collect();

    // An operator that is down has not seen the running version arrive, so what ran last to its
    // knowledge is the version to go to.
    let running = target.release_of(target.image()).map(name);
    let last_known = find_last_known(target, &releases);
    if let Some(replaced) = last_known.filter(|release| running != Some(name(release))) {
        let is_wanted = match request.to {
            Destination::LastHealthy => !history::has_failed(replaced),
            Destination::Named(tag) => *tag == image_tag(replaced) || tag == history::tag(replaced),
            Destination::StepsBack(_) => false,
        };
        if is_wanted {
            return Ok(replaced);
        }
    }

    match plan_rollback(target.snapshot, &target.live, target.prefix, request, now)? {
        RollbackMethod::Own(preview) => find_by_name(&releases, &preview.to)
            .ok_or_else(|| RollbackPreviewError::unknown("its Release is gone")),
        RollbackMethod::WithMember(other) => {
            Err(RollbackPreviewError::unknown(format!("only {other} has that Release")))
        }
    }
}

/// The Release that ran last, or the destination of a rollback with Helm that the operator has yet
/// to see.
fn find_last_known<'s>(target: &HelmTarget<'s>, releases: &[&'s Release]) -> Option<&'s Release> {
    let last = target.snapshot.rollbacks.values().next();
    if let Some(unseen) = last.filter(|last| last.status.is_none() && history::is_by_helm(last)) {
        return find_by_name(releases, named_destination(unseen)?);
    }

    let runs = releases.iter().filter_map(|own| Some((*own, last_activation(own)?)));
    let last = runs
        .max_by_key(|(_, run)| (run.end_time.is_none(), run.end_time.as_ref(), &run.start_time));
    last.map(|(release, _)| release)
}

/// What becomes of one target.
pub struct Return<'t> {
    pub target: &'t HelmTarget<'t>,
    /// Absent if the version ran before Belay followed the workload.
    pub to: Option<&'t Release>,
    pub images: Vec<WantedImage>,
    /// The lowest version that the undone revisions had brought.
    pub undoes: Option<String>,
    /// Whether another member of its group leads.
    pub with_group: bool,
}

impl<'t> Return<'t> {
    pub fn new(
        target: &'t HelmTarget<'t>,
        to: Option<&'t Release>,
        revision: &Revision,
        revisions: &Revisions,
    ) -> Self {
        let undone = find_undone(target, revisions, revision);
        Self {
            target,
            to,
            images: to.map_or_else(|| target.images_in(revision), |to| target.images_of(to)),
            undoes: undone.last().map(|brought| target.version_of(brought.image)),
            with_group: false,
        }
    }

    pub fn changes_version(&self) -> bool {
        self.images.first().is_some_and(|wanted| !self.target.runs(&wanted.image))
    }

    /// Whether a Rollback must tell the operator about it.
    pub fn needs_rollback(&self) -> bool {
        self.changes_version() || self.undoes.is_some()
    }
}

/// What becomes of the release's other targets while `leader` goes back. Its group goes with it.
/// Any other target goes back only if an undone revision has brought the version that it runs.
pub fn plan_others<'t>(
    leader: &Return<'t>,
    others: &'t [HelmTarget<'t>],
    revision: &Revision,
    revisions: &Revisions,
    now: Timestamp,
) -> Vec<Return<'t>> {
    let group_of = |target: &HelmTarget<'_>| {
        target.live.annotation(target.prefix, AnnotationKey::Group).map(str::to_owned)
    };

    let mut returns: Vec<Return<'t>> = Vec::new();
    // Helm deletes a workload that the revision lacks.
    for other in others.iter().filter(|other| other.find_in(revision).is_some()) {
        let group = group_of(other);
        let leads = |earlier: &&Return<'t>| {
            !earlier.with_group && group.is_some() && group_of(earlier.target) == group
        };
        let next = match [leader].into_iter().chain(&returns).find(leads) {
            Some(earlier) => Some(follow(earlier, other, revision, revisions)),
            None => go_back_alone(other, revision, revisions, now),
        };
        returns.extend(next.filter(Return::changes_version));
    }
    returns
}

fn follow<'t>(
    leader: &Return<'t>,
    member: &'t HelmTarget<'t>,
    revision: &Revision,
    revisions: &Revisions,
) -> Return<'t> {
    let mut releases = member.snapshot.releases.values();
    let to = releases.find(|own| leader.to.is_some_and(|to| history::tag(own) == history::tag(to)));
    let mut own = Return { with_group: true, ..Return::new(member, to, revision, revisions) };

    // A member that has joined later lacks the Release, but runs the same image.
    if let (None, Some(wanted)) = (to, leader.images.first())
        && member.runs(leader.target.image())
    {
        own.images = member.running_images();
        own.images.iter_mut().for_each(|image| image.image.clone_from(&wanted.image));
    }
    own
}

fn go_back_alone<'t>(
    target: &'t HelmTarget<'t>,
    revision: &Revision,
    revisions: &Revisions,
    now: Timestamp,
) -> Option<Return<'t>> {
    let undone = find_undone(target, revisions, revision);
    undone.iter().find(|brought| target.runs(brought.image))?;

    let destinations =
        [Destination::LastHealthy].into_iter().chain((2..).map(Destination::StepsBack));
    let mut releases = destinations.map_while(|to| {
        choose_release(target, &RollbackRequest { to: &to, force: false }, now).ok()
    });
    let is_undone = |release: &Release| {
        undone
            .iter()
            .any(|brought| target.release_of(brought.image).map(name) == Some(name(release)))
    };
    let to = releases.find(|release| !is_undone(release));
    Some(Return::new(target, to, revision, revisions))
}
