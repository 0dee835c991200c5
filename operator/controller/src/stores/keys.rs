//! Finds the keys that a changed object affects. A key is the subject of one reconcile.
//!
//! One object can concern several keys. For example, when a workload is deleted, a younger one with
//! the same target name takes the target over, and must be reconciled too.

use std::collections::BTreeSet;

use super::{
    Contents,
    claims::{ClaimChange, ClaimOwner},
    records::Record as _,
    workloads::Workload,
};
use crate::key::{Key, NamespacedName, TargetId, WorkloadId};

impl Contents {
    /// The key under which a workload is planned. That is its target, if it owns one.
    pub(super) fn key_of(&self, id: &WorkloadId) -> Key {
        if let Some(workload) = self.workloads.get(id)
            && let Some(target) = workload.target_id()
            && self.workloads.owner(&target).is_some_and(|owner| owner.id == *id)
        {
            return Key::Target(target);
        }
        Key::Workload(id.clone())
    }

    /// The keys of all workloads that match a predicate.
    pub(super) fn keys_where(&self, is_wanted: impl Fn(&Workload) -> bool) -> BTreeSet<Key> {
        self.workloads
            .all()
            .filter(|workload| is_wanted(workload))
            .map(|workload| self.key_of(&workload.id))
            .collect()
    }

    /// The keys that a change to one of a target's objects affects.
    pub(super) fn keys_of_target(&self, target: &TargetId) -> BTreeSet<Key> {
        let mut keys: BTreeSet<_> =
            self.workloads.with_target(target).map(|id| self.key_of(id)).collect();
        keys.insert(Key::Target(target.clone()));

        // The ReleaseTarget may still name a workload that has left it.
        if let Some(release_target) = self.release_targets.get(target)
            && let Some(named) = release_target.workload()
            && self.workloads.with_target(target).all(|id| *id != named)
        {
            keys.insert(Key::Workload(named));
        }
        keys
    }

    /// Stores or removes a workload, and returns the keys that are affected.
    pub(super) fn put_workload(&mut self, id: &WorkloadId, new: Option<Workload>) -> BTreeSet<Key> {
        let old = self.workloads.get(id).cloned();
        // The change may give a target another owner, and so change the keys. They are therefore
        // collected both before and after it.
        let mut keys = old.as_ref().map(|old| self.related_keys(old)).unwrap_or_default();
        let has_changed = self.workloads.put(id, new);
        if !has_changed {
            return BTreeSet::new();
        }

        let new = self.workloads.get(id).cloned();
        let changes_group = group_of(old.as_deref()) != group_of(new.as_deref());
        let changes_target = old.as_ref().and_then(|old| old.target.as_ref())
            != new.as_ref().and_then(|new| new.target.as_ref());

        for workload in old.iter().chain(&new) {
            keys.extend(self.related_keys(workload));
            if changes_group || changes_target {
                self.update_group_targets(workload);
            }
            self.groups.forget(workload);

            // Only one workload owns a target, so this change may give the target's objects to
            // another workload with the same target name, or take them away.
            if let Some(target) = workload.reports_to() {
                self.forget_target(&target);
            }

            if changes_group {
                self.groups.forget_fingerprint(workload);
                keys.extend(self.members(workload).map(|member| self.key_of(&member.id)));
            }
        }
        keys
    }

    /// The keys that share a target, a ReleaseTarget or a ScaledObject with a workload.
    fn related_keys(&self, workload: &Workload) -> BTreeSet<Key> {
        let target = workload.reports_to();
        let mut keys = target.map(|target| self.keys_of_target(&target)).unwrap_or_default();
        keys.insert(self.key_of(&workload.id));

        for release_target in self.release_targets.of_workload(&workload.id) {
            keys.extend(self.keys_of_target(&workload.id.sibling(release_target.target())));
        }

        if let Some(object) = workload.scaled_object_id() {
            keys.extend(self.workloads.of_scaled_object(&object).map(|id| self.key_of(id)));
            if self.claims.without_target(&object).is_some() {
                keys.insert(self.key_of_claim(&ClaimOwner::ScaledObject(object)));
            }
        }
        keys
    }

    /// The key that must renew or end a claim. A claim consists of the annotations with which Belay
    /// marks a pause of a ScaledObject as its own.
    pub(super) fn key_of_claim(&self, owner: &ClaimOwner) -> Key {
        match owner {
            ClaimOwner::Target(id) => Key::Target(id.clone()),
            ClaimOwner::ScaledObject(id) => match self.workloads.scaled_object_owner(id) {
                Some(workload) => self.key_of(&workload.id),
                None => Key::ScaledObject(id.clone()),
            },
        }
    }

    /// The keys that a change of a ScaledObject affects.
    pub(super) fn keys_of_scaled_object(
        &self,
        id: &NamespacedName,
        change: &ClaimChange,
    ) -> BTreeSet<Key> {
        let mut keys: BTreeSet<_> =
            change.owners.iter().map(|owner| self.key_of_claim(owner)).collect();
        // KEDA writes the status at every poll, so a change that affects neither a rollout nor a
        // claim queues nothing.
        if change.affects_rollout || !keys.is_empty() {
            keys.extend(self.workloads.of_scaled_object(id).map(|id| self.key_of(id)));
        }
        keys
    }
}

/// The group that a workload is a member of. One that is being deleted is a member of none.
fn group_of(workload: Option<&Workload>) -> Option<NamespacedName> {
    let workload = workload?;
    if workload.facts.deleting { None } else { workload.group_id() }
}
