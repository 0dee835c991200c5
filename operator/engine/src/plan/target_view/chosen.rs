//! Answers questions about the versions that people have chosen with `deploy`.

use belay_api::Release;

use super::Target;
use crate::{
    deploy::{Chosen, OrdinaryTags, correct_miscounts},
    history::tag,
    selection::ChosenTag,
    version::Version,
};

impl<'a> Target<'a> {
    pub(super) fn find_choices(&self) -> Vec<(&'a Release, Chosen)> {
        let of_peers = self.peers.iter().filter_map(|peer| peer.active);
        let choices = self.releases().chain(of_peers).filter_map(|release| {
            let chosen = Chosen::from_release(release, &self.operator.prefix)?;
            chosen.applies_to(release).then_some((release, chosen))
        });
        let mut choices: Vec<_> = choices.collect();
        correct_miscounts(&mut choices, &self.settings.tag_pattern);
        choices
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
        self.counts_as(release).map_or(tag(release), OrdinaryTags::tag)
    }

    /// The running tag, if it counts as another one.
    pub(crate) fn running_choice(&self) -> Option<ChosenTag<'a>> {
        let tag = tag(self.active?);
        let chosen = self.choice_of(tag).filter(|chosen| chosen.counts_as.is_some())?;
        Some(ChosenTag { tag, is_preview: chosen.is_preview() })
    }

    /// The version that Belay 0.3.0 counted the running tag as by mistake, until a person has run
    /// `deploy` again.
    pub(crate) fn miscount(&self) -> Option<&Version> {
        let accepted = self.request.as_ref().and_then(|request| request.acceptance());
        if accepted.is_some_and(|accepted| accepted.ends_miscount) {
            return None;
        }
        self.choice_of(tag(self.active?))?.miscounted_as.as_ref()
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
