//! What the watches have seen: followed workloads and the objects that belong to them.
//!
//! Only what a pass needs is kept. A workload is kept as the facts about it, and only while it is
//! followed; the Deployments of everyone else are dropped as they arrive. Whatever changes here asks
//! for a pass over the workloads that it concerns, through [`Change`].

mod claims;
mod index;
mod packed;
mod records;
mod releases;
mod runs;
mod version;
mod watched_release;
mod workloads;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError},
};

use belay_adapters::cluster::{PauseKeys, ScaledObject};
use belay_api::{AnnotationPrefix, AutomatedRollbackPolicy, Release, ReleaseTarget, Rollback};
use belay_engine::{
    analysis::Run,
    observed::{ClaimFacts, PipelineFacts},
    placement::{NodeFacts, Placement},
};
use k8s_openapi::api::{apps::v1::Deployment, core::v1::Node};
use kube::ResourceExt as _;
use tokio::time::Instant;

use self::{
    claims::Claims,
    records::{Record as _, Records},
    workloads::Workloads,
};
pub(crate) use self::{
    index::CachedTarget, records::TargetId, watched_release::WatchedRelease, workloads::Workload,
};
use crate::key::Key;

/// What the stores ask for when something changed.
pub(crate) type Change = Box<dyn Fn(&Key) + Send + Sync>;

/// The kinds that are watched, and how their events reach the stores.
pub(crate) trait Kept: kube::Resource<DynamicType = ()> + Sized {
    /// For a kind that a cluster need not have: what follows if it cannot be listed.
    const IF_MISSING: Option<&str> = None;
    /// Objects of a page. Few, because a page is in memory as a whole, and most of it is dropped at once.
    const PAGE: u32 = 25;

    /// Its namespace and name.
    fn id(&self) -> (String, String) {
        (self.namespace().unwrap_or_default(), self.name_any())
    }
    /// It was added or modified, or is the newer answer to a write.
    fn put(self, stores: &Stores);
    /// It is gone.
    fn remove(stores: &Stores, namespace: &str, name: &str);
    /// The namespaces and names of all that are kept.
    fn names(stores: &Stores) -> Vec<(String, String)>;
}

/// Everything that was seen.
pub(crate) struct Stores {
    prefix: AnnotationPrefix,
    pause: PauseKeys,
    inner: Mutex<Inner>,
    change: Change,
    /// Called when a Release stops being rolled out, or becomes healthy: others may have waited.
    freed: OnceLock<Box<dyn Fn() + Send + Sync>>,
}

#[derive(Default)]
struct Inner {
    workloads: Workloads,
    releases: releases::Releases,
    rollbacks: Records<Rollback>,
    targets: Records<ReleaseTarget>,
    policies: Records<AutomatedRollbackPolicy>,
    runs: runs::Runs,
    nodes: BTreeMap<String, NodeFacts>,
    claims: Claims,
}

impl Stores {
    pub(crate) fn new(prefix: AnnotationPrefix, pause: PauseKeys, change: Change) -> Self {
        Self { prefix, pause, inner: Mutex::default(), change, freed: OnceLock::new() }
    }

    /// Says, once, what to call when others may go on.
    pub(crate) fn when_freed(&self, freed: impl Fn() + Send + Sync + 'static) {
        let _ = self.freed.set(Box::new(freed));
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn changed(&self, keys: impl IntoIterator<Item = Key>) {
        for key in keys {
            (self.change)(&key);
        }
    }

    /// The same, and with `frees` the targets that wait for others may go on.
    fn changed_and_freed(&self, frees: bool, keys: Vec<Key>) {
        let frees = frees && !keys.is_empty();
        self.changed(keys);
        if frees && let Some(freed) = self.freed.get() {
            freed();
        }
    }

    /// Whether a workload has this target.
    pub(crate) fn is_followed(&self, target: &TargetId) -> bool {
        index::is_followed(&self.inner(), target)
    }

    /// The policies and AnalysisRuns of a target.
    pub(crate) fn automation(&self, target: &TargetId) -> (Vec<AutomatedRollbackPolicy>, Vec<Run>) {
        let inner = self.inner();
        (inner.policies.of(target).map(|one| (**one).clone()).collect(), inner.runs.of(target))
    }

    /// The records of a target, if no workload has it.
    pub(crate) fn unfollowed(&self, target: &TargetId) -> Option<PipelineFacts> {
        index::unfollowed(&self.inner(), target)
    }

    /// The pauses that are claimed for a target, or stand on a ScaledObject, that no workload has.
    pub(crate) fn unfollowed_claims(&self, target: &TargetId) -> Vec<Arc<ClaimFacts>> {
        index::unfollowed_claims(&self.inner(), target)
    }

    /// When a ScaledObject was last seen to change in what a rollout depends on; what was read of it
    /// before is out of date.
    pub(crate) fn scaler_changed(&self, namespace: &str, name: &str) -> Option<Instant> {
        self.inner().claims.changed(&(namespace.to_owned(), name.to_owned()))
    }

    /// All pauses that are claimed.
    pub(crate) fn claims(&self) -> Vec<Arc<ClaimFacts>> {
        self.inner().claims.all().map(|(_, claim)| claim.clone()).collect()
    }

    /// What has to be looked at where a pause is claimed.
    pub(crate) fn claimed(&self) -> Vec<Key> {
        let inner = self.inner();
        let mut keys: Vec<Key> =
            inner.claims.all().flat_map(|(whose, _)| index::of_claim(&inner, &whose)).collect();
        keys.sort();
        keys.dedup();
        keys
    }

    /// What is known of one workload and all that belongs to it, at one moment.
    pub(crate) fn look(&self, key: &Key) -> CachedTarget {
        index::look(&self.inner(), key, &self.prefix)
    }

    /// The same without its neighbours.
    pub(crate) fn target(&self, key: &Key) -> CachedTarget {
        index::target(&self.inner(), key, &self.prefix)
    }

    /// An object as the API server answered to a write, unless the watch has shown a newer one.
    pub(crate) fn put<K: Kept>(&self, object: K) {
        object.put(self);
    }

    /// An object that was deleted.
    pub(crate) fn forget<K: Kept>(&self, namespace: &str, name: &str) {
        K::remove(self, namespace, name);
    }

    /// A Release by namespace and name.
    pub(crate) fn release(&self, namespace: &str, name: &str) -> Option<Arc<Release>> {
        self.inner().releases.get(namespace, name)
    }

    /// A Rollback by namespace and name.
    pub(crate) fn rollback(&self, namespace: &str, name: &str) -> Option<Arc<Rollback>> {
        self.inner().rollbacks.get(namespace, name)
    }

    /// All followed workloads.
    pub(crate) fn keys(&self) -> Vec<Key> {
        self.inner().workloads.keys().cloned().collect()
    }

    /// The reason of each target that is stalled.
    pub(crate) fn stalled(&self) -> Vec<String> {
        let inner = self.inner();
        let stalled = inner.targets.all().filter_map(|(_, target)| {
            let conditions = &target.status.as_ref()?.conditions;
            let stalled = belay_api::conditions::find(conditions, "Stalled")?;
            (stalled.status == "True").then(|| stalled.reason.clone())
        });
        stalled.collect()
    }

    /// How many targets run an older image that Helm or a person put back.
    pub(crate) fn reverted(&self) -> usize {
        let inner = self.inner();
        let blocks = inner.targets.all().filter_map(|(_, target)| {
            let name = target.metadata.name.as_deref()?;
            belay_engine::reverted::reverted(name, target.status.as_ref()?)
        });
        blocks.count()
    }

    /// The platforms of the nodes that pods can run on.
    pub(crate) fn platforms(&self, placement: &Placement) -> BTreeSet<(String, String)> {
        self.inner()
            .nodes
            .values()
            .filter(|node| placement.allows(node))
            .filter_map(|node| node.platform.clone())
            .collect()
    }
}

impl Kept for Deployment {
    fn put(self, stores: &Stores) {
        let workload = Workload::of(&self, &stores.prefix);
        let (namespace, name) = Kept::id(&self);
        let key = Key::new(&namespace, &name);
        let goes = workload.is_none();
        let keys = index::put_workload(&mut stores.inner(), &key, workload);
        stores.changed_and_freed(goes, keys);
    }

    fn remove(stores: &Stores, namespace: &str, name: &str) {
        let key = Key::new(namespace, name);
        let keys = index::put_workload(&mut stores.inner(), &key, None);
        stores.changed_and_freed(true, keys);
    }

    fn names(stores: &Stores) -> Vec<(String, String)> {
        let inner = stores.inner();
        inner
            .workloads
            .keys()
            .map(|key| (key.namespace().to_owned(), key.name().to_owned()))
            .collect()
    }
}

macro_rules! record {
    ($kind:ty, $records:ident $(, $if_missing:literal)?) => {
        impl Kept for $kind {
            $(const IF_MISSING: Option<&str> = Some($if_missing);)?

            fn put(mut self, stores: &Stores) {
                // Nothing decides by it, and it is as large as the rest.
                self.metadata.managed_fields = None;
                self.shrink(&stores.prefix);
                let mut inner = stores.inner();
                let concerned = inner.$records.put(self);
                let keys = index::concerned(&inner, concerned);
                drop(inner);
                stores.changed(keys);
            }

            fn remove(stores: &Stores, namespace: &str, name: &str) {
                let mut inner = stores.inner();
                let concerned = inner.$records.remove(namespace, name);
                let keys = index::concerned(&inner, concerned);
                drop(inner);
                stores.changed(keys);
            }

            fn names(stores: &Stores) -> Vec<(String, String)> {
                stores.inner().$records.names()
            }
        }
    };
}

record!(Rollback, rollbacks);
record!(ReleaseTarget, targets);
record!(AutomatedRollbackPolicy, policies, "no policy acts");

impl Kept for ScaledObject {
    const IF_MISSING: Option<&str> = Some("nothing is paused or resumed");

    fn put(self, stores: &Stores) {
        let mut inner = stores.inner();
        let id = Kept::id(&self);
        let changed = inner.claims.put(id.clone(), &self, &stores.pause);
        let keys = index::concerned_by_pause(&inner, &id, &changed);
        drop(inner);
        stores.changed(keys);
    }

    fn remove(stores: &Stores, namespace: &str, name: &str) {
        let mut inner = stores.inner();
        let id = (namespace.to_owned(), name.to_owned());
        let changed = inner.claims.remove(&id);
        let keys = index::concerned_by_pause(&inner, &id, &changed);
        drop(inner);
        stores.changed(keys);
    }

    fn names(stores: &Stores) -> Vec<(String, String)> {
        stores.inner().claims.names()
    }
}

impl Kept for Node {
    fn put(self, stores: &Stores) {
        stores.inner().nodes.insert(self.metadata.name.clone().unwrap_or_default(), self.into());
    }

    fn remove(stores: &Stores, _namespace: &str, name: &str) {
        stores.inner().nodes.remove(name);
    }

    fn names(stores: &Stores) -> Vec<(String, String)> {
        stores.inner().nodes.keys().map(|name| (String::new(), name.clone())).collect()
    }
}

#[cfg(test)]
mod pause_tests;
#[cfg(test)]
mod tests;
