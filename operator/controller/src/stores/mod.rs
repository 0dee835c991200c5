//! The caches that the watches fill: followed workloads and the objects that belong to them.
//!
//! Only what a reconcile needs is kept. A followed workload is reduced to its facts, and all other
//! workloads are dropped as they arrive. Each change puts the keys that it affects into the work
//! queue. `arrivals` decides what enters the stores.

mod arrivals;
mod by_kind;
mod claims;
mod group_cache;
mod groups;
mod keys;
mod multimap;
mod nodes;
mod objects;
mod packed;
mod priority;
mod progress;
mod records;
mod releases;
mod runs;
mod snapshot;
mod unreadable;
mod version;
mod watched_workload;
mod workloads;

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError},
    time::Duration,
};

use belay_adapters::cluster::PauseKeys;
use belay_api::{AnnotationPrefix, AutomatedRollbackPolicy, Release, ReleaseTarget, Rollback};
use belay_engine::{
    analysis::AnalysisRunFacts, observed::ClaimFacts, placement::SchedulingNode,
    workload::WorkloadKind,
};
use tokio::time::Instant;

pub(crate) use self::{
    arrivals::{Answer, Watched},
    objects::{CachedKind, Kind, Object},
    snapshot::Snapshot,
    version::Revision,
    watched_workload::WatchedWorkload,
    workloads::Workload,
};
use self::{claims::Claims, records::Records, workloads::Workloads};
use crate::{
    key::{Key, NamespacedName, TargetId, WorkloadId},
    queue::Priority,
};

/// Queues a key that a change affects, after a delay.
pub(crate) type EnqueueFn = Box<dyn Fn(&Key, Duration) + Send + Sync>;

pub(crate) struct Stores {
    prefix: AnnotationPrefix,
    pause_keys: PauseKeys,
    /// It is locked before `contents`.
    progress: Mutex<HashMap<Kind, progress::Progress>>,
    contents: Mutex<Contents>,
    enqueue: EnqueueFn,
    /// The keys to queue when the first list of Releases ends. `None` afterwards.
    waiting_for_releases: Mutex<Option<BTreeSet<Key>>>,
    /// Called when a rollout ends or a Release becomes healthy, which other targets may wait for.
    wake_waiting: OnceLock<Box<dyn Fn() + Send + Sync>>,
}

/// Everything that the stores hold, behind one lock.
#[derive(Default)]
struct Contents {
    workloads: Workloads,
    releases: releases::Releases,
    rollbacks: Records<Rollback>,
    release_targets: Records<ReleaseTarget>,
    policies: Records<AutomatedRollbackPolicy>,
    analysis_runs: runs::Runs,
    nodes: BTreeMap<String, SchedulingNode>,
    /// The annotations with which operators claim their pauses of KEDA's ScaledObjects.
    claims: Claims,
    groups: group_cache::Groups,
    unreadable: unreadable::UnreadableObjects,
}

impl Stores {
    pub(crate) fn new(prefix: AnnotationPrefix, pause_keys: PauseKeys, enqueue: EnqueueFn) -> Self {
        let waiting_for_releases = Mutex::new(Some(BTreeSet::new()));
        Self {
            prefix,
            pause_keys,
            progress: Mutex::default(),
            contents: Mutex::default(),
            enqueue,
            waiting_for_releases,
            wake_waiting: OnceLock::new(),
        }
    }

    /// Sets, once, the callback that wakes targets which wait for others.
    pub(crate) fn set_wake_waiting(&self, wake_waiting: impl Fn() + Send + Sync + 'static) {
        // Only a second call fails, and it is safe to ignore.
        let _ = self.wake_waiting.set(Box::new(wake_waiting));
    }

    fn contents(&self) -> MutexGuard<'_, Contents> {
        self.contents.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn enqueue_all(&self, keys: &BTreeSet<Key>) {
        for key in keys {
            (self.enqueue)(key, Duration::ZERO);
        }
    }

    /// Queues the keys that a change to one of a target's objects affects. Does nothing for `None`.
    fn on_target_change(&self, target: Option<TargetId>) {
        let Some(target) = target else { return };
        let mut contents = self.contents();
        contents.forget_target(&target);
        let keys = contents.keys_of_target(&target);
        drop(contents);

        self.enqueue_all(&keys);
    }

    fn wake_waiting(&self) {
        if let Some(wake_waiting) = self.wake_waiting.get() {
            wake_waiting();
        }
    }

    fn put_workload(&self, id: &WorkloadId, workload: Option<Workload>) {
        let is_removed = workload.is_none();
        let keys = self.contents().put_workload(id, workload);
        self.enqueue_all(&keys);

        // A rollout ends with its workload, so a target that waits for the limit on concurrent
        // rollouts may start. If no key is affected, the workload was not in the store.
        if is_removed && !keys.is_empty() {
            self.wake_waiting();
        }
    }

    /// Returns whether the first list of Releases is still running. If so, its end queues the key.
    pub(crate) fn requeue_when_listed(&self, key: &Key) -> bool {
        let mut keys = self.waiting_for_releases.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(keys) = keys.as_mut() else { return false };
        keys.insert(key.clone());
        true
    }

    /// Whether the first list of Releases is still running.
    fn is_listing(&self) -> bool {
        self.waiting_for_releases.lock().unwrap_or_else(PoisonError::into_inner).is_some()
    }

    fn finish_release_list(&self) {
        let keys = self.waiting_for_releases.lock().unwrap_or_else(PoisonError::into_inner).take();
        self.enqueue_all(&keys.unwrap_or_default());
    }

    /// A target and the other members of its group.
    pub(crate) fn target_and_peers(&self, target: &TargetId) -> Vec<TargetId> {
        self.contents().target_and_peers(target)
    }

    /// The namespaces that have followed workloads.
    pub(crate) fn namespaces(&self) -> BTreeSet<Arc<str>> {
        self.contents().workloads.all().map(|workload| workload.id.namespace.clone()).collect()
    }

    /// The keys of a namespace's followed workloads.
    pub(crate) fn keys_in(&self, namespace: &str) -> BTreeSet<Key> {
        self.contents().keys_where(|workload| *workload.id.namespace == *namespace)
    }

    /// How urgent the key's reconcile is.
    pub(crate) fn priority(&self, key: &Key) -> Priority {
        match key.target() {
            Some(id) => self.contents().priority(id, &self.prefix),
            None => Priority::Routine,
        }
    }

    /// The key's priority in the work queue. Besides its urgency, this considers whether the
    /// reconcile is cheaper now than later. Releases are kept compressed, so it is cheaper while
    /// the target's Releases are still unpacked.
    pub(crate) fn queue_priority(&self, key: &Key) -> Priority {
        let is_unpacked = key.target().is_some_and(|id| self.contents().releases.is_unpacked(id));
        match self.priority(key) {
            Priority::Routine if is_unpacked => Priority::Unpacked,
            priority => priority,
        }
    }

    pub(crate) fn release_count(&self, target: &TargetId) -> usize {
        self.contents().releases.count(target)
    }

    pub(crate) fn rollbacks_of(&self, target: &TargetId) -> Vec<Arc<Rollback>> {
        self.contents().rollbacks.of_target(target).cloned().collect()
    }

    /// The key of the followed workload with this name, or else of the followed target with it.
    pub(crate) fn find_key(&self, name: &NamespacedName) -> Option<Key> {
        let contents = self.contents();
        let workload = WorkloadKind::ALL
            .into_iter()
            .find_map(|kind| contents.workloads.get(&WorkloadId::new(kind, name.clone())))
            .or_else(|| contents.workloads.owner(name))?;
        Some(contents.key_of(&workload.id))
    }

    /// Whether a workload has this target.
    pub(crate) fn is_followed(&self, target: &TargetId) -> bool {
        self.contents().workloads.owner(target).is_some()
    }

    /// The workload that has this target.
    pub(crate) fn workload(&self, target: &TargetId) -> Option<Arc<Workload>> {
        self.contents().workloads.owner(target).cloned()
    }

    pub(crate) fn policies_of(&self, target: &TargetId) -> Vec<AutomatedRollbackPolicy> {
        self.contents().policies.of_target(target).map(|policy| (**policy).clone()).collect()
    }

    pub(crate) fn analysis_runs_of(&self, target: &TargetId) -> Vec<AnalysisRunFacts> {
        self.contents().analysis_runs.of_target(target)
    }

    /// When a ScaledObject last changed in a way that affects a rollout. Earlier reads are stale.
    pub(crate) fn scaler_changed_at(&self, id: &NamespacedName) -> Option<Instant> {
        self.contents().claims.changed_at(id)
    }

    /// The claims on all paused ScaledObjects, including those of other operators.
    pub(crate) fn all_claims(&self) -> Vec<Arc<ClaimFacts>> {
        self.contents().claims.all().map(|(_, claim)| claim.clone()).collect()
    }

    /// The keys that are responsible for a pause.
    pub(crate) fn keys_with_claims(&self) -> BTreeSet<Key> {
        let contents = self.contents();
        contents.claims.all().map(|(owner, _)| contents.key_of_claim(&owner)).collect()
    }

    pub(crate) fn release(&self, namespace: &str, name: &str) -> Option<Arc<Release>> {
        self.contents().releases.get(&NamespacedName::new(namespace, name))
    }

    pub(crate) fn rollback(&self, namespace: &str, name: &str) -> Option<Arc<Rollback>> {
        self.contents().rollbacks.get(&NamespacedName::new(namespace, name))
    }

    pub(crate) fn policy(
        &self,
        namespace: &str,
        name: &str,
    ) -> Option<Arc<AutomatedRollbackPolicy>> {
        self.contents().policies.get(&NamespacedName::new(namespace, name))
    }

    pub(crate) fn workload_count(&self) -> usize {
        self.contents().workloads.len()
    }

    pub(crate) fn all_targets(&self) -> Vec<Arc<ReleaseTarget>> {
        self.contents().release_targets.all().cloned().collect()
    }

    pub(crate) fn all_rollbacks(&self) -> Vec<Arc<Rollback>> {
        self.contents().rollbacks.all().cloned().collect()
    }
}

#[cfg(test)]
mod order_tests;
#[cfg(test)]
mod pause_tests;
#[cfg(test)]
mod tests;
