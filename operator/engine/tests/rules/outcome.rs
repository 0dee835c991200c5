//! Helpers that read the results of a test.

use belay_api::{
    Release, Rollback,
    conditions::find,
    release::{Activation, Verdict},
    target::Gate,
};
use belay_engine::stored::blocked::Block;

use crate::case::{Case, name_of};

impl Case {
    pub(crate) fn release_mut(&mut self, tag: &str) -> &mut Release {
        Self::named(self.releases(), &name_of(tag))
    }

    pub(crate) fn has_release(&mut self, tag: &str) -> bool {
        let name = name_of(tag);
        self.releases().iter().any(|release| release.metadata.name.as_ref() == Some(&name))
    }

    /// The last activation of a Release.
    pub(crate) fn last(&mut self, tag: &str) -> Activation {
        self.release_mut(tag).status.clone().unwrap().activations.pop().unwrap()
    }

    pub(crate) fn verdict(&mut self, tag: &str) -> Option<Verdict> {
        self.last(tag).verdict?.known()
    }

    /// The block that a Release carries.
    pub(crate) fn block(&mut self, tag: &str) -> Option<Block> {
        let annotations = self.release_mut(tag).metadata.annotations.clone()?;
        annotations.get("belay.dev/blocked").map(|text| Block::parse(text).unwrap())
    }

    pub(crate) fn set_block(&mut self, tag: &str, block: &Block) {
        let value = block.to_annotation();
        let annotations = self.release_mut(tag).metadata.annotations.get_or_insert_default();
        annotations.insert("belay.dev/blocked".to_owned(), value);
    }

    /// The image that the workload's first container names.
    pub(crate) fn live(&mut self) -> String {
        self.workload().containers[0].live.image.clone()
    }

    /// The reason and the message of a condition of the ReleaseTarget.
    pub(crate) fn condition(&mut self, kind: &str) -> Option<(String, String)> {
        let condition = find(&self.status().conditions, kind)?;
        Some((condition.reason.clone(), condition.message.clone()))
    }

    /// The reason of a condition of the ReleaseTarget.
    pub(crate) fn reason(&mut self, kind: &str) -> Option<String> {
        self.condition(kind).map(|(reason, _)| reason)
    }

    pub(crate) fn stalled(&mut self) -> Option<String> {
        self.reason("Stalled")
    }

    pub(crate) fn message(&mut self, kind: &str) -> String {
        self.condition(kind).map(|(_, message)| message).unwrap_or_default()
    }

    pub(crate) fn gate(&mut self, tag: &str) -> Option<Gate> {
        let candidates = &self.status().candidates;
        let candidate = candidates.iter().find(|candidate| candidate.tag == tag);
        candidate.unwrap_or_else(|| panic!("{tag} is no candidate: {candidates:?}")).known_gate()
    }

    pub(crate) fn rollback(&mut self, name: &str) -> Rollback {
        let rollback = self
            .rollbacks()
            .iter()
            .find(|rollback| rollback.metadata.name.as_deref() == Some(name));
        rollback.unwrap_or_else(|| panic!("there is no Rollback {name}")).clone()
    }

    /// The outcome of a Rollback, which may still be running.
    pub(crate) fn outcome(&mut self, name: &str) -> String {
        let status = self.rollback(name).status.unwrap_or_default();
        find(&status.conditions, "Succeeded")
            .map(|condition| condition.reason.clone())
            .unwrap_or_default()
    }
}
