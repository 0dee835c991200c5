//! The cache of one workload's pods and ReplicaSets.

use std::{
    collections::BTreeMap,
    fmt,
    sync::{Mutex, MutexGuard, PoisonError},
};

use belay_clock::Clock;
use belay_engine::{
    judge::{KindFacts, PodEnd, PodFacts},
    observed::{Fact, WorkloadFacts},
    slim::{Pod, ReplicaSet},
    workload::REVISION_LABEL,
};
use jiff::Timestamp;
use kube::core::ObjectList;

use super::replica_sets::{self, ReplicaSetFacts};

/// The cache, shared between the watches and their readers.
pub(super) struct PodCache {
    clock: Clock,
    workload_uid: String,
    on_change: Box<dyn Fn() + Send + Sync>,
    contents: Mutex<PodsAndSets>,
}

#[derive(Debug)]
pub(super) struct PodsAndSets {
    pods: CachedKind<CachedPod>,
    replica_sets: CachedKind<ReplicaSetFacts>,
    /// By name, the uid and the end of a StatefulSet's pods that a kubelet has ended. Their
    /// controller deletes them at once, so no list would show them.
    ends: BTreeMap<String, (String, PodEnd)>,
}

impl PodsAndSets {
    /// Keeps the end of a StatefulSet's pod until its successor is Ready or is deleted.
    fn remember_ends(&mut self) {
        let pods = self.pods.objects.iter().flatten();
        for (name, CachedPod { facts, .. }) in pods.filter(|(_, pod)| pod.revision.is_some()) {
            if let Some(end) = facts.unplanned_end() {
                self.ends.insert(name.clone(), (facts.uid.clone(), end.clone()));
            } else if (facts.ready || facts.deleting) && earlier_end(&self.ends, facts).is_some() {
                self.ends.remove(name);
            }
        }
    }
}

/// The end of the pod that had this pod's name before.
fn earlier_end<'e>(
    ends: &'e BTreeMap<String, (String, PodEnd)>,
    pod: &PodFacts,
) -> Option<&'e PodEnd> {
    let (uid, end) = ends.get(&pod.name)?;
    (*uid != pod.uid).then_some(end)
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

/// Why the objects of a kind are unknown. Users see the message.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
enum ObjectsUnknown {
    #[error("{plural} have not been listed yet")]
    NotListed { plural: &'static str },
    #[error("list {plural}: {cause}")]
    ListFailed { plural: &'static str, cause: String },
}

type ObjectsByName<T> = Result<BTreeMap<String, T>, ObjectsUnknown>;

/// The cached objects of one kind.
#[derive(Debug)]
pub(super) struct CachedKind<T> {
    objects: ObjectsByName<T>,
    /// When the objects were last updated from the API server.
    read_at: Timestamp,
    /// How many lists have ended, with or without success.
    list_count: u64,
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
    /// A list that was sent while the watch was running, with the [`CachedKind::list_count`] of
    /// that time.
    Refresh { list_count: u64, version: Option<&'v str> },
}

impl<T> CachedKind<T> {
    fn unlisted(read_at: Timestamp, plural: &'static str) -> Self {
        Self {
            objects: Err(ObjectsUnknown::NotListed { plural }),
            read_at,
            list_count: 0,
            version: None,
            limitation: None,
        }
    }

    /// Decides whether to apply a change from this origin, and if so records its resourceVersion.
    ///
    /// A refresh races with the watch, and neither may undo the other, so a change that is older
    /// than the cache is ignored. The resourceVersions of one resource are increasing numbers
    /// (KEP-5504).
    fn accept_if_newer(&mut self, origin: Origin<'_>) -> bool {
        let version = match origin {
            Origin::List => {
                self.list_count += 1;
                None
            }
            // The cache has been listed again since this refresh was sent, and that list may be the
            // newer one.
            Origin::Refresh { list_count, .. } if list_count != self.list_count => return false,
            Origin::Refresh { version, .. } | Origin::Event(version) => version,
        };

        let version: Option<u128> = version.and_then(|text| text.parse().ok());
        if let Some(new) = version
            && let Some(cached) = self.version
            && new < cached
        {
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

    fn to_cached(&self, _workload_uid: &str) -> Option<CachedPod> {
        let owners = self.metadata.owner_references.as_deref().unwrap_or_default();
        let owner = owners.iter().find(|owner| owner.controller == Some(true))?;
        let labels = self.metadata.labels.as_ref();
        let revision = labels.and_then(|labels| labels.get(REVISION_LABEL)).cloned();
        // The workload's template may change later, so `PodCache::facts` sets this on each read.
        let is_new = false;
        Some(CachedPod {
            owner: owner.uid.clone(),
            revision,
            facts: PodFacts::from_pod(self, is_new),
        })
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
        ReplicaSetFacts::owned_by(self, workload_uid)
    }

    fn cached_kind(contents: &mut PodsAndSets) -> &mut CachedKind<ReplicaSetFacts> {
        &mut contents.replica_sets
    }
}

impl PodCache {
    pub(super) fn new(
        clock: Clock,
        workload_uid: &str,
        on_change: impl Fn() + Send + Sync + 'static,
    ) -> Self {
        let now = clock.now();
        let contents = PodsAndSets {
            pods: CachedKind::unlisted(now, Pod::PLURAL),
            replica_sets: CachedKind::unlisted(now, ReplicaSet::PLURAL),
            ends: BTreeMap::new(),
        };
        Self {
            clock,
            workload_uid: workload_uid.to_owned(),
            on_change: Box::new(on_change),
            contents: Mutex::new(contents),
        }
    }

    fn lock(&self) -> MutexGuard<'_, PodsAndSets> {
        self.contents.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Replaces the cached objects of a kind with the result of a list.
    pub(super) fn replace_all<K: Watched>(&self, objects: &[K]) {
        self.replace(Origin::List, objects);
    }

    /// Makes the cached objects of a kind at least as new as `list`, while their watch goes on.
    pub(super) async fn refresh<K: Watched + Clone, E>(
        &self,
        list: impl Future<Output = Result<ObjectList<K>, E>>,
    ) -> Result<(), E> {
        let list_count = K::cached_kind(&mut self.lock()).list_count;
        let list = list.await?;
        let version = list.metadata.resource_version.as_deref();
        self.replace(Origin::Refresh { list_count, version }, &list.items);
        Ok(())
    }

    fn replace<K: Watched>(&self, origin: Origin<'_>, objects: &[K]) {
        let mut listed = BTreeMap::new();
        for object in objects {
            if let Some(name) = &object.meta().name
                && let Some(cached) = object.to_cached(&self.workload_uid)
            {
                listed.insert(name.clone(), cached);
            }
        }

        self.update::<K>(origin, |cached| {
            if let Ok(earlier_objects) = cached.as_ref() {
                for (name, earlier) in earlier_objects {
                    if let Some(new) = listed.get_mut(name) {
                        K::carry_over(new, earlier);
                    }
                }
            }

            let differs = cached.as_ref() != Ok(&listed);
            *cached = Ok(listed);
            differs
        });
    }

    /// Handles an object that was created or updated.
    pub(super) fn put<K: Watched>(&self, object: &K) {
        let Some(name) = object.meta().name.clone() else { return };
        let new = object.to_cached(&self.workload_uid);
        let origin = Origin::Event(object.meta().resource_version.as_deref());

        self.update::<K>(origin, |cached| {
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

    pub(super) fn remove<K: Watched>(&self, object: &K) {
        let name = object.meta().name.clone().unwrap_or_default();
        let origin = Origin::Event(object.meta().resource_version.as_deref());

        self.update::<K>(origin, |cached| {
            cached.as_mut().is_ok_and(|objects| objects.remove(&name).is_some())
        });
    }

    /// Marks the objects of a kind as unknown after a failed list.
    pub(super) fn mark_unknown<K: Watched>(&self, cause: String) {
        let error = ObjectsUnknown::ListFailed { plural: K::PLURAL, cause };
        self.update::<K>(Origin::List, |cached| {
            let differs = cached.as_ref().err() != Some(&error);
            *cached = Err(error);
            differs
        });
    }

    /// Runs `change` under the lock. It returns whether it has changed anything, in which case
    /// `on_change` is called after the lock is released.
    fn update<K: Watched>(
        &self,
        origin: Origin<'_>,
        change: impl FnOnce(&mut ObjectsByName<K::Cached>) -> bool,
    ) {
        let now = self.clock.now();
        let differs = {
            let mut contents = self.lock();
            let kind = K::cached_kind(&mut contents);
            if !kind.accept_if_newer(origin) {
                return;
            }
            kind.read_at = now;
            let differs = change(&mut kind.objects);
            contents.remember_ends();
            differs
        };
        if differs {
            (self.on_change)();
        }
    }

    /// Records why a kind is polled, or `None` once it is watched again.
    pub(super) fn set_limitation<K: Watched>(&self, limitation: Option<String>) {
        K::cached_kind(&mut self.lock()).limitation = limitation;
    }

    /// Whether the first list of pods or of ReplicaSets is still in flight.
    pub(super) fn is_pending(&self) -> bool {
        let contents = self.lock();
        contents.pods.list_count == 0 || contents.replica_sets.list_count == 0
    }

    /// Returns why the pods or the ReplicaSets are polled instead of watched, if they are.
    pub(super) fn limitation(&self) -> Option<String> {
        let contents = self.lock();
        contents.pods.limitation.clone().or_else(|| contents.replica_sets.limitation.clone())
    }

    /// Returns the workload's pods, and marks those of its current template as new.
    pub(super) fn facts(&self, workload: &WorkloadFacts) -> Fact<Vec<PodFacts>> {
        let contents = self.lock();
        let read = contents.pods.read_at.min(contents.replica_sets.read_at);
        let (pods, replica_sets) = match (&contents.pods.objects, &contents.replica_sets.objects) {
            (Ok(pods), Ok(replica_sets)) => (pods, replica_sets),
            (Err(error), _) | (_, Err(error)) => {
                return Fact::Unknown { reason: error.to_string(), read };
            }
        };

        let current = replica_sets::current(replica_sets.values(), workload);
        let previous_revision = current.map(|set| set.revision.saturating_sub(1));
        let previous = replica_sets.values().find(|set| Some(set.revision) == previous_revision);

        let rollout = &workload.rollout;
        let mut facts = Vec::new();
        for pod in pods.values() {
            // A pod that matches the selector but has another owner is left out.
            let is_new = match &rollout.kind {
                KindFacts::StatefulSet(set) => {
                    if pod.owner != self.workload_uid {
                        continue;
                    }
                    // Until the controller has observed the current generation, `update_revision`
                    // may still name the previous template.
                    rollout.observed_generation >= rollout.generation
                        && pod.revision.as_ref() == Some(&set.update_revision)
                }
                // A CronJob has no selector, so its pods are never watched.
                KindFacts::Deployment | KindFacts::CronJob => {
                    if !replica_sets.values().any(|set| set.uid == pod.owner) {
                        continue;
                    }
                    current.is_some_and(|set| set.uid == pod.owner)
                }
            };
            let is_previous = previous.is_some_and(|set| set.uid == pod.owner);
            let earlier_end = earlier_end(&contents.ends, &pod.facts).cloned();
            facts.push(PodFacts { is_new, is_previous, earlier_end, ..pod.facts.clone() });
        }
        Fact::known(facts, read)
    }
}

impl fmt::Debug for PodCache {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PodCache").field("contents", &self.contents).finish_non_exhaustive()
    }
}
