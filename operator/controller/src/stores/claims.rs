//! Pause claims, and when each ScaledObject last changed in a way that affects a rollout.
//!
//! When Belay pauses a ScaledObject, it adds annotations that say which target has paused it and
//! until when. These are the *claim*. It lets the operator end a pause even after a crash, or after
//! the workload is gone.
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

use super::{Revision, multimap::MultiMap};
use crate::key::{NamespacedName, TargetId};

/// Who must renew or end a claim.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum ClaimOwner {
    Target(TargetId),
    /// The claim has no readable target, so the workload that names this ScaledObject is
    /// responsible for it.
    ScaledObject(NamespacedName),
}

/// What a watch event changed.
#[derive(Debug, Default)]
pub(super) struct ClaimChange {
    /// The owners of the claim before and after the event.
    pub(super) owners: Vec<ClaimOwner>,
    /// Whether the fingerprint changed.
    pub(super) affects_rollout: bool,
}

/// What is kept of every ScaledObject.
struct KnownObject {
    revision: Revision,
    fingerprint: u64,
    /// When the fingerprint last changed.
    changed_at: Instant,
}

#[derive(Default)]
pub(super) struct Claims {
    objects: HashMap<NamespacedName, KnownObject>,
    by_object: HashMap<NamespacedName, Arc<ClaimFacts>>,
    by_target: MultiMap<TargetId, NamespacedName>,
}

impl Claims {
    /// Stores a ScaledObject, unless the store already has the same.
    pub(super) fn put(
        &mut self,
        id: NamespacedName,
        object: &ScaledObject,
        keys: &PauseKeys,
    ) -> ClaimChange {
        let metadata = &object.metadata;
        let before = self.objects.get(&id);
        let revision = Revision::of(metadata);
        let fingerprint = fingerprint(object, keys);
        let affects_rollout = before.is_none_or(|before| before.fingerprint != fingerprint);
        if !affects_rollout && before.is_some_and(|before| before.revision == revision) {
            return ClaimChange::default();
        }

        let changed_at = match before {
            Some(before) if !affects_rollout => before.changed_at,
            _ => Instant::now(),
        };
        self.objects.insert(id.clone(), KnownObject { revision, fingerprint, changed_at });

        let mut owners: Vec<ClaimOwner> = self.remove_claim(&id).into_iter().collect();
        if let Some(claim) = keys.claim(metadata) {
            let owner = owner(&id, &claim);
            if let ClaimOwner::Target(target) = &owner {
                self.by_target.insert(target.clone(), id.clone());
            }
            owners.push(owner);
            self.by_object.insert(id, Arc::new(claim));
        }
        ClaimChange { owners, affects_rollout }
    }

    pub(super) fn remove(&mut self, id: &NamespacedName) -> ClaimChange {
        let affects_rollout = self.objects.remove(id).is_some();
        ClaimChange { owners: self.remove_claim(id).into_iter().collect(), affects_rollout }
    }

    /// Removes the claim on a ScaledObject, and returns who was responsible for it.
    fn remove_claim(&mut self, id: &NamespacedName) -> Option<ClaimOwner> {
        let claim = self.by_object.remove(id)?;
        let owner = owner(id, &claim);
        if let ClaimOwner::Target(target) = &owner {
            self.by_target.remove(target, id);
        }
        Some(owner)
    }

    /// Returns the claims of a target, sorted by the name of the ScaledObject.
    pub(super) fn of_target(&self, target: &TargetId) -> impl Iterator<Item = &Arc<ClaimFacts>> {
        self.by_target.get(target).filter_map(|id| self.by_object.get(id))
    }

    /// The claim on a ScaledObject, if it names no target.
    pub(super) fn without_target(&self, id: &NamespacedName) -> Option<&Arc<ClaimFacts>> {
        self.by_object.get(id).filter(|facts| facts.claim.is_none())
    }

    pub(super) fn all(&self) -> impl Iterator<Item = (ClaimOwner, &Arc<ClaimFacts>)> {
        self.by_object.iter().map(|(id, claim)| (owner(id, claim), claim))
    }

    /// When the fingerprint of a ScaledObject last changed.
    pub(super) fn changed_at(&self, id: &NamespacedName) -> Option<Instant> {
        self.objects.get(id).map(|object| object.changed_at)
    }

    pub(super) fn revision(&self, id: &NamespacedName) -> Option<Revision> {
        self.objects.get(id).map(|object| object.revision.clone())
    }

    pub(super) fn names(&self) -> Vec<NamespacedName> {
        self.objects.keys().cloned().collect()
    }
}

fn owner(id: &NamespacedName, facts: &ClaimFacts) -> ClaimOwner {
    // This is `None` if the annotation that names the target is missing or invalid.
    match &facts.claim {
        Some(claim) => ClaimOwner::Target(id.sibling(&claim.target)),
        None => ClaimOwner::ScaledObject(id.clone()),
    }
}

/// Hashes what a rollout depends on: the object's identity, spec and pauses. The status is left
/// out, because KEDA writes it at every poll.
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
