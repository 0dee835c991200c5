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

use super::sets::{self, SetFacts};
use crate::clock::Clock;

/// The cache, shared between the watches and their readers.
pub(super) struct View {
    clock: Clock,
    workload_uid: String,
    changed: Box<dyn Fn() + Send + Sync>,
    known: Mutex<Known>,
}

#[derive(Debug)]
pub(super) struct Known {
    pods: Cached<CachedPod>,
    sets: Cached<SetFacts>,
}

/// A cached pod. Whether it is new is computed on each read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct CachedPod {
    /// The uid of its controller.
    owner: String,
    /// Only pods of StatefulSets have one.
    revision: Option<String>,
    facts: PodFacts,
}

/// The cached objects of one kind.
#[derive(Debug)]
pub(super) struct Cached<T> {
    /// The objects by name, or the reason why they are unknown.
    objects: Result<BTreeMap<String, T>, String>,
    read: Timestamp,
    /// How often the objects were listed, or failed to be.
    lists: u64,
    /// The resourceVersion of the newest event or refresh since the last list.
    version: Option<u128>,
    limitation: Option<String>,
}

#[derive(Clone, Copy)]
enum Origin<'v> {
    /// The list that a watch starts from, or a poll.
    List,
    /// A watch event, with its resourceVersion.
    Event(Option<&'v str>),
    /// A list beside the watch, which was sent after this many `lists`.
    Refresh { lists: u64, version: Option<&'v str> },
}

impl<T> Cached<T> {
    fn none(read: Timestamp, kind: &str) -> Self {
        Self {
            objects: Err(format!("{kind} have not been listed yet")),
            read,
            lists: 0,
            version: None,
            limitation: None,
        }
    }

    /// Whether news from this origin is applied. A refresh races with the watch, and neither may
    /// undo the other. The resourceVersions of one resource are increasing numbers (KEP-5504).
    fn admits(&mut self, origin: Origin<'_>) -> bool {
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

/// A kind of object that the view caches.
pub(super) trait Watched: kube::Resource<DynamicType = ()> {
    /// The part of an object that is cached.
    type Seen: PartialEq;

    /// The plural name, for messages.
    const PLURAL: &str;

    /// Extracts the part to cache, or returns `None` to ignore the object.
    fn seen(&self, workload_uid: &str) -> Option<Self::Seen>;

    /// Carries information over from the previous version of the same object.
    fn complete(_seen: &mut Self::Seen, _earlier: &Self::Seen) {}

    /// Selects this kind's part of the cache.
    fn kept(known: &mut Known) -> &mut Cached<Self::Seen>;
}

impl Watched for Pod {
    type Seen = CachedPod;

    const PLURAL: &str = "pods";

    fn seen(&self, _: &str) -> Option<CachedPod> {
        let owners = self.metadata.owner_references.as_deref().unwrap_or_default();
        let owner = owners.iter().find(|owner| owner.controller == Some(true))?;
        let revision =
            self.metadata.labels.as_ref().and_then(|all| all.get(REVISION_LABEL)).cloned();
        Some(CachedPod { owner: owner.uid.clone(), revision, facts: PodFacts::of(self, false) })
    }

    fn complete(seen: &mut CachedPod, earlier: &CachedPod) {
        seen.facts.keep_exits(&earlier.facts);
    }

    fn kept(known: &mut Known) -> &mut Cached<CachedPod> {
        &mut known.pods
    }
}

impl Watched for ReplicaSet {
    type Seen = SetFacts;

    const PLURAL: &str = "ReplicaSets";

    fn seen(&self, workload_uid: &str) -> Option<SetFacts> {
        SetFacts::of(self, workload_uid)
    }

    fn kept(known: &mut Known) -> &mut Cached<SetFacts> {
        &mut known.sets
    }
}

impl View {
    pub(super) fn new(
        clock: Clock,
        workload_uid: &str,
        changed: impl Fn() + Send + Sync + 'static,
    ) -> Self {
        let now = clock.now();
        let known = Known {
            pods: Cached::none(now, Pod::PLURAL),
            sets: Cached::none(now, ReplicaSet::PLURAL),
        };
        Self {
            clock,
            workload_uid: workload_uid.to_owned(),
            changed: Box::new(changed),
            known: Mutex::new(known),
        }
    }

    fn lock(&self) -> MutexGuard<'_, Known> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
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
        let lists = K::kept(&mut self.lock()).lists;
        let list = list.await?;
        let version = list.metadata.resource_version.as_deref();
        self.replace(Origin::Refresh { lists, version }, &list.items);
        Ok(())
    }

    fn replace<K: Watched>(&self, origin: Origin<'_>, objects: &[K]) {
        let seen =
            |object: &K| Some((object.meta().name.clone()?, object.seen(&self.workload_uid)?));
        let mut objects: BTreeMap<_, _> = objects.iter().filter_map(seen).collect();
        self.change::<K>(origin, |known| {
            for (name, earlier) in known.iter().flatten() {
                if let Some(seen) = objects.get_mut(name) {
                    K::complete(seen, earlier);
                }
            }
            let differs = known.as_ref() != Ok(&objects);
            *known = Ok(objects);
            differs
        });
    }

    /// Handles an object that was created or updated.
    pub(super) fn applied<K: Watched>(&self, object: &K) {
        let Some(name) = object.meta().name.clone() else { return };
        let mut seen = object.seen(&self.workload_uid);
        self.change::<K>(Origin::Event(object.meta().resource_version.as_deref()), |known| {
            let Ok(objects) = known else { return false };
            if let Some((seen, earlier)) = seen.as_mut().zip(objects.get(&name)) {
                K::complete(seen, earlier);
            }
            match seen {
                None => objects.remove(&name).is_some(),
                Some(seen) if objects.get(&name) == Some(&seen) => false,
                Some(seen) => {
                    objects.insert(name, seen);
                    true
                }
            }
        });
    }

    pub(super) fn deleted<K: Watched>(&self, object: &K) {
        let name = object.meta().name.clone().unwrap_or_default();
        self.change::<K>(Origin::Event(object.meta().resource_version.as_deref()), |known| {
            known.as_mut().is_ok_and(|objects| objects.remove(&name).is_some())
        });
    }

    /// Marks the objects of a kind as unknown after a failed list.
    pub(super) fn failed<K: Watched>(&self, why: String) {
        self.change::<K>(Origin::List, |known| {
            let differs = known.as_ref().err() != Some(&why);
            *known = Err(why);
            differs
        });
    }

    fn change<K: Watched>(
        &self,
        origin: Origin<'_>,
        change: impl FnOnce(&mut Result<BTreeMap<String, K::Seen>, String>) -> bool,
    ) {
        let now = self.clock.now();
        let differs = {
            let mut known = self.lock();
            let kept = K::kept(&mut known);
            if !kept.admits(origin) {
                return;
            }
            kept.read = now;
            change(&mut kept.objects)
        };
        if differs {
            (self.changed)();
        }
    }

    /// Records why a kind is polled, or `None` once it is watched again.
    pub(super) fn set_limitation<K: Watched>(&self, why: Option<String>) {
        K::kept(&mut self.lock()).limitation = why;
    }

    pub(super) fn is_pending(&self) -> bool {
        let known = self.lock();
        known.pods.lists == 0 || known.sets.lists == 0
    }

    pub(super) fn limitation(&self) -> Option<String> {
        let known = self.lock();
        known.pods.limitation.clone().or_else(|| known.sets.limitation.clone())
    }

    pub(super) fn facts(&self, workload: &WorkloadFacts) -> Fact<Vec<PodFacts>> {
        let known = self.lock();
        let read = known.pods.read.min(known.sets.read);
        let (pods, sets) = match (&known.pods.objects, &known.sets.objects) {
            (Ok(pods), Ok(sets)) => (pods, sets),
            (Err(why), _) | (_, Err(why)) => return Fact::Unknown { why: why.clone(), read },
        };
        let current = sets::current(sets.values(), workload);
        let rollout = &workload.rollout;
        // `None` for a pod that only matches the selector.
        let is_new = |pod: &CachedPod| match &rollout.kind {
            KindFacts::StatefulSet(set) => (pod.owner == self.workload_uid).then(|| {
                rollout.observed_generation >= rollout.generation
                    && pod.revision.as_ref() == Some(&set.update_revision)
            }),
            KindFacts::Deployment | KindFacts::CronJob => {
                let is_own = sets.values().any(|set| set.uid == pod.owner);
                is_own.then(|| current.is_some_and(|set| set.uid == pod.owner))
            }
        };
        let previous_revision = current.map(|set| set.revision.saturating_sub(1));
        let previous = sets.values().find(|set| Some(set.revision) == previous_revision);
        let facts = pods.values().filter_map(|pod| {
            let is_previous = previous.is_some_and(|set| set.uid == pod.owner);
            Some(PodFacts { is_new: is_new(pod)?, is_previous, ..pod.facts.clone() })
        });
        Fact::known(facts.collect(), read)
    }
}

impl fmt::Debug for View {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("View").field("known", &self.known).finish_non_exhaustive()
    }
}
