//! Tells whether a change to one member of a group affects the other members.
//!
//! During an update all members pass through the same few states. A member's decisions depend on
//! which states occur in the group, not on how many members are in each. So an update changes the
//! fingerprint only a few times, however large the group is.

use std::{
    collections::BTreeMap,
    hash::{DefaultHasher, Hash as _, Hasher as _},
};

use belay_api::{
    AnnotationPrefix, Release, annotations::AnnotationKey, conditions::find, gates::WaitReason,
    reasons::ReleaseReadyReason, target::Gate,
};
use belay_workload::OWN_ANNOTATIONS;

use super::{Peer, Summary};
use crate::{
    approval::pinned_images,
    history::{
        condition, from_release, has_ended, is_healthy, is_same, last_activation, must_roll_back,
        reason, tag,
    },
};

/// Two hashes. They are never stored.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Fingerprint {
    /// The hash of everything that the decisions of another member depend on.
    pub facts: u64,
    /// The hash of the names and messages that another member only quotes in its status.
    pub wording: u64,
}

#[derive(Default)]
struct Hashers {
    facts: DefaultHasher,
    wording: DefaultHasher,
}

impl Fingerprint {
    pub(super) fn of<'a>(members: impl Iterator<Item = &'a Summary>) -> Self {
        let mut states = BTreeMap::<_, Vec<_>>::new();
        for Summary { fingerprint, .. } in members {
            // A member looks for the first other member in a state, and may be the first one
            // itself. So the first two in each state matter.
            let first = states.entry(fingerprint.facts).or_default();
            if first.len() < 2 {
                first.push(fingerprint.wording);
            }
        }

        let mut hashers = Hashers::default();
        for (facts, first) in states {
            (facts, first.len()).hash(&mut hashers.facts);
            first.hash(&mut hashers.wording);
        }
        hashers.finish()
    }

    pub(super) fn of_member(peer: &Peer, summary: &Summary, prefix: &AnnotationPrefix) -> Self {
        let mut hashers = Hashers::default();
        summary.name.hash(&mut hashers.wording);
        hashers.workload(peer, summary, prefix);
        hashers.status(peer);

        // Sort by tag. The Releases arrive sorted by name, and that order differs from member to
        // member.
        let mut releases: Vec<&Release> = peer.releases.iter().map(AsRef::as_ref).collect();
        releases.sort_by_key(|release| tag(release));
        for release in releases {
            let is_active = summary.active.as_ref().is_some_and(|active| is_same(active, release));
            is_active.hash(&mut hashers.facts);
            hashers.release(release, prefix);
        }

        if let Some(rollback) = &peer.rollback {
            (has_ended(rollback), from_release(rollback).is_some()).hash(&mut hashers.facts);
        }
        hashers.finish()
    }
}

impl Hashers {
    fn workload(&mut self, peer: &Peer, summary: &Summary, prefix: &AnnotationPrefix) {
        let workload = &peer.workload;
        let rollout = &workload.rollout;
        (&workload.kind, summary.config.is_some(), rollout.wanted == 0).hash(&mut self.facts);
        workload.lacks_copies.hash(&mut self.facts);

        let own = OWN_ANNOTATIONS.into_iter().chain([AnnotationKey::Target]);
        let own: Vec<_> = own.map(|key| prefix.key(key)).collect();
        for annotation in workload.annotations.iter().filter(|(key, _)| !own.contains(key)) {
            annotation.hash(&mut self.facts);
        }

        if summary.active.is_none() {
            for container in &workload.containers {
                container.live.image.hash(&mut self.facts);
            }
            rollout.is_settled().hash(&mut self.facts);
        }
    }

    fn status(&mut self, peer: &Peer) {
        let Some(status) = &peer.status else { return };
        let wanted = status.wanted.as_ref().map(|wanted| (&wanted.tag, wanted.release.is_some()));
        let waiting = status.waiting.as_ref().and_then(|waiting| waiting.reason.known());
        let has_failed_write = waiting == Some(WaitReason::ApiBackoff);
        (&status.instance, wanted, has_failed_write).hash(&mut self.facts);

        for candidate in &status.candidates {
            let gate = candidate.known_gate();
            let state =
                (gate.is_some_and(Gate::holds_group), gate == Some(Gate::WaitingForMigration));
            (&candidate.tag, state).hash(&mut self.facts);
            if gate != Some(Gate::WaitingForGroup) {
                candidate.message.hash(&mut self.wording);
            }
        }

        let stall = find(&status.conditions, "Stalled");
        stall.map(|stall| &stall.reason).hash(&mut self.facts);
        stall.map(|stall| &stall.message).hash(&mut self.wording);
        let progress = find(&status.conditions, "Progressing");
        let quoted = progress.filter(|progress| has_failed_write || progress.reason == "Migrating");
        quoted.map(|progress| &progress.message).hash(&mut self.wording);
    }

    fn release(&mut self, release: &Release, prefix: &AnnotationPrefix) {
        let last = last_activation(release).map(|last| (last.ordinal, last.end_time.is_some()));
        let has_no_pods = reason(release, "Ready") == Some(ReleaseReadyReason::ScaledToZero);
        let health = (is_healthy(release), must_roll_back(release), has_no_pods);
        // The end of a temporary block shows in this condition.
        let blocked = condition(release, "Blocked").map(|blocked| &blocked.status);
        (tag(release), last, health, blocked).hash(&mut self.facts);
        pinned_images(release, prefix).hash(&mut self.facts);

        let saved = prefix.key(AnnotationKey::SavedStatus);
        let annotations = release.metadata.annotations.iter().flatten();
        for annotation in annotations.filter(|(key, _)| **key != saved) {
            annotation.hash(&mut self.facts);
        }
    }

    fn finish(self) -> Fingerprint {
        Fingerprint { facts: self.facts.finish(), wording: self.wording.finish() }
    }
}
