//! Caches each group in the form that the engine reads, and queues its members when the group
//! changes.

use std::{sync::Arc, time::Duration};

use belay_engine::{
    group::{Group, Peer},
    settings::Settings,
};

use super::{Contents, Snapshot, Stores, workloads::Workload};
use crate::key::TargetId;

/// How many members stay in the cache: two groups of the largest size that is read. The limit is
/// low because each member holds Releases that the store otherwise keeps compressed, and only
/// groups that are updating are read often.
const CACHED_MEMBERS: usize = 2 * (Group::MAX_MEMBERS + 1);
/// After a change, the other members are queued with this delay times their number. In a large
/// group, one reconcile then handles many changes.
const DELAY_PER_MEMBER: Duration = Duration::from_millis(10);
/// Like `DELAY_PER_MEMBER`, for a change that affects only the names and messages in the other
/// members' statuses.
const WORDING_DELAY_PER_MEMBER: Duration = Duration::from_millis(200);

impl Contents {
    /// The members of the workload's group. It stops at one more than the limit, which is enough
    /// for the engine to see that the group is too large.
    pub(super) fn members<'a>(
        &'a self,
        workload: &'a Workload,
    ) -> impl Iterator<Item = &'a Workload> {
        let members =
            self.workloads.group_members(workload).filter(|member| !member.facts.deleting);
        members.take(Group::MAX_MEMBERS + 1)
    }

    /// Returns the workload's group. Only the members whose objects have changed are read again.
    pub(super) fn group(&mut self, workload: &Workload) -> Arc<Group> {
        let Some(id) = workload.group_id() else { return Arc::default() };
        if let Some(group) = self.groups.by_name.get(&id) {
            return group.clone();
        }

        // Take the cache out, so that it can be changed while `self` is borrowed.
        let mut cache = std::mem::take(&mut self.groups);
        if cache.members.len() > CACHED_MEMBERS {
            cache.members.clear();
            cache.by_name.clear();
        }

        let peers = self.members(workload).map(|member| {
            let entry = cache.members.entry(member.id.clone());
            entry.or_insert_with(|| self.build_peer(member).into()).clone()
        });
        let group = Arc::new(Group::new(peers.collect()));
        cache.by_name.insert(id, group.clone());
        self.groups = cache;
        group
    }

    fn build_peer(&self, workload: &Workload) -> Peer {
        let key = self.key_of(&workload.id);
        let Some(target) = key.target() else {
            // A workload that shares its target name with an older one has no objects of its own.
            return Peer::new(workload.facts.clone(), None, Vec::new(), std::iter::empty());
        };

        let status = self.release_targets.get(target).and_then(|stored| stored.status.clone());
        // Other members also read the Release that should be running on this target.
        let wanted = status.as_ref().and_then(|status| status.wanted.as_ref());
        let wanted_release = wanted.and_then(|wanted| wanted.release.as_deref());
        let releases = self.releases.for_peers(target, wanted_release);
        let rollbacks = self.rollbacks.of_target(target).cloned();
        Peer::new(workload.facts.clone(), status, releases, rollbacks)
    }

    /// Drops what was derived from the objects of a target.
    pub(super) fn forget_target(&mut self, target: &TargetId) {
        for workload in self.workloads.with_target(target).filter_map(|id| self.workloads.get(id)) {
            self.groups.forget(workload);
        }
    }

    /// A target and the other members of its group.
    pub(super) fn target_and_peers(&self, target: &TargetId) -> Vec<TargetId> {
        let group = self.workloads.owner(target).and_then(|owner| owner.group_id());
        let members = group.and_then(|id| self.groups.targets.get(&id)).into_iter().flatten();
        let peers = members.filter(|other| *other != target);
        std::iter::once(target).chain(peers).cloned().collect()
    }

    /// Updates the targets of the workload's group, after a member has joined, left or changed its
    /// target.
    pub(super) fn update_group_targets(&mut self, workload: &Workload) {
        let Some(id) = workload.group_id() else { return };
        let targets: Vec<_> = self.members(workload).filter_map(Workload::target_id).collect();
        if targets.is_empty() {
            self.groups.targets.remove(&id);
        } else {
            self.groups.targets.insert(id, targets);
        }
    }
}

impl Stores {
    pub(crate) fn group_of(&self, workload: &Workload) -> Arc<Group> {
        self.contents().group(workload)
    }

    /// Queues the other members if the group's fingerprint has changed. No change is missed,
    /// because every change to a member causes a reconcile of that member, which calls this.
    pub(crate) fn wake_peers_if_changed(&self, snapshot: &Snapshot, settings: &Settings) {
        let Some(workload) = &snapshot.workload else { return };
        let Some(id) = workload.group_id() else { return };

        let current = snapshot.group.fingerprint(settings);
        let before = self.contents().groups.fingerprints.insert(id, current);
        // There is none after a member has joined or left, which has queued all members already.
        let Some(before) = before else { return };

        if before.facts != current.facts {
            self.queue_peers(workload, DELAY_PER_MEMBER);
        } else if before.wording != current.wording {
            self.queue_peers(workload, WORDING_DELAY_PER_MEMBER);
        }
    }

    /// Queues the other members after a change that no object stores, such as the result of a dry
    /// run.
    pub(crate) fn wake_peers(&self, workload: &Workload) {
        self.queue_peers(workload, DELAY_PER_MEMBER);
    }

    fn queue_peers(&self, workload: &Workload, delay_per_member: Duration) {
        let contents = self.contents();
        let others = contents.members(workload).filter(|member| member.id != workload.id);
        let keys: Vec<_> = others.map(|member| contents.key_of(&member.id)).collect();
        drop(contents);

        let delay = delay_per_member * u32::try_from(keys.len()).unwrap_or(0);
        for key in &keys {
            (self.enqueue)(key, delay);
        }
    }
}
