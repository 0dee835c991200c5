//! Decides where a Rollback may go.
//!
//! By default it goes to the nearest Release of the lineage that has been healthy and is not
//! blocked. The lineage is the list of the Releases that led to the running one, without those that
//! a rollback has undone. A user may name another Release, and `force` waives some of the checks on
//! it.

use belay_api::{Release, reasons::Rejection};

use super::Target;
use crate::{
    history::{images, is_proven, is_same, name, tag},
    observed::Registries,
};

impl<'a> Target<'a> {
    /// The Release that a Rollback from `from` goes to. `named` is the name of the Release that the
    /// Rollback asks for, if it asks for one.
    pub(crate) fn resolve_destination(
        &self,
        from: &'a Release,
        named: Option<&str>,
        force: bool,
    ) -> Result<&'a Release, Rejection> {
        let Some(named) = named else {
            return self.first_destination(from).ok_or(Rejection::NoReleaseToGoTo);
        };

        match self.history.release(named) {
            None if self.is_name_taken(named) => Err(Rejection::OtherTarget),
            None => Err(Rejection::ReleaseNotFound),
            Some(to) if self.history.is_active(to) => Err(Rejection::AlreadyActive),
            Some(to) if !self.has_run(to) => Err(Rejection::NoReleaseToGoTo),
            Some(to) if !self.has_followed_repositories(to) => Err(Rejection::OtherRepository),
            Some(to) if !self.has_permitted_registries(to) => Err(Rejection::NotAllowed),
            Some(to) if !force && self.has_bare_tag(to) => Err(Rejection::NoReleaseToGoTo),
            Some(to) if !force && !is_proven(to) => Err(Rejection::NotHealthy),
            Some(to) if !force && self.is_blocked_in_group(to) => Err(Rejection::Blocked),
            Some(to) => Ok(to),
        }
    }

    /// The command that rolls back to the last healthy Release. `None` if it would be refused.
    pub(crate) fn rollback_command(&self) -> Option<String> {
        let has_destination = self.first_destination(self.active_or_last()?).is_some();
        (has_destination && self.gitops_owner().is_none()).then(|| self.plugin_command("rollback"))
    }

    /// The Releases that a Rollback may go to without force, in the order in which it tries them.
    pub(crate) fn destinations(&self, from: &'a Release) -> Vec<&'a Release> {
        let mut lineage = self.lineage();
        // A block refuses a range of versions, but digests and commits have no order.
        if self.has_no_order(from) {
            self.drop_skipped(&mut lineage);
        }
        if let Some(index) = lineage.iter().position(|release| is_same(release, from)) {
            lineage.truncate(index);
        }

        // The lineage may have a higher version than `from`, but a rollback only goes back. It has
        // no Release with a bare tag, so that check of `resolve_destination` is not repeated here.
        // Nor is that of the registries: these Releases have run on this target, and the controller
        // refuses to apply an image that its allow-list forbids.
        let rank = self.rank(from);
        lineage
            .into_iter()
            .rev()
            .filter(|release| {
                is_proven(release)
                    && (!self.rank(release).is_above(&rank)
                        || self.was_replaced_by_choice(release, from))
                    && !self.is_blocked_in_group(release)
                    && !self.history.is_active(release)
                    && self.has_followed_repositories(release)
            })
            .collect()
    }

    /// The Release that a Rollback from `from` tries first.
    pub(crate) fn first_destination(&self, from: &'a Release) -> Option<&'a Release> {
        let destinations = self.destinations(from);
        destinations.first().copied()
    }

    /// Removes the Releases that another member's rollback has skipped, even if this target has not
    /// followed that rollback yet. They lie between the two ends of that member's block: `from` is
    /// the one that it left, and `to` is the one that it went back to.
    fn drop_skipped(&self, lineage: &mut Vec<&Release>) {
        for (_, block) in self.peers.iter().flat_map(|peer| &peer.blocks) {
            if let Some(end) = &block.to
                && let Some(to) = position_of(lineage, &end.tag)
                && let Some(from) = position_of(lineage, &block.from.tag)
                && to < from
            {
                lineage.drain(to + 1..from);
            }
        }
    }

    /// Whether any observed Release has this name, whatever its target.
    pub(crate) fn is_name_taken(&self, wanted: &str) -> bool {
        self.observed
            .releases
            .value()
            .is_some_and(|releases| releases.iter().any(|release| name(release) == wanted))
    }

    /// Whether a Release has the mutable tag without a digest. Going there would deploy the newest
    /// push.
    pub(crate) fn has_bare_tag(&self, release: &Release) -> bool {
        images(release).iter().any(|image| self.settings.repo.is_unpinned(&image.asked))
    }

    /// Whether a Release has an image from the right repository for every followed container.
    pub(crate) fn has_followed_repositories(&self, release: &Release) -> bool {
        self.settings.containers.iter().all(|container| {
            let image = self.image_in(release, container);
            image.is_some_and(|image| self.is_of_repository(container, &image.asked))
        })
    }

    /// Whether all images of a Release come from permitted registries. Anybody who can write a
    /// Release can put any host into it, and the same path on another host need not be a mirror.
    fn has_permitted_registries(&self, release: &Release) -> bool {
        images(release).iter().all(|image| match &self.neighbours.registries {
            Registries::Listed { forbidden_images } => !forbidden_images.contains(&image.asked),
            Registries::OfLiveImages => self.uses_registry_of(&image.asked),
        })
    }
}

fn position_of(lineage: &[&Release], version: &str) -> Option<usize> {
    lineage.iter().position(|release| tag(release) == version)
}
