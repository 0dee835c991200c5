//! Collects what the stores hold for one key, so that a reconcile can plan without their lock.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use belay_api::{
    AnnotationPrefix, Release, ReleaseTarget, Rollback, annotations::AnnotationKey,
    target::TargetStatus,
};
use belay_engine::{
    group::Group,
    observed::{Accuracy, ClaimFacts},
};

use super::{Contents, Stores, records::Record as _, workloads::Workload};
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
    pub(crate) target: Option<TargetId>,
    /// The target name, or the default name if the annotation is invalid and that name is free.
    pub(crate) release_target_name: Option<Arc<str>>,
    /// The ReleaseTarget under `release_target_name`.
    pub(crate) release_target: Option<Arc<ReleaseTarget>>,
    /// ReleaseTargets that still name the workload, although its target was renamed or it is no
    /// longer followed.
    pub(crate) former_targets: Vec<Arc<ReleaseTarget>>,
    pub(crate) releases: Vec<Arc<Release>>,
    pub(crate) rollbacks: Vec<Arc<Rollback>>,
    /// Describes each object of the target or its group that cannot be read.
    pub(crate) unreadable: Vec<String>,
    /// The older workload with the same target name, as `Kind/name`.
    pub(crate) duplicate_of: Option<String>,
    /// The older workload with the same ScaledObject, as `Kind/name`.
    pub(crate) scaled_object_owner: Option<String>,
    /// The KEDA pauses that this key must renew or end. A claim is the set of annotations by which
    /// Belay marks a ScaledObject's pause as its own.
    pub(crate) claims: Vec<Arc<ClaimFacts>>,
    /// Other targets whose rollouts are under way.
    pub(crate) rolling_elsewhere: BTreeSet<TargetId>,
    /// Tags of the same repository that failed on other targets of the namespace.
    pub(crate) failed_elsewhere: Vec<String>,
    /// For each tag of the same repository, one other target in the namespace that was rolled back
    /// from that tag.
    pub(crate) rolled_back_elsewhere: BTreeMap<String, String>,
    pub(crate) group: Arc<Group>,
    /// How accurate `rolling_elsewhere` and `failed_elsewhere` are.
    pub(crate) accuracy_elsewhere: Accuracy,
}

impl Snapshot {
    /// The status in the ReleaseTarget.
    pub(crate) fn stored_status(&self) -> Option<&TargetStatus> {
        self.release_target.as_ref()?.status.as_ref()
    }
}

impl Contents {
    /// Builds the cheap part of a snapshot, without Releases, Rollbacks or neighbours.
    pub(super) fn partial_snapshot(&self, key: &Key, prefix: &AnnotationPrefix) -> Snapshot {
        let mut snapshot = Snapshot::default();
        match key {
            Key::Target(id) => {
                snapshot.workload = self.workloads.owner(id).cloned();
                snapshot.target = Some(id.clone());
                snapshot.release_target_name = Some(id.name.clone());
                snapshot.claims.extend(self.claims.of_target(id).cloned());
            }
            Key::Workload(id) => {
                snapshot.former_targets = self.former_targets(id, prefix);
                // A workload that owns a target is planned under that target's key.
                let Some(workload) = self.workloads.get(id) else { return snapshot };
                if self.key_of(id) != *key {
                    return snapshot;
                }

                snapshot.workload = Some(workload.clone());
                snapshot.target = workload.target_id();
                snapshot.release_target_name = self.release_target_id(workload).map(|id| id.name);
                let owner = snapshot.target.as_ref().and_then(|id| self.workloads.owner(id));
                snapshot.duplicate_of = owner.map(|owner| owner.kind_and_name());
            }
            Key::ScaledObject(id) => {
                // If a workload names the ScaledObject, that workload's key is responsible for the
                // claim.
                if self.workloads.of_scaled_object(id).next().is_none() {
                    snapshot.claims.extend(self.claims.without_target(id).cloned());
                }
            }
        }

        if let Some(name) = &snapshot.release_target_name {
            snapshot.release_target =
                self.release_targets.get(&NamespacedName::new(key.namespace(), name));
        }
        snapshot
    }

    pub(super) fn snapshot(&mut self, key: &Key, prefix: &AnnotationPrefix) -> Snapshot {
        let mut snapshot = self.partial_snapshot(key, prefix);
        if let Some(workload) = &snapshot.workload {
            snapshot.group = self.group(workload);
        }
        if let Some(id) = &snapshot.target {
            snapshot.releases = self.releases.of_target(id, &snapshot.group);
            snapshot.rollbacks = self.rollbacks.of_target(id).cloned().collect();
            snapshot.unreadable = self.unreadable_objects(id);
        }
        if let Some(workload) = snapshot.workload.clone() {
            self.add_scaled_object(&mut snapshot, &workload);
            self.add_neighbours(&mut snapshot, &workload);
        }
        snapshot
    }

    /// Adds who owns the workload's ScaledObject. The owner must also end a pause on it whose claim
    /// names no target.
    fn add_scaled_object(&self, snapshot: &mut Snapshot, workload: &Workload) {
        let Some(object) = workload.scaled_object_id() else { return };
        match self.workloads.scaled_object_owner(&object) {
            Some(owner) if owner.id != workload.id => {
                snapshot.scaled_object_owner = Some(owner.kind_and_name());
            }
            _ => {
                if let Some(claim) = self.claims.without_target(&object) {
                    snapshot.claims.insert(0, claim.clone());
                }
            }
        }
    }

    /// Adds the facts that depend on other targets.
    fn add_neighbours(&self, snapshot: &mut Snapshot, workload: &Workload) {
        let Some(id) = &snapshot.target else { return };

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
        let is_other_followed_target =
            |other: &TargetId| other != id && self.workloads.owner(other).is_some();
        snapshot.rolling_elsewhere = self
            .releases
            .rolling()
            .filter(|other| is_other_followed_target(other))
            .cloned()
            .collect();

        if let Some(repo) = &workload.repo {
            // Leave out the members of this target's group: a failure on one of them blocks the
            // version for the whole group anyway.
            let members = self.target_and_peers(id);
            snapshot.failed_elsewhere = self.releases.failed_elsewhere(&members, repo);
            snapshot.rolled_back_elsewhere = self.releases.rolled_back(id, repo, |other| {
                is_other_followed_target(other) && !members.contains(other)
            });
        }
    }

    /// Until all Releases are listed, estimates the rollouts and failures of other targets from
    /// their ReleaseTargets. It assumes the worst: every busy target is rolling out, and all of its
    /// candidates have failed.
    pub(super) fn estimate_neighbours(&self, snapshot: &mut Snapshot, prefix: &AnnotationPrefix) {
        let Some(workload) = &snapshot.workload else { return };
        snapshot.accuracy_elsewhere = Accuracy::AtWorst;
        let release_key = prefix.key(AnnotationKey::Release);

        for other in self.workloads.all().filter(|other| other.id != workload.id) {
            let Some(id) = other.target_id() else { continue };
            let release_target = self.release_targets.get(&id);
            let shares_repository =
                other.id.namespace == workload.id.namespace && other.repo == workload.repo;
            let Some(status) = release_target.as_ref().and_then(|stored| stored.status.as_ref())
            else {
                // Belay has updated this workload, but there is no status to estimate from.
                if other.facts.annotations.contains_key(&release_key) {
                    snapshot.accuracy_elsewhere = Accuracy::Unknown;
                }
                continue;
            };

            let is_busy = self.priority(&id, prefix) != Priority::Routine;
            if shares_repository {
                // `from` is the highest tag that a block covers.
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

    /// The ReleaseTarget in which a workload reports.
    fn release_target_id(&self, workload: &Workload) -> Option<TargetId> {
        let id = workload.reports_to()?;

        // A workload with an invalid target name may use its default name only while that is free.
        if workload.target.is_none() && self.workloads.owner(&id).is_some() {
            return None;
        }
        Some(id)
    }

    /// The ReleaseTargets that name a workload although it no longer reports in them.
    fn former_targets(
        &self,
        id: &WorkloadId,
        prefix: &AnnotationPrefix,
    ) -> Vec<Arc<ReleaseTarget>> {
        let current = self.workloads.get(id).and_then(|workload| self.release_target_id(workload));

        let mut former = Vec::new();
        for release_target in self.release_targets.of_workload(id) {
            // An operator with another prefix follows other annotations, and keeps its own
            // ReleaseTargets.
            let status = release_target.status.as_ref();
            let stored_prefix = status.and_then(|status| status.annotation_prefix.as_deref());
            let is_ours = stored_prefix.is_none_or(|stored| stored == prefix.as_str());

            let is_current =
                current.as_ref().is_some_and(|current| *current.name == *release_target.target());
            if is_ours && !is_current {
                former.push(release_target);
            }
        }
        former
    }
}

impl Stores {
    pub(crate) fn snapshot(&self, key: &Key) -> Snapshot {
        let mut snapshot = self.contents().snapshot(key, &self.prefix);
        if self.is_listing() {
            self.contents().estimate_neighbours(&mut snapshot, &self.prefix);
        }
        snapshot
    }

    /// The cheap part of a snapshot: no Releases, Rollbacks or neighbours.
    pub(crate) fn partial_snapshot(&self, key: &Key) -> Snapshot {
        self.contents().partial_snapshot(key, &self.prefix)
    }
}
