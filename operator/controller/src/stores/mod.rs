//! The caches that the watches fill: followed workloads and the objects that belong to them.
//!
//! Only what a reconcile needs is kept. A followed workload is reduced to its facts, and all other
//! workloads are dropped as they arrive. Each change queues the keys that it affects.

mod claims;
mod groups;
mod index;
mod multimap;
mod packed;
mod records;
mod releases;
mod runs;
mod version;
mod watched_release;
mod watched_workload;
mod workloads;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError},
    time::Duration,
};

use belay_adapters::cluster::{PauseKeys, ScaledObject};
use belay_api::{AnnotationPrefix, AutomatedRollbackPolicy, Release, ReleaseTarget, Rollback};
use belay_engine::{
    analysis::Run,
    observed::ClaimFacts,
    placement::{NodeFacts, Placement},
    slim::Node,
    workload::{WorkloadKind, WorkloadObject},
};
use tokio::time::Instant;

use self::{
    claims::Claims,
    records::{Record as _, Records},
    workloads::Workloads,
};
pub(crate) use self::{
    index::Snapshot, watched_release::WatchedRelease, watched_workload::WatchedWorkload,
    workloads::Workload,
};
use crate::{
    key::{Key, NamespacedName, TargetId, WorkloadId},
    queue::Priority,
};

/// Queues a key that a change affects, after a delay.
pub(crate) type Enqueue = Box<dyn Fn(&Key, Duration) + Send + Sync>;

/// A kind that is watched, and how its events reach the stores.
pub(crate) trait Cached: kube::Resource<DynamicType = ()> + Sized {
    /// For an optional kind, this says in the log what happens if it cannot be listed.
    const IF_MISSING: Option<&str> = None;
    /// The page size of a list. It is small, because each page is held in memory as a whole,
    /// although the stores keep little of it.
    const PAGE_SIZE: u32 = 25;
    /// Whether reconciles may start before the first list of this kind has ended.
    const WARMS_UP: bool = false;

    /// Stores an object from the watch or from the response to a write, unless a newer one is
    /// known.
    fn put(self, stores: &Stores);
    fn remove(stores: &Stores, id: &NamespacedName);
    /// All stored objects of this kind.
    fn names(stores: &Stores) -> Vec<NamespacedName>;
    /// Called when a list has ended.
    fn listed(_stores: &Stores) {}
}

pub(crate) struct Stores {
    prefix: AnnotationPrefix,
    pause: PauseKeys,
    contents: Mutex<Contents>,
    enqueue: Enqueue,
    /// The keys to queue when the first list of Releases ends. `None` afterwards.
    until_listed: Mutex<Option<BTreeSet<Key>>>,
    /// Called when a rollout ends or a Release becomes healthy, which other targets may wait for.
    freed: OnceLock<Box<dyn Fn() + Send + Sync>>,
}

/// Everything that the stores hold, behind one lock.
#[derive(Default)]
struct Contents {
    workloads: Workloads,
    releases: releases::Releases,
    rollbacks: Records<Rollback>,
    targets: Records<ReleaseTarget>,
    policies: Records<AutomatedRollbackPolicy>,
    runs: runs::Runs,
    nodes: BTreeMap<String, NodeFacts>,
    claims: Claims,
    groups: groups::Groups,
}

impl Stores {
    pub(crate) fn new(prefix: AnnotationPrefix, pause: PauseKeys, enqueue: Enqueue) -> Self {
        let until_listed = Mutex::new(Some(BTreeSet::new()));
        Self {
            prefix,
            pause,
            contents: Mutex::default(),
            enqueue,
            until_listed,
            freed: OnceLock::new(),
        }
    }

    /// Sets, once, the callback that wakes targets which wait for others.
    pub(crate) fn when_freed(&self, freed: impl Fn() + Send + Sync + 'static) {
        let _ = self.freed.set(Box::new(freed));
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
    pub(crate) fn target_changed(&self, target: Option<TargetId>) {
        let Some(target) = target else { return };
        let mut contents = self.contents();
        contents.forget_target(&target);
        let keys = contents.keys_of_target(&target);
        drop(contents);
        self.enqueue_all(&keys);
    }

    fn wake_waiting(&self) {
        if let Some(freed) = self.freed.get() {
            freed();
        }
    }

    /// Stores a workload from the watch or from the response to an apply.
    pub(crate) fn put_object(&self, object: &WorkloadObject) {
        let id = WorkloadId::new(object.kind, NamespacedName::of(&object.metadata));
        self.put_workload(&id, Workload::of(object, &self.prefix));
    }

    fn put_workload(&self, id: &WorkloadId, workload: Option<Workload>) {
        let is_removed = workload.is_none();
        let keys = self.contents().put_workload(id, workload);
        self.enqueue_all(&keys);
        if is_removed && !keys.is_empty() {
            self.wake_waiting();
        }
    }

    /// Returns whether the first list of Releases is still running. If so, its end queues the key.
    pub(crate) fn requeue_when_listed(&self, key: &Key) -> bool {
        let mut keys = self.until_listed.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(keys) = keys.as_mut() else { return false };
        keys.insert(key.clone());
        true
    }

    fn is_listing(&self) -> bool {
        self.until_listed.lock().unwrap_or_else(PoisonError::into_inner).is_some()
    }

    fn releases_listed(&self) {
        let keys = self.until_listed.lock().unwrap_or_else(PoisonError::into_inner).take();
        self.enqueue_all(&keys.unwrap_or_default());
    }

    /// A target and the other members of its group.
    pub(crate) fn with_peers(&self, target: &TargetId) -> Vec<TargetId> {
        self.contents().with_peers(target)
    }

    /// The namespaces that have followed workloads.
    pub(crate) fn namespaces(&self) -> BTreeSet<Arc<str>> {
        self.contents().workloads.all().map(|workload| workload.id.namespace.clone()).collect()
    }

    /// The keys of a namespace's followed workloads.
    pub(crate) fn keys_in(&self, namespace: &str) -> BTreeSet<Key> {
        self.contents().keys_where(|workload| *workload.id.namespace == *namespace)
    }

    pub(crate) fn priority(&self, key: &Key) -> Priority {
        match key.target() {
            Some(id) => self.contents().priority(id, &self.prefix),
            None => Priority::Routine,
        }
    }

    /// The key's priority in the work queue.
    pub(crate) fn queue_priority(&self, key: &Key) -> Priority {
        let is_unpacked = key.target().is_some_and(|id| self.contents().releases.is_unpacked(id));
        match self.priority(key) {
            Priority::Routine if is_unpacked => Priority::Unpacked,
            priority => priority,
        }
    }

    pub(crate) fn snapshot(&self, key: &Key) -> Snapshot {
        let mut snapshot = self.contents().snapshot(key, &self.prefix);
        if self.is_listing() {
            self.contents().estimate_neighbours(&mut snapshot, &self.prefix);
        }
        snapshot
    }

    /// The cheap part of a snapshot: no Releases, Rollbacks or neighbours.
    pub(crate) fn outline(&self, key: &Key) -> Snapshot {
        self.contents().outline(key, &self.prefix)
    }

    pub(crate) fn release_count(&self, target: &TargetId) -> usize {
        self.contents().releases.count(target)
    }

    pub(crate) fn rollbacks_of(&self, target: &TargetId) -> Vec<Arc<Rollback>> {
        self.contents().rollbacks.of(target).cloned().collect()
    }

    /// The key of the followed workload with this name, or else of the followed target with it.
    pub(crate) fn find(&self, name: &NamespacedName) -> Option<Key> {
        let contents = self.contents();
        let mut ids = WorkloadKind::ALL.into_iter().map(|kind| WorkloadId::new(kind, name.clone()));
        let workload = ids
            .find_map(|id| contents.workloads.get(&id))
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

    /// The policies and AnalysisRuns of a target.
    pub(crate) fn automation(&self, target: &TargetId) -> (Vec<AutomatedRollbackPolicy>, Vec<Run>) {
        let contents = self.contents();
        let policies = contents.policies.of(target).map(|policy| (**policy).clone()).collect();
        (policies, contents.runs.of(target))
    }

    /// When a ScaledObject last changed in a way that affects a rollout. Earlier reads are stale.
    pub(crate) fn scaler_changed(&self, id: &NamespacedName) -> Option<Instant> {
        self.contents().claims.changed(id)
    }

    pub(crate) fn claims(&self) -> Vec<Arc<ClaimFacts>> {
        self.contents().claims.all().map(|(_, claim)| claim.clone()).collect()
    }

    /// The keys that are responsible for a pause.
    pub(crate) fn keys_with_claims(&self) -> BTreeSet<Key> {
        let contents = self.contents();
        contents.claims.all().map(|(owner, _)| contents.key_of_claim(&owner)).collect()
    }

    /// Stores the response to a write, unless the watch has shown a newer version.
    pub(crate) fn put<K: Cached>(&self, object: K) {
        object.put(self);
    }

    /// Removes an object that the operator has deleted.
    pub(crate) fn remove<K: Cached>(&self, namespace: &str, name: &str) {
        K::remove(self, &NamespacedName::new(namespace, name));
    }

    pub(crate) fn release(&self, namespace: &str, name: &str) -> Option<Arc<Release>> {
        self.contents().releases.get(&NamespacedName::new(namespace, name))
    }

    pub(crate) fn rollback(&self, namespace: &str, name: &str) -> Option<Arc<Rollback>> {
        self.contents().rollbacks.get(&NamespacedName::new(namespace, name))
    }

    pub(crate) fn workload_count(&self) -> usize {
        self.contents().workloads.len()
    }

    pub(crate) fn all_targets(&self) -> Vec<Arc<ReleaseTarget>> {
        self.contents().targets.all().cloned().collect()
    }

    pub(crate) fn all_rollbacks(&self) -> Vec<Arc<Rollback>> {
        self.contents().rollbacks.all().cloned().collect()
    }

    /// The platforms of the nodes that pods can run on.
    pub(crate) fn platforms(&self, placement: &Placement) -> BTreeSet<(String, String)> {
        self.contents()
            .nodes
            .values()
            .filter(|node| placement.allows(node))
            .filter_map(|node| node.platform.clone())
            .collect()
    }
}

/// Implements [`Cached`] for a kind that is kept in the field `$records` of [`Contents`].
macro_rules! record {
    ($kind:ty, $records:ident $(, $if_missing:literal)?) => {
        impl Cached for $kind {
            $(const IF_MISSING: Option<&str> = Some($if_missing);)?
            const PAGE_SIZE: u32 = 250;

            fn put(mut self, stores: &Stores) {
                // No decision needs `managedFields`, and they are as large as the rest of the
                // object.
                self.metadata.managed_fields = None;
                self.shrink(&stores.prefix);
                let target = stores.contents().$records.put(self);
                stores.target_changed(target);
            }

            fn remove(stores: &Stores, id: &NamespacedName) {
                let target = stores.contents().$records.remove(id);
                stores.target_changed(target);
            }

            fn names(stores: &Stores) -> Vec<NamespacedName> {
                stores.contents().$records.names()
            }
        }
    };
}

record!(Rollback, rollbacks);
record!(ReleaseTarget, targets);
record!(AutomatedRollbackPolicy, policies, "no policy acts");

impl Cached for ScaledObject {
    const IF_MISSING: Option<&str> = Some("nothing is paused or resumed");

    fn put(self, stores: &Stores) {
        let id = NamespacedName::of(&self.metadata);
        let mut contents = stores.contents();
        let change = contents.claims.put(id.clone(), &self, &stores.pause);
        let keys = contents.keys_of_scaled_object(&id, &change);
        drop(contents);
        stores.enqueue_all(&keys);
    }

    fn remove(stores: &Stores, id: &NamespacedName) {
        let mut contents = stores.contents();
        let change = contents.claims.remove(id);
        let keys = contents.keys_of_scaled_object(id, &change);
        drop(contents);
        stores.enqueue_all(&keys);
    }

    fn names(stores: &Stores) -> Vec<NamespacedName> {
        stores.contents().claims.names()
    }
}

impl Cached for Node {
    fn put(self, stores: &Stores) {
        stores.contents().nodes.insert(self.metadata.name.clone().unwrap_or_default(), self.into());
    }

    fn remove(stores: &Stores, id: &NamespacedName) {
        stores.contents().nodes.remove(&*id.name);
    }

    fn names(stores: &Stores) -> Vec<NamespacedName> {
        stores.contents().nodes.keys().map(|name| NamespacedName::new("", name)).collect()
    }
}

#[cfg(test)]
mod pause_tests;
#[cfg(test)]
mod tests;
