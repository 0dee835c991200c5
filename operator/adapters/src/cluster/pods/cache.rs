//! The cache of one workload's pods and ReplicaSets.

use std::{
    collections::BTreeMap,
    fmt,
    sync::{Mutex, MutexGuard, PoisonError},
};

use belay_engine::{
    judge::{KindFacts, PodFacts},
    observed::{Fact, WorkloadFacts},
    slim::{Pod, ReplicaSet},
    workload::REVISION_LABEL,
};
use jiff::Timestamp;
use kube::core::ObjectList;

use super::sets::{self, ReplicaSetFacts};
use crate::clock::Clock;

/// The cache, shared between the watches and their readers.
pub(super) struct PodCache {
    clock: Clock,
    workload_uid: String,
    changed: Box<dyn Fn() + Send + Sync>,
    contents: Mutex<PodsAndSets>,
}

#[derive(Debug)]
pub(super) struct PodsAndSets {
    pods: CachedKind<CachedPod>,
    sets: CachedKind<ReplicaSetFacts>,
}

/// A cached pod. Whether it is new is computed on each read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct CachedPod {
    /// The uid of its controller.
    owner: String,
    /// The revision of the StatefulSet that the pod belongs to. Other pods have none.
    revision: Option<String>,
    facts: PodFacts,
}

/// The cached objects of one kind.
#[derive(Debug)]
pub(super) struct CachedKind<T> {
    /// The objects by name, or the reason why they are unknown.
    objects: Result<BTreeMap<String, T>, String>,
    /// When the objects were last updated from the API server.
    read: Timestamp,
    /// How often the objects were listed, or failed to be.
    lists: u64,
    /// The resourceVersion of the newest event or refresh since the last list.
    version: Option<u128>,
    /// A message for users, if the objects are polled instead of watched.
    limitation: Option<String>,
}

/// Where a change of the cache comes from.
#[derive(Clone, Copy)]
enum Origin<'v> {
    /// The list that a watch starts from, or a poll.
    List,
    /// A watch event, with its resourceVersion.
    Event(Option<&'v str>),
    /// A list that was sent while the watch was running. `lists` is the value of
    /// [`CachedKind::lists`] at that time.
    Refresh { lists: u64, version: Option<&'v str> },
}

impl<T> CachedKind<T> {
    fn unlisted(read: Timestamp, kind: &str) -> Self {
        Self {
            objects: Err(format!("{kind} have not been listed yet")),
            read,
            lists: 0,
            version: None,
            limitation: None,
        }
    }

    /// Whether to apply a change from this origin. If so, its resourceVersion is recorded. A
    /// refresh races with the watch, and neither may undo the other, so a change that is older than
    /// the cache is ignored. The resourceVersions of one resource are increasing numbers
    /// (KEP-5504).
    fn admit(&mut self, origin: Origin<'_>) -> bool {
        let version = match origin {
            Origin::List => {
                self.lists += 1;
                None
            }
            Origin::Refresh { lists, .. } if lists != self.lists => return false,
            Origin::Refresh { version, .. } | Origin::Event(version) => version,
        };

        let version = version.and_then(|text| text.parse().ok());
        if version.is_some() && version < self.version {
            return false;
        }
        self.version = version;
        true
    }
}

/// A kind of object that the cache holds.
pub(super) trait Watched: kube::Resource<DynamicType = ()> {
    /// The part of an object that is cached.
    type Cached: PartialEq;

    /// The plural name, for messages.
    const PLURAL: &str;

    /// Extracts the part to cache, or returns `None` to ignore the object.
    fn to_cached(&self, workload_uid: &str) -> Option<Self::Cached>;

    /// Carries information over from the previous version of the same object.
    fn carry_over(_new: &mut Self::Cached, _earlier: &Self::Cached) {}

    /// Selects this kind's part of the cache.
    fn cached_kind(contents: &mut PodsAndSets) -> &mut CachedKind<Self::Cached>;
}

impl Watched for Pod {
    type Cached = CachedPod;

    const PLURAL: &str = "pods";

    fn to_cached(&self, _: &str) -> Option<CachedPod> {
        let owners = self.metadata.owner_references.as_deref().unwrap_or_default();
        let owner = owners.iter().find(|owner| owner.controller == Some(true))?;
        let revision =
            self.metadata.labels.as_ref().and_then(|labels| labels.get(REVISION_LABEL)).cloned();
        Some(CachedPod { owner: owner.uid.clone(), revision, facts: PodFacts::of(self, false) })
    }

    fn carry_over(new: &mut CachedPod, earlier: &CachedPod) {
        new.facts.keep_exits(&earlier.facts);
    }

    fn cached_kind(contents: &mut PodsAndSets) -> &mut CachedKind<CachedPod> {
        &mut contents.pods
    }
}

impl Watched for ReplicaSet {
    type Cached = ReplicaSetFacts;

    const PLURAL: &str = "ReplicaSets";

    fn to_cached(&self, workload_uid: &str) -> Option<ReplicaSetFacts> {
        ReplicaSetFacts::of(self, workload_uid)
    }

    fn cached_kind(contents: &mut PodsAndSets) -> &mut CachedKind<ReplicaSetFacts> {
        &mut contents.sets
    }
}

impl PodCache {
    pub(super) fn new(
        clock: Clock,
        workload_uid: &str,
        changed: impl Fn() + Send + Sync + 'static,
    ) -> Self {
        let now = clock.now();
        let contents = PodsAndSets {
            pods: CachedKind::unlisted(now, Pod::PLURAL),
            sets: CachedKind::unlisted(now, ReplicaSet::PLURAL),
        };
        Self {
            clock,
            workload_uid: workload_uid.to_owned(),
            changed: Box::new(changed),
            contents: Mutex::new(contents),
        }
    }

    fn lock(&self) -> MutexGuard<'_, PodsAndSets> {
        self.contents.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Replaces the cached objects of a kind with the result of a list.
    pub(super) fn listed<K: Watched>(&self, objects: &[K]) {
        self.replace(Origin::List, objects);
    }

    /// Makes the cached objects of a kind at least as new as `list`, while their watch goes on.
    pub(super) async fn refresh<K: Watched + Clone, E>(
        &self,
        list: impl Future<Output = Result<ObjectList<K>, E>>,
    ) -> Result<(), E> {
        let lists = K::cached_kind(&mut self.lock()).lists;
        let list = list.await?;
        let version = list.metadata.resource_version.as_deref();
        self.replace(Origin::Refresh { lists, version }, &list.items);
        Ok(())
    }

    fn replace<K: Watched>(&self, origin: Origin<'_>, objects: &[K]) {
        let mut listed: BTreeMap<_, _> = objects
            .iter()
            .filter_map(|object| {
                let name = object.meta().name.clone()?;
                Some((name, object.to_cached(&self.workload_uid)?))
            })
            .collect();

        self.change::<K>(origin, |cached| {
            for (name, earlier) in cached.iter().flatten() {
                if let Some(new) = listed.get_mut(name) {
                    K::carry_over(new, earlier);
                }
            }
            let differs = cached.as_ref() != Ok(&listed);
            *cached = Ok(listed);
            differs
        });
    }

    /// Handles an object that was created or updated.
    pub(super) fn applied<K: Watched>(&self, object: &K) {
        let Some(name) = object.meta().name.clone() else { return };
        let new = object.to_cached(&self.workload_uid);
        let origin = Origin::Event(object.meta().resource_version.as_deref());

        self.change::<K>(origin, |cached| {
            let Ok(objects) = cached else { return false };
            let Some(mut new) = new else { return objects.remove(&name).is_some() };
            if let Some(earlier) = objects.get(&name) {
                K::carry_over(&mut new, earlier);
                if *earlier == new {
                    return false;
                }
            }
            objects.insert(name, new);
            true
        });
    }

    pub(super) fn deleted<K: Watched>(&self, object: &K) {
        let name = object.meta().name.clone().unwrap_or_default();
        self.change::<K>(Origin::Event(object.meta().resource_version.as_deref()), |cached| {
            cached.as_mut().is_ok_and(|objects| objects.remove(&name).is_some())
        });
    }

    /// Marks the objects of a kind as unknown after a failed list.
    pub(super) fn failed<K: Watched>(&self, why: String) {
        self.change::<K>(Origin::List, |cached| {
            let differs = cached.as_ref().err() != Some(&why);
            *cached = Err(why);
            differs
        });
    }

    /// Runs `change` under the lock. If it returns true, calls the callback after releasing the
    /// lock.
    fn change<K: Watched>(
        &self,
        origin: Origin<'_>,
        change: impl FnOnce(&mut Result<BTreeMap<String, K::Cached>, String>) -> bool,
    ) {
        let now = self.clock.now();
        let differs = {
            let mut contents = self.lock();
            let kind = K::cached_kind(&mut contents);
            if !kind.admit(origin) {
                return;
            }
            kind.read = now;
            change(&mut kind.objects)
        };
        if differs {
            (self.changed)();
        }
    }

    /// Records why a kind is polled, or `None` once it is watched again.
    pub(super) fn set_limitation<K: Watched>(&self, why: Option<String>) {
        K::cached_kind(&mut self.lock()).limitation = why;
    }

    pub(super) fn is_pending(&self) -> bool {
        let contents = self.lock();
        contents.pods.lists == 0 || contents.sets.lists == 0
    }

    pub(super) fn limitation(&self) -> Option<String> {
        let contents = self.lock();
        contents.pods.limitation.clone().or_else(|| contents.sets.limitation.clone())
    }

    pub(super) fn facts(&self, workload: &WorkloadFacts) -> Fact<Vec<PodFacts>> {
        let contents = self.lock();
        let read = contents.pods.read.min(contents.sets.read);
        let (pods, sets) = match (&contents.pods.objects, &contents.sets.objects) {
            (Ok(pods), Ok(sets)) => (pods, sets),
            (Err(why), _) | (_, Err(why)) => return Fact::Unknown { why: why.clone(), read },
        };

        let current = sets::current(sets.values(), workload);
        let rollout = &workload.rollout;
        let previous_revision = current.map(|set| set.revision.saturating_sub(1));
        let previous = sets.values().find(|set| Some(set.revision) == previous_revision);

        let facts = pods.values().filter_map(|pod| {
            // A pod that matches the selector but has another owner is left out.
            let is_new = match &rollout.kind {
                KindFacts::StatefulSet(set) => {
                    if pod.owner != self.workload_uid {
                        return None;
                    }
                    rollout.observed_generation >= rollout.generation
                        && pod.revision.as_ref() == Some(&set.update_revision)
                }
                KindFacts::Deployment | KindFacts::CronJob => {
                    if !sets.values().any(|set| set.uid == pod.owner) {
                        return None;
                    }
                    current.is_some_and(|set| set.uid == pod.owner)
                }
            };
            let is_previous = previous.is_some_and(|set| set.uid == pod.owner);
            Some(PodFacts { is_new, is_previous, ..pod.facts.clone() })
        });
        Fact::known(facts.collect(), read)
    }
}

impl fmt::Debug for PodCache {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PodCache").field("contents", &self.contents).finish_non_exhaustive()
    }
}
