//! Joins the stores: the objects that belong to a key, and the keys that a changed object affects.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use belay_api::{
    AnnotationPrefix, Release, ReleaseTarget, Rollback, annotations::AnnotationKey,
    conditions::find, reasons::TargetReadyReason, rollback::RollbackStatus,
};
use belay_engine::{
    group::Group,
    observed::{Accuracy, ClaimFacts},
};

use super::{
    Inner,
    claims::{Changed, ClaimOwner},
    records::Record as _,
    workloads::Workload,
};
use crate::{
    key::{Key, NamespacedName, TargetId, WorkloadId},
    queue::Priority,
};

/// Everything that the stores hold for one key, at one moment.
#[derive(Default)]
pub(crate) struct Snapshot {
    /// The workload to plan for.
    pub(crate) workload: Option<Arc<Workload>>,
    /// The target. `None` for a workload whose target annotation is invalid.
    pub(crate) id: Option<TargetId>,
    /// The target name, or the default name if the annotation is invalid and that name is free.
    pub(crate) record_name: Option<Arc<str>>,
    /// The ReleaseTarget under `record_name`.
    pub(crate) record: Option<Arc<ReleaseTarget>>,
    /// ReleaseTargets that still name the workload, although its target was renamed or it is no longer
    /// followed.
    pub(crate) former: Vec<Arc<ReleaseTarget>>,
    pub(crate) releases: Vec<Arc<Release>>,
    pub(crate) rollbacks: Vec<Arc<Rollback>>,
    /// The older workload with the same target name, as `Kind/name`.
    pub(crate) duplicate_of: Option<String>,
    /// The older workload with the same ScaledObject, as `Kind/name`.
    pub(crate) scaled_object_of: Option<String>,
    /// The pauses that this key must renew or end.
    pub(crate) claims: Vec<Arc<ClaimFacts>>,
    /// Other targets whose rollouts are under way.
    pub(crate) rolling_elsewhere: BTreeSet<TargetId>,
    /// Tags of the same repository that failed on other targets of the namespace.
    pub(crate) failed_elsewhere: Vec<String>,
    /// For each tag of the same repository, one other target in the namespace that was rolled back from that
    /// tag.
    pub(crate) rolled_back: BTreeMap<String, String>,
    pub(crate) group: Arc<Group>,
    /// How accurate `rolling_elsewhere` and `failed_elsewhere` are.
    pub(crate) accuracy: Accuracy,
}

impl Inner {
    pub(super) fn outline(&self, key: &Key, prefix: &AnnotationPrefix) -> Snapshot {
        let mut snapshot = Snapshot::default();
        match key {
            Key::Target(id) => {
                snapshot.workload = self.workloads.owner(id).cloned();
                snapshot.id = Some(id.clone());
                snapshot.record_name = Some(id.name.clone());
                snapshot.claims.extend(self.claims.of(id).cloned());
            }
            Key::Workload(id) => {
                snapshot.former = self.former_records(id, prefix);
                // A workload that owns a target is planned under that target's key.
                let workload = self.workloads.get(id).filter(|_| self.key_of(id) == *key);
                let Some(workload) = workload else { return snapshot };
                snapshot.workload = Some(workload.clone());
                snapshot.id = workload.target_id();
                snapshot.record_name = self.record_id(workload).map(|id| id.name);
                let owner = snapshot.id.as_ref().and_then(|id| self.workloads.owner(id));
                snapshot.duplicate_of = owner.map(|owner| owner.kind_and_name());
            }
            Key::ScaledObject(id) => {
                if self.workloads.of_scaled_object(id).next().is_none() {
                    snapshot.claims.extend(self.claims.without_target(id).cloned());
                }
            }
        }
        if let Some(name) = &snapshot.record_name {
            snapshot.record = self.targets.get(&NamespacedName::new(key.namespace(), name));
        }
        snapshot
    }

    pub(super) fn snapshot(&mut self, key: &Key, prefix: &AnnotationPrefix) -> Snapshot {
        let mut snapshot = self.outline(key, prefix);
        if let Some(workload) = &snapshot.workload {
            snapshot.group = self.group(workload);
        }
        if let Some(id) = &snapshot.id {
            snapshot.releases = self.releases.of(id, &snapshot.group);
            snapshot.rollbacks = self.rollbacks.of(id).cloned().collect();
        }
        if let Some(workload) = snapshot.workload.clone() {
            self.add_neighbours(&mut snapshot, &workload);
        }
        snapshot
    }

    fn add_neighbours(&self, snapshot: &mut Snapshot, workload: &Workload) {
        if let Some(object) = workload.scaled_object_id() {
            match self.workloads.scaled_object_owner(&object) {
                Some(owner) if owner.id != workload.id => {
                    snapshot.scaled_object_of = Some(owner.kind_and_name());
                }
                _ => {
                    let unnamed = self.claims.without_target(&object).cloned();
                    snapshot.claims.splice(..0, unnamed);
                }
            }
        }
        let Some(id) = &snapshot.id else { return };
        // A Rollback may name another target's Release. The plan needs that Release to reject the Rollback
        // for the right reason.
        let named = snapshot.rollbacks.iter().map(|rollback| &*rollback.spec.to_release_ref.name);
        let foreign: BTreeMap<_, _> = named
            .filter_map(|name| self.releases.get(&id.sibling(name)))
            .filter(|release| release.config().target_name != *id.name)
            .map(|release| (release.metadata.name.clone(), release))
            .collect();
        snapshot.releases.extend(foreign.into_values());
        // Without a workload nothing rolls out, whatever the Releases say.
        let is_elsewhere =
            |other: &&TargetId| *other != id && self.workloads.owner(other).is_some();
        snapshot.rolling_elsewhere =
            self.releases.rolling().filter(is_elsewhere).cloned().collect();
        if let Some(repo) = &workload.repo {
            // Leave out the members of this target's group: a failure on one of them blocks the version for
            // the whole group anyway.
            snapshot.failed_elsewhere = self.releases.failed_elsewhere(&self.with_peers(id), repo);
            snapshot.rolled_back =
                self.releases.rolled_back(id, repo, |other| is_elsewhere(&other));
        }
    }

    /// Until all Releases are listed, estimates the rollouts and failures of other targets from their
    /// ReleaseTargets. It assumes the worst: every busy target is rolling out, and all of its candidates
    /// have failed.
    pub(super) fn estimate_neighbours(&self, snapshot: &mut Snapshot, prefix: &AnnotationPrefix) {
        let Some(own) = &snapshot.workload else { return };
        snapshot.accuracy = Accuracy::AtWorst;
        let applied = prefix.key(AnnotationKey::Release);
        for other in self.workloads.all().filter(|other| other.id != own.id) {
            let Some(id) = other.target_id() else { continue };
            let record = self.targets.get(&id);
            let is_near = other.id.namespace == own.id.namespace && other.repo == own.repo;
            let Some(status) = record.as_ref().and_then(|record| record.status.as_ref()) else {
                // Belay has updated this workload, but there is no status to estimate from.
                if other.facts.annotations.contains_key(&applied) {
                    snapshot.accuracy = Accuracy::Unknown;
                }
                continue;
            };
            let is_busy = self.priority(&id, prefix) != Priority::Routine;
            if is_near {
                let tried = status.candidates.iter().filter(|_| is_busy).map(|one| &one.tag);
                let blocked = status.blocked.iter().map(|block| &block.from);
                snapshot.failed_elsewhere.extend(blocked.chain(tried).cloned());
            }
            if is_busy {
                snapshot.rolling_elsewhere.insert(id);
            }
        }
    }

    /// How urgent a target's reconcile is. This reads no Releases, because they are costly to unpack and may
    /// not be listed yet.
    pub(super) fn priority(&self, target: &TargetId, prefix: &AnnotationPrefix) -> Priority {
        let has_ended =
            |one: &Rollback| one.status.as_ref().is_some_and(RollbackStatus::is_terminal);
        let group = self.with_peers(target);
        if group.iter().flat_map(|id| self.rollbacks.of(id)).any(|one| !has_ended(one)) {
            return Priority::Rollback;
        }
        let is_unsettled = || {
            let (workload, record) = (self.workloads.owner(target)?, self.targets.get(target)?);
            let (facts, status) = (&workload.facts, record.status.as_ref()?);
            let applied = facts.annotations.get(&prefix.key(AnnotationKey::Release));
            let condition = |kind| find(&status.conditions, kind);
            Some(
                condition("Progressing").is_some_and(|one| one.status == "True")
                    || condition("Ready").is_some_and(|one| one.reason.parse().ok() == Some(TargetReadyReason::Failed))
                    // A rollout has just begun: Belay applies the image before it writes the status.
                    || applied.is_some() && applied != status.active.as_ref()
                    || facts.rollout.available < facts.rollout.wanted,
            )
        };
        if is_unsettled() == Some(true) { Priority::Rollout } else { Priority::Routine }
    }

    /// The ReleaseTarget in which a workload reports.
    fn record_id(&self, workload: &Workload) -> Option<TargetId> {
        let is_free = |id: &TargetId| self.workloads.owner(id).is_none();
        workload.reports_to().filter(|id| workload.target.is_some() || is_free(id))
    }

    fn former_records(
        &self,
        id: &WorkloadId,
        prefix: &AnnotationPrefix,
    ) -> Vec<Arc<ReleaseTarget>> {
        let current = self.workloads.get(id).and_then(|workload| self.record_id(workload));
        let is_former = |record: &Arc<ReleaseTarget>| {
            // An operator with another prefix follows other annotations, and keeps its own records.
            let named = record.status.as_ref().and_then(|one| one.annotation_prefix.as_deref());
            named.is_none_or(|named| named == prefix.as_str())
                && current.as_ref().is_none_or(|current| *current.name != *record.target())
        };
        self.targets.of_workload(id).filter(is_former).collect()
    }

    /// The key under which a workload is planned: its target if it owns one, or else its own.
    pub(super) fn key_of(&self, id: &WorkloadId) -> Key {
        let target = self.workloads.get(id).and_then(|workload| workload.target_id());
        match target.filter(|one| self.workloads.owner(one).is_some_and(|owner| owner.id == *id)) {
            Some(target) => Key::Target(target),
            None => Key::Workload(id.clone()),
        }
    }

    pub(super) fn keys_where(&self, holds: impl Fn(&Workload) -> bool) -> BTreeSet<Key> {
        self.workloads.all().filter(|one| holds(one)).map(|one| self.key_of(&one.id)).collect()
    }

    /// The keys that a change to one of a target's objects affects.
    pub(super) fn keys_of_target(&self, target: &TargetId) -> BTreeSet<Key> {
        let mut keys: BTreeSet<_> =
            self.workloads.naming(target).map(|id| self.key_of(id)).collect();
        keys.insert(Key::Target(target.clone()));
        // The ReleaseTarget may still name a workload that has left it.
        let named = self.targets.get(target).and_then(|record| record.workload());
        let has_left = |id: &WorkloadId| self.workloads.naming(target).all(|other| other != id);
        keys.extend(named.filter(has_left).map(Key::Workload));
        keys
    }

    /// Stores or removes a workload, and returns the keys that are affected.
    pub(super) fn put_workload(&mut self, id: &WorkloadId, new: Option<Workload>) -> BTreeSet<Key> {
        let old = self.workloads.get(id).cloned();
        let mut keys = old.as_ref().map(|old| self.keys_near(old)).unwrap_or_default();
        if !self.workloads.put(id, new) {
            return BTreeSet::new();
        }
        let new = self.workloads.get(id).cloned();
        let membership = |workload: &Option<Arc<Workload>>| {
            workload.as_ref().filter(|one| !one.facts.deleting).and_then(|one| one.group_id())
        };
        let target = |workload: &Option<Arc<Workload>>| workload.as_ref()?.target.clone();
        for workload in old.iter().chain(&new) {
            keys.extend(self.keys_near(workload));
            if membership(&old) != membership(&new) || target(&old) != target(&new) {
                self.list_targets(workload);
            }
            self.groups.forget(workload);
            // Only one workload owns a target, so this change may give the target's objects to another
            // workload with the same target name, or take them away.
            if let Some(target) = workload.reports_to() {
                self.forget_target(&target);
            }
            if membership(&old) != membership(&new) {
                self.groups.start_over(workload);
                keys.extend(self.members(workload).map(|one| self.key_of(&one.id)));
            }
        }
        keys
    }

    /// The keys that share a target, a ReleaseTarget or a ScaledObject with a workload.
    fn keys_near(&self, workload: &Workload) -> BTreeSet<Key> {
        let target = workload.reports_to();
        let mut keys = target.map(|target| self.keys_of_target(&target)).unwrap_or_default();
        keys.insert(self.key_of(&workload.id));
        for record in self.targets.of_workload(&workload.id) {
            keys.extend(self.keys_of_target(&workload.id.sibling(record.target())));
        }
        if let Some(object) = workload.scaled_object_id() {
            keys.extend(self.workloads.of_scaled_object(&object).map(|id| self.key_of(id)));
            if self.claims.without_target(&object).is_some() {
                keys.insert(self.key_of_claim(&ClaimOwner::ScaledObject(object)));
            }
        }
        keys
    }

    pub(super) fn key_of_claim(&self, owner: &ClaimOwner) -> Key {
        match owner {
            ClaimOwner::Target(id) => Key::Target(id.clone()),
            ClaimOwner::ScaledObject(id) => match self.workloads.scaled_object_owner(id) {
                Some(workload) => self.key_of(&workload.id),
                None => Key::ScaledObject(id.clone()),
            },
        }
    }

    pub(super) fn keys_of_scaled_object(
        &self,
        id: &NamespacedName,
        changed: &Changed,
    ) -> BTreeSet<Key> {
        let mut keys: BTreeSet<_> =
            changed.claims.iter().map(|one| self.key_of_claim(one)).collect();
        if changed.matters || !keys.is_empty() {
            keys.extend(self.workloads.of_scaled_object(id).map(|id| self.key_of(id)));
        }
        keys
    }
}
