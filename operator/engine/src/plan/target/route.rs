//! Where a Rollback may go.

use belay_api::{Release, reasons::Rejection, shell::quote};

use super::Target;
use crate::{
    history::{first_image, images, is_proven, is_same, name, tag, version},
    image::ImageRef,
    observed::Registries,
};

impl<'a> Target<'a> {
    /// The Release that a Rollback from `from` goes to.
    pub(crate) fn resolve(
        &self,
        from: &'a Release,
        named: Option<&str>,
        force: bool,
    ) -> Result<&'a Release, Rejection> {
        let Some(named) = named else {
            return self.destinations(from).first().copied().ok_or(Rejection::NoReleaseToGoTo);
        };
        match self.history.release(named) {
            None if self.is_name_taken(named) => Err(Rejection::OtherTarget),
            None => Err(Rejection::ReleaseNotFound),
            Some(to) if self.history.is_active(to) => Err(Rejection::AlreadyActive),
            Some(to) if !self.has_run(to) => Err(Rejection::NoReleaseToGoTo),
            Some(to) if !self.has_our_images(to) => Err(Rejection::OtherRepository),
            Some(to) if !self.has_permitted_registries(to) => Err(Rejection::NotAllowed),
            Some(to) if !force && self.floats(to) => Err(Rejection::NoReleaseToGoTo),
            Some(to) if !force && !is_proven(to) => Err(Rejection::NotHealthy),
            Some(to) if !force && self.is_blocked_in_group(to) => Err(Rejection::Blocked),
            Some(to) => Ok(to),
        }
    }

    /// The command that rolls back to this tag, or to the last healthy Release. `None` if it would be refused.
    pub(crate) fn rollback_command(&self, to: Option<&str>) -> Option<String> {
        let from = self.active_or_last().filter(|_| self.gitops().is_none())?;
        let command = self.command("rollback");
        let Some(to) = to else { return self.resolve(from, None, false).ok().map(|_| command) };
        let is_called = |release: &&Release| {
            let image = first_image(release).and_then(|image| image.parse::<ImageRef>().ok());
            tag(release) == to || image.is_some_and(|image| image.tag() == Some(to))
        };
        self.resolve(from, Some(name(self.releases().find(is_called)?)), false).ok()?;
        Some(format!("{command} --to {}", quote(to)))
    }

    /// The Releases that a Rollback may go to without force, in the order in which it tries them.
    pub(crate) fn destinations(&self, from: &'a Release) -> Vec<&'a Release> {
        let mut line = self.line();
        // Leave out the digests that another member's rollback has skipped, even if this target has not
        // followed that rollback yet.
        for (_, block) in self.peers.iter().flat_map(|peer| &peer.blocks) {
            let place = |version: &str| line.iter().position(|one| tag(one) == version);
            let to = block
                .to
                .as_ref()
                .and_then(|to| place(&to.tag))
                .filter(|_| version(from).is_digest());
            if let Some((to, left)) = to.zip(place(&block.from.tag)).filter(|(to, left)| to < left)
            {
                line.drain(to + 1..left);
            }
        }
        if let Some(place) = line.iter().position(|one| is_same(one, from)) {
            line.truncate(place);
        }
        let rank = self.rank(from);
        let is_eligible = |release: &&Release| {
            is_proven(release)
                && !self.rank(release).is_above(&rank)
                && !self.is_blocked_in_group(release)
                && !self.history.is_active(release)
                && self.has_our_images(release)
        };
        line.into_iter().rev().filter(is_eligible).collect()
    }

    /// Whether any observed Release has this name, whatever its target.
    pub(crate) fn is_name_taken(&self, wanted: &str) -> bool {
        self.observed.releases.value().is_some_and(|all| all.iter().any(|one| name(one) == wanted))
    }

    /// Whether a Release has the fixed tag without a digest. Going there would deploy the newest push.
    pub(crate) fn floats(&self, release: &Release) -> bool {
        images(release).iter().any(|image| self.config.repo.is_unpinned(&image.asked))
    }

    fn has_our_images(&self, release: &Release) -> bool {
        self.config.containers.iter().all(|container| {
            let image = self.image_in(release, container);
            image.is_some_and(|image| self.is_of_repository(container, &image.asked))
        })
    }

    /// Anybody who can write a Release can put any registry host into it, and the same path on another
    /// host is not necessarily a mirror.
    fn has_permitted_registries(&self, release: &Release) -> bool {
        images(release).iter().all(|image| match &self.neighbours.registries {
            Registries::Listed { refused } => !refused.contains(&image.asked),
            Registries::OfLiveImages => self.uses_registry_of(&image.asked),
        })
    }
}
