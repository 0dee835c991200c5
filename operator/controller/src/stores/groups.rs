//! The workloads that a target looks at: its group, and others that follow its repository.

use std::collections::BTreeSet;

use belay_engine::{annotations::Source, observed::Peer};

use super::{Inner, workloads::Workload};
use crate::key::{Key, TargetId};

impl Inner {
    /// The other members, at most as many as the engine needs to see that the group is too large.
    fn others<'a>(&'a self, workload: &'a Workload) -> impl Iterator<Item = &'a Workload> {
        let members = self.workloads.group_of(workload);
        members.filter(|one| one.id != workload.id && !one.facts.deleting).take(Peer::MAX_MEMBERS)
    }

    pub(super) fn peers(&self, workload: &Workload) -> Vec<Peer> {
        let peer = |other: &Workload| {
            // A workload that shares its target name with an older one has no objects of its own.
            let key = self.key_of(&other.id);
            let id = key.target();
            let rollbacks = id.into_iter().flat_map(|id| self.rollbacks.of(id)).cloned();
            let status = id.and_then(|id| self.targets.get(id)?.status.clone());
            let wanted =
                status.as_ref().and_then(|status| status.wanted.as_ref()?.release.as_deref());
            Peer {
                workload: other.facts.clone(),
                releases: id
                    .into_iter()
                    .flat_map(|id| self.releases.for_peers(id, wanted))
                    .collect(),
                status,
                rollback: Peer::current_rollback(rollbacks),
            }
        };
        self.others(workload).map(peer).collect()
    }

    pub(super) fn keys_following(&self, namespace: &str, repo: &Source) -> BTreeSet<Key> {
        let all = self.workloads.all();
        all.filter(|one| *one.id.namespace == *namespace && one.repo.as_ref() == Some(repo))
            .map(|one| self.key_of(&one.id))
            .collect()
    }

    /// A target and the other members of its group.
    pub(super) fn with_peers(&self, target: &TargetId) -> Vec<TargetId> {
        let others = self.workloads.owner(target).into_iter().flat_map(|one| self.others(one));
        [target.clone()].into_iter().chain(others.filter_map(Workload::target_id)).collect()
    }

    pub(super) fn keys_of_peers<'a>(&'a self, workload: &'a Workload) -> impl Iterator<Item = Key> {
        self.others(workload).map(|other| self.key_of(&other.id))
    }
}
