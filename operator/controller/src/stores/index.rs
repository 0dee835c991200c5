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
    Contents,
    claims::{ClaimChange, ClaimOwner},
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
    /// ReleaseTargets that still name the workload, although its target was renamed or it is no
    /// longer followed.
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
    /// For each tag of the same repository, one other target in the namespace that was rolled back
    /// from that tag.
    pub(crate) rolled_back: BTreeMap<String, String>,
    pub(crate) group: Arc<Group>,
    /// How accurate `rolling_elsewhere` and `failed_elsewhere` are.
    pub(crate) accuracy: Accuracy,
}

impl Contents {
    /// Builds the cheap part of a snapshot, without Releases, Rollbacks or neighbours.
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
                let Some(workload) = self.workloads.get(id) else { return snapshot };
                if self.key_of(id) != *key {
                    return snapshot;
                }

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

    /// Adds the facts that depend on other workloads and targets.
    fn add_neighbours(&self, snapshot: &mut Snapshot, workload: &Workload) {
        if let Some(object) = workload.scaled_object_id() {
            match self.workloads.scaled_object_owner(&object) {
                Some(owner) if owner.id != workload.id => {
                    snapshot.scaled_object_of = Some(owner.kind_and_name());
                }
                _ => {
                    let without_target = self.claims.without_target(&object).cloned();
                    snapshot.claims.splice(..0, without_target);
                }
            }
        }

        let Some(id) = &snapshot.id else { return };
        // A Rollback may name another target's Release. The plan needs that Release to reject the
        // Rollback for the right reason.
        let named = snapshot.rollbacks.iter().map(|rollback| &*rollback.spec.to_release_ref.name);
        let of_other_targets: BTreeMap<_, _> = named
            .filter_map(|name| self.releases.get(&id.sibling(name)))
            .filter(|release| release.config().target_name != *id.name)
            .map(|release| (release.metadata.name.clone(), release))
            .collect();
        snapshot.releases.extend(of_other_targets.into_values());

        // Without a workload nothing rolls out, whatever the Releases say.
        let is_elsewhere =
            |other: &&TargetId| *other != id && self.workloads.owner(other).is_some();
        snapshot.rolling_elsewhere =
            self.releases.rolling().filter(is_elsewhere).cloned().collect();
        if let Some(repo) = &workload.repo {
            // Leave out the members of this target's group: a failure on one of them blocks the
            // version for the whole group anyway.
            snapshot.failed_elsewhere = self.releases.failed_elsewhere(&self.with_peers(id), repo);
            snapshot.rolled_back =
                self.releases.rolled_back(id, repo, |other| is_elsewhere(&other));
        }
    }

    /// Until all Releases are listed, estimates the rollouts and failures of other targets from
    /// their ReleaseTargets. It assumes the worst: every busy target is rolling out, and all of its
    /// candidates have failed.
    pub(super) fn estimate_neighbours(&self, snapshot: &mut Snapshot, prefix: &AnnotationPrefix) {
        let Some(own) = &snapshot.workload else { return };
        snapshot.accuracy = Accuracy::AtWorst;
        let release_key = prefix.key(AnnotationKey::Release);

        for other in self.workloads.all().filter(|other| other.id != own.id) {
            let Some(id) = other.target_id() else { continue };
            let record = self.targets.get(&id);
            let shares_repository =
                other.id.namespace == own.id.namespace && other.repo == own.repo;
            let Some(status) = record.as_ref().and_then(|record| record.status.as_ref()) else {
                // Belay has updated this workload, but there is no status to estimate from.
                if other.facts.annotations.contains_key(&release_key) {
                    snapshot.accuracy = Accuracy::Unknown;
                }
                continue;
            };

            let is_busy = self.priority(&id, prefix) != Priority::Routine;
            if shares_repository {
                let blocked = status.blocked.iter().map(|block| block.from.clone());
                snapshot.failed_elsewhere.extend(blocked);
                if is_busy {
                    let tried = status.candidates.iter().map(|candidate| candidate.tag.clone());
                    snapshot.failed_elsewhere.extend(tried);
                }
            }
            if is_busy {
                snapshot.rolling_elsewhere.insert(id);
            }
        }
    }

    /// How urgent a target's reconcile is. This reads no Releases, because they are costly to
    /// unpack and may not be listed yet.
    pub(super) fn priority(&self, target: &TargetId, prefix: &AnnotationPrefix) -> Priority {
        let has_ended =
            |rollback: &Rollback| rollback.status.as_ref().is_some_and(RollbackStatus::is_terminal);
        let group = self.with_peers(target);
        if group.iter().flat_map(|id| self.rollbacks.of(id)).any(|rollback| !has_ended(rollback)) {
            return Priority::Rollback;
        }
        if self.is_unsettled(target, prefix) { Priority::Rollout } else { Priority::Routine }
    }

    /// Whether a target is rolling out, has failed, or lacks available pods.
    fn is_unsettled(&self, target: &TargetId, prefix: &AnnotationPrefix) -> bool {
        let Some(workload) = self.workloads.owner(target) else { return false };
        let Some(record) = self.targets.get(target) else { return false };
        let Some(status) = &record.status else { return false };

        let is_progressing = find(&status.conditions, "Progressing")
            .is_some_and(|progressing| progressing.status == "True");
        let has_failed = find(&status.conditions, "Ready")
            .is_some_and(|ready| ready.reason.parse().ok() == Some(TargetReadyReason::Failed));
        // Belay applies the image before it writes the status.
        let applied = workload.facts.annotations.get(&prefix.key(AnnotationKey::Release));
        let has_just_begun = applied.is_some() && applied != status.active.as_ref();
        let rollout = &workload.facts.rollout;
        is_progressing || has_failed || has_just_begun || rollout.available < rollout.wanted
    }

    /// The ReleaseTarget in which a workload reports.
    fn record_id(&self, workload: &Workload) -> Option<TargetId> {
        let is_free = |id: &TargetId| self.workloads.owner(id).is_none();
        workload.reports_to().filter(|id| workload.target.is_some() || is_free(id))
    }

    /// The ReleaseTargets that name a workload although it no longer reports in them.
    fn former_records(
        &self,
        id: &WorkloadId,
        prefix: &AnnotationPrefix,
    ) -> Vec<Arc<ReleaseTarget>> {
        let current = self.workloads.get(id).and_then(|workload| self.record_id(workload));
        let is_former = |record: &Arc<ReleaseTarget>| {
            // An operator with another prefix follows other annotations, and keeps its own records.
            let record_prefix =
                record.status.as_ref().and_then(|status| status.annotation_prefix.as_deref());
            record_prefix.is_none_or(|record_prefix| record_prefix == prefix.as_str())
                && current.as_ref().is_none_or(|current| *current.name != *record.target())
        };
        self.targets.of_workload(id).filter(is_former).collect()
    }

    /// The key under which a workload is planned: its target if it owns one, or else its own.
    pub(super) fn key_of(&self, id: &WorkloadId) -> Key {
        let target = self.workloads.get(id).and_then(|workload| workload.target_id());
        let is_owner =
            |target: &TargetId| self.workloads.owner(target).is_some_and(|owner| owner.id == *id);
        match target {
            Some(target) if is_owner(&target) => Key::Target(target),
            _ => Key::Workload(id.clone()),
        }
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
        let mut keys = old.as_ref().map(|old| self.related_keys(old)).unwrap_or_default();
        if !self.workloads.put(id, new) {
            return BTreeSet::new();
        }

        let new = self.workloads.get(id).cloned();
        let changes_group = group_of(old.as_deref()) != group_of(new.as_deref());
        let changes_target = old.as_ref().and_then(|old| old.target.as_ref())
            != new.as_ref().and_then(|new| new.target.as_ref());

        for workload in old.iter().chain(&new) {
            keys.extend(self.related_keys(workload));
            if changes_group || changes_target {
                self.list_targets(workload);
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

    /// The key that must renew or end a claim.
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
        if change.affects_rollout || !keys.is_empty() {
            keys.extend(self.workloads.of_scaled_object(id).map(|id| self.key_of(id)));
        }
        keys
    }
}

/// The group that a workload is a member of. One that is being deleted is a member of none.
fn group_of(workload: Option<&Workload>) -> Option<NamespacedName> {
    workload.filter(|workload| !workload.facts.deleting)?.group_id()
}
