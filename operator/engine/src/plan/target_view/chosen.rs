//! Answers questions about the versions that people have chosen with `deploy`.

use belay_api::Release;

use super::Target;
use crate::{
    deploy::{Chosen, OrdinaryTags},
    history::tag,
};

impl<'a> Target<'a> {
    pub(super) fn find_choices(&self) -> Vec<(&'a Release, Chosen)> {
        let of_peers = self.peers.iter().filter_map(|peer| peer.active);
        let choices = self.releases().chain(of_peers).filter_map(|release| {
            let chosen = Chosen::from_release(release, &self.operator.prefix)?;
            chosen.applies_to(release).then_some((release, chosen))
        });
        choices.collect()
    }

    pub(crate) fn choice_of(&self, version: &str) -> Option<&Chosen> {
        let (_, chosen) = self.choices.iter().find(|(release, _)| tag(release) == version)?;
        Some(chosen)
    }

    /// The tags that a Release counts as, if its own are not of the kind that the target follows.
    pub(super) fn counts_as(&self, release: &Release) -> Option<&OrdinaryTags> {
        self.choice_of(tag(release))?.counts_as.as_ref()
    }

    /// A Release's tag, or the one that it counts as.
    pub(crate) fn ordinary_tag<'s>(&'s self, release: &'s Release) -> &'s str {
        match self.counts_as(release) {
            Some(tags) => tags.release_tag.as_ref().unwrap_or(&tags.image_tag),
            None => tag(release),
        }
    }

    /// Whether a person has chosen the running version although the present hold was in place.
    pub(crate) fn was_deployed_past_hold(&self) -> bool {
        let accepted = self.request.as_ref().and_then(|request| request.acceptance());
        self.active.is_some_and(|active| self.choice_of(tag(active)).is_some())
            && accepted
                .is_some_and(|accepted| accepted.knows_hold(self.workload, &self.operator.prefix))
    }

    /// Whether a person has asked for this version, with `allow` or with `deploy`.
    pub(crate) fn is_asked_for(&self, version: &str) -> bool {
        let request = self.request.as_ref().filter(|request| request.refusal().is_none());
        self.unused_allow() == Some(version)
            || request.is_some_and(|request| request.tag == version)
    }
}
