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
    AnnotationPrefix, Release,
    annotations::AnnotationKey,
    conditions::find,
    reasons::ReleaseReadyReason,
    target::{Gate, WaitReason},
};
use belay_workload::OWN_ANNOTATIONS;

use super::{MemberSummary, Peer};
use crate::{
    history::{
        condition, from_release_name, has_ended, is_healthy, is_refused, is_same, last_activation,
        must_roll_back, reason, tag,
    },
    stored::approved::pinned_images,
};

/// Changes whenever a change to one member matters to the others. It is never stored.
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
    pub(super) fn from_members<'a>(
        members: impl Iterator<Item = &'a MemberSummary>,
        is_busy_or_stalled: bool,
    ) -> Self {
        let mut wordings_by_state = BTreeMap::<_, Vec<_>>::new();
        for MemberSummary { fingerprint, .. } in members {
            // A member looks for the first other member in a state, and may be the first one
            // itself. So the first two in each state matter.
            let wordings = wordings_by_state.entry(fingerprint.facts).or_default();
            if wordings.len() < 2 {
                wordings.push(fingerprint.wording);
            }
        }

        let mut hashers = Hashers::default();
        is_busy_or_stalled.hash(&mut hashers.facts);
        for (state, wordings) in wordings_by_state {
            (state, wordings.len()).hash(&mut hashers.facts);
            wordings.hash(&mut hashers.wording);
        }
        hashers.finish()
    }

    pub(super) fn from_member(
        peer: &Peer,
        summary: &MemberSummary,
        prefix: &AnnotationPrefix,
    ) -> Self {
        let mut hashers = Hashers::default();
        summary.name.hash(&mut hashers.wording);
        hashers.add_workload(peer, summary, prefix);
        hashers.add_status(peer);

        // Sort by tag. The Releases arrive sorted by name, and that order differs from member to
        // member.
        let mut releases: Vec<&Release> = peer.releases.iter().map(AsRef::as_ref).collect();
        releases.sort_by_key(|release| tag(release));
        for release in releases {
            let is_active = summary.active.as_ref().is_some_and(|active| is_same(active, release));
            is_active.hash(&mut hashers.facts);
            hashers.add_release(release, prefix);
        }

        if let Some(rollback) = &peer.rollback {
            // The name of the Release that it leaves differs from member to member, so only its
            // presence is hashed.
            let has_started = from_release_name(rollback).is_some();
            (has_ended(rollback), has_started, is_refused(rollback)).hash(&mut hashers.facts);
        }
        hashers.finish()
    }
}

impl Hashers {
    fn add_workload(&mut self, peer: &Peer, summary: &MemberSummary, prefix: &AnnotationPrefix) {
        let workload = &peer.workload;
        let rollout = &workload.rollout;
        (&workload.kind, summary.settings.is_some(), rollout.desired_replicas == 0)
            .hash(&mut self.facts);
        workload.lacks_copied_settings.hash(&mut self.facts);
        (summary.is_updated, workload.annotation(prefix, AnnotationKey::Checked))
            .hash(&mut self.facts);
        if let Some(request) = &summary.request {
            let knows_hold =
                request.acceptance().map(|accepted| accepted.knows_hold(workload, prefix));
            (&request.id, request.answer.is_some(), knows_hold).hash(&mut self.facts);
        }

        // These annotations differ from member to member. What others read of them is hashed above.
        let ignored: Vec<_> = OWN_ANNOTATIONS
            .into_iter()
            .chain([AnnotationKey::Target])
            .map(|key| prefix.key(key))
            .collect();
        for annotation in workload.annotations.iter().filter(|(key, _)| !ignored.contains(key)) {
            annotation.hash(&mut self.facts);
        }

        // Without an active Release, only the workload shows what the member runs.
        if summary.active.is_none() {
            for container in &workload.containers {
                container.live.image.hash(&mut self.facts);
            }
            rollout.is_settled().hash(&mut self.facts);
        }
    }

    fn add_status(&mut self, peer: &Peer) {
        let Some(status) = &peer.status else { return };
        let wanted = status.wanted.as_ref().map(|wanted| (&wanted.tag, wanted.release.is_some()));
        let waiting = status.waiting.as_ref().and_then(|waiting| waiting.reason.known());
        let has_failed_write = waiting == Some(WaitReason::ApiBackoff);
        (&status.instance, wanted, has_failed_write).hash(&mut self.facts);

        for candidate in &status.candidates {
            let gate = candidate.known_gate();
            let holds_group = gate.is_some_and(Gate::holds_group);
            let awaits_migration = gate == Some(Gate::WaitingForMigration);
            (&candidate.tag, holds_group, awaits_migration).hash(&mut self.facts);
            // Members do not quote this message, because they would quote each other without end.
            if gate != Some(Gate::WaitingForGroup) {
                candidate.message.hash(&mut self.wording);
            }
        }

        let stall = find(&status.conditions, "Stalled");
        stall.map(|stall| &stall.reason).hash(&mut self.facts);
        stall.map(|stall| &stall.message).hash(&mut self.wording);

        let problem = peer.pod_problem();
        problem.map(|(rank, _)| rank).hash(&mut self.facts);
        problem.map(|(_, message)| message).hash(&mut self.wording);

        // The other members quote this condition only for a failed write or a migration.
        let progress = find(&status.conditions, "Progressing");
        let quoted = progress.filter(|progress| has_failed_write || progress.reason == "Migrating");
        quoted.map(|progress| &progress.message).hash(&mut self.wording);
    }

    fn add_release(&mut self, release: &Release, prefix: &AnnotationPrefix) {
        let last = last_activation(release).map(|last| (last.ordinal, last.end_time.is_some()));
        let has_no_pods = reason(release, "Ready") == Some(ReleaseReadyReason::ScaledToZero);
        let health = (is_healthy(release), must_roll_back(release), has_no_pods);
        // The end of a temporary block shows in this condition.
        let blocked = condition(release, "Blocked").map(|blocked| &blocked.status);
        (tag(release), last, health, blocked).hash(&mut self.facts);
        pinned_images(release, prefix).hash(&mut self.facts);

        // This annotation is only a backup of the status.
        let saved_status = prefix.key(AnnotationKey::SavedStatus);
        let annotations = release.metadata.annotations.iter().flatten();
        for annotation in annotations.filter(|(key, _)| **key != saved_status) {
            annotation.hash(&mut self.facts);
        }
    }

    fn finish(self) -> Fingerprint {
        Fingerprint { facts: self.facts.finish(), wording: self.wording.finish() }
    }
}
