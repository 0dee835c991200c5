//! The stored Releases.
//!
//! They are most of what the operator keeps in memory, so they stay compressed, and a reconcile
//! unpacks only those of its own target. What it must know about other targets is in small indexes.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet, HashMap, VecDeque},
    sync::Arc,
};

use belay_api::{AnnotationPrefix, Release};
use belay_engine::{
    annotations::Source,
    group::{Group, Peer},
    neighbours::{SourceVersion, Trial, is_healthy, is_rolling, rolled_back_version, still_fails},
    plan::drop_saved_status,
};

use super::{
    Contents, Stores,
    multimap::MultiMap,
    packed::{Packed, Packer},
};
use crate::key::{Key, NamespacedName, TargetId};

/// How many targets keep their Releases unpacked, because reconciles come in bursts.
const UNPACKED_TARGETS: usize = 24;

/// The unpacked Releases of one target.
struct UnpackedTarget {
    id: TargetId,
    by_name: BTreeMap<Arc<str>, Arc<Release>>,
}

/// For each tag, how it went in each Release that has run it.
type Trials = BTreeMap<String, Vec<ReleaseTrial>>;

/// Whether a version failed or was healthy in one Release.
struct ReleaseTrial {
    release_name: Arc<str>,
    trial: Trial,
}

/// For each tag, the names of the Releases that were rolled back.
type RolledBack = BTreeMap<String, BTreeSet<Arc<str>>>;

/// A repository within one namespace. Targets learn from each other only if they share both.
#[derive(PartialEq, Eq, Hash)]
struct RepositoryKey {
    namespace: Arc<str>,
    repo: Source,
}

impl RepositoryKey {
    fn new(target: &TargetId, repo: Source) -> Self {
        Self { namespace: target.namespace.clone(), repo }
    }
}

/// A Release whose rollout is under way.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct RollingRelease {
    target: TargetId,
    name: Arc<str>,
}

#[derive(Default)]
pub(super) struct Releases {
    /// Each target's Releases, by name.
    by_target: HashMap<TargetId, BTreeMap<Arc<str>, Packed>>,
    packer: Packer,
    /// The targets whose Releases are unpacked, most recently used first.
    recent: RefCell<VecDeque<UnpackedTarget>>,
    rolling: BTreeSet<RollingRelease>,
    trials: HashMap<RepositoryKey, Trials>,
    rolled_back: HashMap<RepositoryKey, RolledBack>,
    /// The names of the Releases that other members of a group read.
    for_peers: MultiMap<TargetId, Arc<str>>,
}

/// Returns the target in a Release's name. The CRD allows only names of the form `TARGET-HASH`.
fn target_of(name: &str) -> &str {
    name.rsplit_once('-').map_or(name, |(target, _)| target)
}

fn belongs_to_any(release_name: &str, targets: &[TargetId]) -> bool {
    targets.iter().any(|target| *target_of(release_name) == *target.name)
}

fn target_id(release: &NamespacedName) -> TargetId {
    release.sibling(target_of(&release.name))
}

impl Releases {
    pub(super) fn get(&self, id: &NamespacedName) -> Option<Arc<Release>> {
        let target = target_id(id);
        match self.recent.borrow().iter().find(|unpacked| unpacked.id == target) {
            Some(unpacked) => unpacked.by_name.get(&id.name).cloned(),
            None => self.by_target.get(&target)?.get(&id.name)?.unpack(),
        }
    }

    /// A target's Releases, sorted by name. The members of a group are reconciled in turn, so the
    /// cache gets extra room to keep all of them unpacked.
    pub(super) fn of_target(&self, id: &TargetId, group: &Group) -> Vec<Arc<Release>> {
        let Some(packed) = self.by_target.get(id) else { return Vec::new() };
        let mut recent = self.recent.borrow_mut();

        let position = recent.iter().position(|unpacked| unpacked.id == *id);
        let cached = position.and_then(|position| recent.remove(position));
        let unpacked = cached.unwrap_or_else(|| {
            let releases =
                packed.iter().filter_map(|(name, release)| Some((name.clone(), release.unpack()?)));
            UnpackedTarget { id: id.clone(), by_name: releases.collect() }
        });

        let releases = unpacked.by_name.values().cloned().collect();
        recent.push_front(unpacked);
        recent.truncate(UNPACKED_TARGETS + group.members().len());
        releases
    }

    pub(super) fn is_unpacked(&self, id: &TargetId) -> bool {
        self.recent.borrow().iter().any(|unpacked| unpacked.id == *id)
    }

    fn unpacked(&mut self, id: &TargetId) -> Option<&mut UnpackedTarget> {
        self.recent.get_mut().iter_mut().find(|unpacked| unpacked.id == *id)
    }

    /// The targets whose rollouts are under way.
    pub(super) fn rolling(&self) -> impl Iterator<Item = &TargetId> {
        self.rolling.iter().map(|release| &release.target)
    }

    /// The Releases of a target that the other members of its group read, and the `wanted` one.
    pub(super) fn for_peers(&self, id: &TargetId, wanted: Option<&str>) -> Vec<Arc<Release>> {
        let names: BTreeSet<_> = self.for_peers.get(id).map(|name| &**name).chain(wanted).collect();
        names.into_iter().filter_map(|name| self.get(&id.sibling(name))).collect()
    }

    pub(super) fn names(&self) -> Vec<NamespacedName> {
        let targets = self.by_target.iter();
        targets.flat_map(|(id, releases)| releases.keys().map(|name| id.sibling(name))).collect()
    }

    pub(super) fn count(&self, id: &TargetId) -> usize {
        self.by_target.get(id).map_or(0, BTreeMap::len)
    }

    /// For each tag of the repository, one target in the namespace that was rolled back from that
    /// tag. Only targets for which `is_relevant` returns true are considered.
    pub(super) fn rolled_back(
        &self,
        target: &TargetId,
        repo: &Source,
        is_relevant: impl Fn(&TargetId) -> bool,
    ) -> BTreeMap<String, String> {
        let tags = self.rolled_back.get(&RepositoryKey::new(target, repo.clone()));
        let mut by_tag = BTreeMap::new();
        for (tag, names) in tags.into_iter().flatten() {
            let mut targets = names.iter().map(|name| target.sibling(target_of(name)));
            if let Some(other) = targets.find(&is_relevant) {
                by_tag.insert(tag.clone(), other.name.to_string());
            }
        }
        by_tag
    }

    /// The tags of a repository that fail on targets of the namespace outside of `group`.
    pub(super) fn failed_elsewhere(&self, group: &[TargetId], repo: &Source) -> Vec<String> {
        // All members of a group are in the same namespace, so any of them gives the key.
        let Some(target) = group.first() else { return Vec::new() };
        let tags = self.trials.get(&RepositoryKey::new(target, repo.clone()));

        let mut failed = Vec::new();
        for (tag, trials) in tags.into_iter().flatten() {
            // Failures are sorted first, so a tag without any costs one comparison.
            if !matches!(trials.first(), Some(ReleaseTrial { trial: Trial::Failed(_), .. })) {
                continue;
            }
            let elsewhere =
                trials.iter().filter(|entry| !belongs_to_any(&entry.release_name, group));
            if still_fails(elsewhere.map(|entry| entry.trial)) {
                failed.push(tag.clone());
            }
        }
        failed
    }

    fn insert(
        &mut self,
        id: &TargetId,
        name: Arc<str>,
        release: &Arc<Release>,
        prefix: &AnnotationPrefix,
    ) {
        if let Some(unpacked) = self.unpacked(id) {
            unpacked.by_name.insert(name.clone(), release.clone());
        }
        if is_rolling(release) {
            self.rolling.insert(RollingRelease { target: id.clone(), name: name.clone() });
        }
        if Peer::is_release_needed(release, prefix) {
            self.for_peers.insert(id.clone(), name.clone());
        }

        if let Some(SourceVersion { repo, tag }) = rolled_back_version(release, prefix) {
            let tags = self.rolled_back.entry(RepositoryKey::new(id, repo)).or_default();
            tags.entry(tag.to_owned()).or_default().insert(name.clone());
        }

        if let Some(trial) = Trial::from_release(release, prefix)
            && let Some(SourceVersion { repo, tag }) = SourceVersion::from_release(release)
        {
            let tags = self.trials.entry(RepositoryKey::new(id, repo)).or_default();
            // Most tags have one entry, and a `Vec` would otherwise allocate room for four.
            let trials = tags.entry(tag.to_owned()).or_insert_with(|| Vec::with_capacity(1));
            // Failures go first, because `failed_elsewhere` looks at the first entry to skip a tag
            // that has none.
            let index = if matches!(trial, Trial::Failed(_)) { 0 } else { trials.len() };
            trials.insert(index, ReleaseTrial { release_name: name.clone(), trial });
        }

        self.by_target.entry(id.clone()).or_default().insert(name, self.packer.pack(release));
    }

    /// Removes `release`, which is what [`Self::get`] has returned for this name.
    fn remove(&mut self, id: &TargetId, name: &str, release: &Release, prefix: &AnnotationPrefix) {
        let Some(of_target) = self.by_target.get_mut(id) else { return };
        of_target.remove(name);
        if of_target.is_empty() {
            self.by_target.remove(id);
        }

        if let Some(unpacked) = self.unpacked(id) {
            unpacked.by_name.remove(name);
        }
        self.rolling.remove(&RollingRelease { target: id.clone(), name: name.into() });
        self.for_peers.remove(id, &name.into());

        if let Some(SourceVersion { repo, tag }) = rolled_back_version(release, prefix) {
            self.remove_rolled_back(&RepositoryKey::new(id, repo), tag, name);
        }
        if Trial::from_release(release, prefix).is_some()
            && let Some(SourceVersion { repo, tag }) = SourceVersion::from_release(release)
        {
            self.remove_trial(&RepositoryKey::new(id, repo), tag, name);
        }
    }

    fn remove_rolled_back(&mut self, key: &RepositoryKey, tag: &str, release_name: &str) {
        let Some(tags) = self.rolled_back.get_mut(key) else { return };
        let Some(names) = tags.get_mut(tag) else { return };
        names.remove(release_name);

        tags.retain(|_, names| !names.is_empty());
        if tags.is_empty() {
            self.rolled_back.remove(key);
        }
    }

    fn remove_trial(&mut self, key: &RepositoryKey, tag: &str, release_name: &str) {
        let Some(tags) = self.trials.get_mut(key) else { return };
        let Some(trials) = tags.get_mut(tag) else { return };
        trials.retain(|entry| *entry.release_name != *release_name);

        tags.retain(|_, trials| !trials.is_empty());
        if tags.is_empty() {
            self.trials.remove(key);
        }
    }
}

impl Contents {
    /// Returns the keys whose note about a rollback elsewhere changes when `new` replaces `old`.
    fn neighbours_to_queue(
        &self,
        target: &TargetId,
        old: &Release,
        new: &Release,
        prefix: &AnnotationPrefix,
    ) -> BTreeSet<Key> {
        let before = rolled_back_version(old, prefix);
        let after = rolled_back_version(new, prefix);
        if before.is_some() == after.is_some() {
            return BTreeSet::new();
        }
        let Some(SourceVersion { repo, tag }) = before.or(after) else { return BTreeSet::new() };

        // The note names only one target, so further rollbacks from the same tag need not queue
        // anyone. Otherwise a release that fails everywhere would queue every target for each
        // failure.
        let tags = self.releases.rolled_back.get(&RepositoryKey::new(target, repo.clone()));
        let rollbacks = tags.and_then(|tags| tags.get(tag)).map_or(0, BTreeSet::len);
        if rollbacks > 1 {
            return BTreeSet::new();
        }

        self.keys_where(|workload| {
            workload.id.namespace == target.namespace && workload.repo.as_ref() == Some(&repo)
        })
    }
}

impl Stores {
    /// Stores a Release, unless the store already has the same.
    pub(super) fn put_release(&self, id: NamespacedName, mut release: Release) {
        release.metadata.managed_fields = None;
        // An annotation holds a copy of the status. The store need not keep one that is up to date.
        drop_saved_status(&mut release.metadata, &release.status, &self.prefix);
        let new = Arc::new(release);

        let target = target_id(&id);
        let mut contents = self.contents();
        let old = contents.releases.get(&id);
        if let Some(old) = &old {
            if *old == new {
                return;
            }
            contents.releases.remove(&target, &id.name, old, &self.prefix);
        }
        contents.releases.insert(&target, id.name, &new, &self.prefix);
        contents.forget_target(&target);
        let neighbours =
            old.as_ref().map(|old| contents.neighbours_to_queue(&target, old, &new, &self.prefix));
        drop(contents);

        self.enqueue_all(&neighbours.unwrap_or_default());
        // During the first list, the target is queued once at its end, and not for each Release.
        if !self.requeue_when_listed(&Key::Target(target.clone())) {
            self.on_target_change(Some(target));
        }

        let Some(old) = old else { return };
        let has_ended_rollout = is_rolling(&old) && !is_rolling(&new);
        let has_become_healthy = is_healthy(&new) && !is_healthy(&old);
        if has_ended_rollout || has_become_healthy {
            // Other targets may have waited for this rollout.
            self.wake_waiting();
        }
    }

    pub(super) fn remove_release(&self, id: &NamespacedName) {
        let target = target_id(id);
        let mut contents = self.contents();
        let Some(old) = contents.releases.get(id) else { return };
        contents.releases.remove(&target, &id.name, &old, &self.prefix);
        drop(contents);

        self.on_target_change(Some(target));
        if is_rolling(&old) {
            self.wake_waiting();
        }
    }

    pub(crate) fn releases_of(&self, target: &TargetId) -> Vec<Arc<Release>> {
        // The group only tells the store to keep more targets' Releases uncompressed. It does not
        // change the result.
        self.contents().releases.of_target(target, &Group::default())
    }
}
