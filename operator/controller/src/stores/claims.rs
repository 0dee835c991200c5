//! Pause claims, and when each ScaledObject last changed in a way that affects a rollout.
//!
//! For a ScaledObject without a claim, only its version and a fingerprint are kept.

use std::{
    collections::{HashMap, hash_map::DefaultHasher},
    hash::{Hash as _, Hasher as _},
    sync::Arc,
};

use belay_adapters::cluster::{PauseKeys, ScaledObject};
use belay_engine::observed::ClaimFacts;
use tokio::time::Instant;

use super::{multimap::MultiMap, version::replaces};
use crate::key::{NamespacedName, TargetId};

/// Who must renew or end a claim.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum ClaimOwner {
    Target(TargetId),
    /// The claim has no readable target, so the workload that names this ScaledObject is responsible for it.
    ScaledObject(NamespacedName),
}

/// What a watch event changed.
#[derive(Debug, Default)]
pub(super) struct Changed {
    /// The owners of the claim before and after the event.
    pub(super) claims: Vec<ClaimOwner>,
    /// Whether the fingerprint changed.
    pub(super) matters: bool,
}

struct Seen {
    uid: Option<String>,
    version: Option<String>,
    fingerprint: u64,
    /// When the fingerprint last changed.
    since: Instant,
}

#[derive(Default)]
pub(super) struct Claims {
    seen: HashMap<NamespacedName, Seen>,
    all: HashMap<NamespacedName, Arc<ClaimFacts>>,
    by_target: MultiMap<TargetId, NamespacedName>,
}

impl Claims {
    pub(super) fn put(
        &mut self,
        id: NamespacedName,
        object: &ScaledObject,
        keys: &PauseKeys,
    ) -> Changed {
        let metadata = &object.metadata;
        let before = self.seen.get(&id);
        let is_same = before.is_some_and(|before| before.uid == metadata.uid);
        let known = before.and_then(|before| before.version.as_deref());
        if is_same && !replaces(known, metadata.resource_version.as_deref()) {
            return Changed::default();
        }
        let fingerprint = fingerprint(object, keys);
        let matters = before.is_none_or(|before| before.fingerprint != fingerprint);
        let (uid, version) = (metadata.uid.clone(), metadata.resource_version.clone());
        let since = match before {
            Some(before) if !matters => before.since,
            _ => Instant::now(),
        };
        self.seen.insert(id.clone(), Seen { uid, version, fingerprint, since });
        let mut claims: Vec<ClaimOwner> = self.take(&id).into_iter().collect();
        if let Some(claim) = keys.claim(metadata) {
            let owner = owner(&id, &claim);
            if let ClaimOwner::Target(target) = &owner {
                self.by_target.insert(target.clone(), id.clone());
            }
            claims.push(owner);
            self.all.insert(id, Arc::new(claim));
        }
        Changed { claims, matters }
    }

    pub(super) fn remove(&mut self, id: &NamespacedName) -> Changed {
        let matters = self.seen.remove(id).is_some();
        Changed { claims: self.take(id).into_iter().collect(), matters }
    }

    fn take(&mut self, id: &NamespacedName) -> Option<ClaimOwner> {
        let owner = owner(id, &*self.all.remove(id)?);
        if let ClaimOwner::Target(target) = &owner {
            self.by_target.remove(target, id);
        }
        Some(owner)
    }

    /// Sorted by the name of the ScaledObject.
    pub(super) fn of(&self, target: &TargetId) -> impl Iterator<Item = &Arc<ClaimFacts>> {
        self.by_target.get(target).filter_map(|id| self.all.get(id))
    }

    /// The claim on a ScaledObject, if it names no target.
    pub(super) fn without_target(&self, id: &NamespacedName) -> Option<&Arc<ClaimFacts>> {
        self.all.get(id).filter(|claim| claim.claim.is_none())
    }

    pub(super) fn all(&self) -> impl Iterator<Item = (ClaimOwner, &Arc<ClaimFacts>)> {
        self.all.iter().map(|(id, claim)| (owner(id, claim), claim))
    }

    /// When the fingerprint of a ScaledObject last changed.
    pub(super) fn changed(&self, id: &NamespacedName) -> Option<Instant> {
        self.seen.get(id).map(|seen| seen.since)
    }

    pub(super) fn names(&self) -> Vec<NamespacedName> {
        self.seen.keys().cloned().collect()
    }
}

fn owner(id: &NamespacedName, claim: &ClaimFacts) -> ClaimOwner {
    match &claim.claim {
        Some(claim) => ClaimOwner::Target(id.sibling(&claim.target)),
        None => ClaimOwner::ScaledObject(id.clone()),
    }
}

/// Hashes what a rollout depends on: the object's identity, spec and pauses. The status is left out,
/// because KEDA writes it at every poll.
fn fingerprint(object: &ScaledObject, keys: &PauseKeys) -> u64 {
    let metadata = &object.metadata;
    let mut hasher = DefaultHasher::new();
    metadata.uid.hash(&mut hasher);
    metadata.generation.hash(&mut hasher);
    metadata.deletion_timestamp.is_some().hash(&mut hasher);
    for (key, value) in metadata.annotations.iter().flatten() {
        if keys.is_pause_key(key) {
            (key, value).hash(&mut hasher);
        }
    }
    hasher.finish()
}
