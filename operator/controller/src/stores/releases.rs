//! Releases. They are most of what the operator keeps, so they stay packed, and a reconcile unpacks only those
//! of its own target. What it must know of other targets is in small indexes.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet, HashMap, VecDeque},
    sync::Arc,
};

use belay_api::{AnnotationPrefix, Release};
use belay_engine::{
    annotations::Source,
    group::{Group, Peer},
    neighbours::{Trial, is_healthy, is_rolling, rolled_back, still_fails},
    plan::drop_saved_status,
};

use super::{
    Cached, Stores,
    multimap::MultiMap,
    packed::{Packed, Packer},
    version::replaces,
};
use crate::key::{NamespacedName, TargetId};

/// How many targets keep their Releases unpacked, because reconciles come in bursts.
const RECENT: usize = 24;

/// By name.
type Unpacked = BTreeMap<Arc<str>, Arc<Release>>;

/// For each tag, how it did on each target that tried it, with the name of that target's Release.
type Trials = BTreeMap<String, Vec<(Arc<str>, Trial)>>;

/// By tag, the names of the Releases that were rolled back.
type RolledBack = BTreeMap<String, BTreeSet<Arc<str>>>;

#[derive(Default)]
pub(super) struct Releases {
    by_target: HashMap<TargetId, BTreeMap<Arc<str>, Packed>>,
    packer: Packer,
    /// Most recently used first.
    recent: RefCell<VecDeque<(TargetId, Unpacked)>>,
    rolling: BTreeSet<(TargetId, Arc<str>)>,
    /// By namespace and repository.
    trials: HashMap<(Arc<str>, Source), Trials>,
    /// By namespace and repository.
    rolled_back: HashMap<(Arc<str>, Source), RolledBack>,
    /// The names of the Releases that other members of a group read.
    for_peers: MultiMap<TargetId, Arc<str>>,
}

/// The CRD allows only the name `TARGET-HASH`.
fn target_of(name: &str) -> &str {
    name.rsplit_once('-').map_or(name, |(target, _)| target)
}

fn target_id(release: &NamespacedName) -> TargetId {
    release.sibling(target_of(&release.name))
}

impl Releases {
    pub(super) fn get(&self, id: &NamespacedName) -> Option<Arc<Release>> {
        let target = target_id(id);
        match self.recent.borrow().iter().find(|(of, _)| *of == target) {
            Some((_, unpacked)) => unpacked.get(&id.name).cloned(),
            None => self.by_target.get(&target)?.get(&id.name)?.unpack(),
        }
    }

    /// A target's Releases, sorted by name. The members of a group are reconciled in turn, so the cache gets
    /// extra room to keep all of them unpacked.
    pub(super) fn of(&self, id: &TargetId, group: &Group) -> Vec<Arc<Release>> {
        let Some(packed) = self.by_target.get(id) else { return Vec::new() };
        let mut recent = self.recent.borrow_mut();
        let cached = recent.iter().position(|(of, _)| of == id).and_then(|at| recent.remove(at));
        let entry = cached.unwrap_or_else(|| {
            let unpacked =
                packed.iter().filter_map(|(name, one)| Some((name.clone(), one.unpack()?)));
            (id.clone(), unpacked.collect())
        });
        let releases = entry.1.values().cloned().collect();
        recent.push_front(entry);
        recent.truncate(RECENT + group.members().len());
        releases
    }

    pub(super) fn is_unpacked(&self, id: &TargetId) -> bool {
        self.recent.borrow().iter().any(|(of, _)| of == id)
    }

    fn unpacked(&mut self, id: &TargetId) -> Option<&mut Unpacked> {
        self.recent.get_mut().iter_mut().find(|(of, _)| of == id).map(|(_, unpacked)| unpacked)
    }

    /// The targets whose rollouts are under way.
    pub(super) fn rolling(&self) -> impl Iterator<Item = &TargetId> {
        self.rolling.iter().map(|(id, _)| id)
    }

    pub(super) fn for_peers(&self, id: &TargetId, wanted: Option<&str>) -> Vec<Arc<Release>> {
        let names: BTreeSet<_> = self.for_peers.get(id).map(|name| &**name).chain(wanted).collect();
        names.into_iter().filter_map(|name| self.get(&id.sibling(name))).collect()
    }

    pub(super) fn count(&self, id: &TargetId) -> usize {
        self.by_target.get(id).map_or(0, BTreeMap::len)
    }

    /// For each tag of the repository, one target in the namespace that was rolled back from that tag. Only
    /// targets for which `counts` returns true are considered.
    pub(super) fn rolled_back(
        &self,
        target: &TargetId,
        repo: &Source,
        counts: impl Fn(&TargetId) -> bool,
    ) -> BTreeMap<String, String> {
        let tags = self.rolled_back.get(&(target.namespace.clone(), repo.clone()));
        let first = |(tag, names): (&String, &BTreeSet<Arc<str>>)| {
            let other = names.iter().map(|name| target.sibling(target_of(name))).find(&counts)?;
            Some((tag.clone(), other.name.to_string()))
        };
        tags.into_iter().flatten().filter_map(first).collect()
    }

    /// The tags of a repository that fail on targets of the namespace other than `ours`.
    pub(super) fn failed_elsewhere(&self, ours: &[TargetId], repo: &Source) -> Vec<String> {
        let tags =
            ours.first().and_then(|one| self.trials.get(&(one.namespace.clone(), repo.clone())));
        let tags = tags.into_iter().flatten();
        // Failures are sorted first, so a tag without any costs one comparison.
        tags.filter(|(_, trials)| matches!(trials.first(), Some((_, Trial::Failed(_)))))
            .filter(|(_, trials)| {
                still_fails(
                    trials
                        .iter()
                        .filter(|(name, _)| ours.iter().all(|one| *target_of(name) != *one.name))
                        .map(|(_, trial)| *trial),
                )
            })
            .map(|(tag, _)| tag.clone())
            .collect()
    }

    fn insert(
        &mut self,
        id: &TargetId,
        name: Arc<str>,
        release: &Arc<Release>,
        prefix: &AnnotationPrefix,
    ) {
        if let Some(unpacked) = self.unpacked(id) {
            unpacked.insert(name.clone(), release.clone());
        }
        if is_rolling(release) {
            self.rolling.insert((id.clone(), name.clone()));
        }
        if Peer::needs(release, prefix) {
            self.for_peers.insert(id.clone(), name.clone());
        }
        if let Some((repo, tag)) = rolled_back(release, prefix) {
            let tags = self.rolled_back.entry((id.namespace.clone(), repo)).or_default();
            tags.entry(tag.to_owned()).or_default().insert(name.clone());
        }
        if let Some((repo, tag, trial)) = Trial::of(release, prefix) {
            let tags = self.trials.entry((id.namespace.clone(), repo)).or_default();
            let trials = tags.entry(tag.to_owned()).or_insert_with(|| Vec::with_capacity(1));
            trials.insert(
                if matches!(trial, Trial::Failed(_)) { 0 } else { trials.len() },
                (name.clone(), trial),
            );
        }
        self.by_target.entry(id.clone()).or_default().insert(name, self.packer.pack(release));
    }

    /// Removes `release`, which is what [`Self::get`] has returned for this name.
    fn remove(
        &mut self,
        id: &TargetId,
        name: &str,
        release: &Release,
        prefix: &AnnotationPrefix,
    ) -> Option<()> {
        let of_target = self.by_target.get_mut(id)?;
        of_target.remove(name);
        if of_target.is_empty() {
            self.by_target.remove(id);
        }
        if let Some(unpacked) = self.unpacked(id) {
            unpacked.remove(name);
        }
        self.rolling.remove(&(id.clone(), name.into()));
        self.for_peers.remove(id, &name.into());
        if let Some((repo, tag)) = rolled_back(release, prefix) {
            let key = (id.namespace.clone(), repo);
            let tags = self.rolled_back.get_mut(&key)?;
            tags.get_mut(tag)?.remove(name);
            tags.retain(|_, names| !names.is_empty());
            if tags.is_empty() {
                self.rolled_back.remove(&key);
            }
        }
        if let Some((repo, tag, _)) = Trial::of(release, prefix) {
            let key = (id.namespace.clone(), repo);
            let tags = self.trials.get_mut(&key)?;
            tags.get_mut(tag)?.retain(|(of, _)| **of != *name);
            tags.retain(|_, trials| !trials.is_empty());
            if tags.is_empty() {
                self.trials.remove(&key);
            }
        }
        Some(())
    }
}

impl Stores {
    /// Returns the Release's target, unless the store already has this version or a newer one.
    pub(super) fn put_release(&self, mut release: Release) -> Option<TargetId> {
        let id = NamespacedName::of(&release.metadata);
        let (target, mut inner) = (target_id(&id), self.inner());
        let old = inner.releases.get(&id);
        if let Some(old) = &old {
            let [before, after] = [&old.metadata, &release.metadata];
            if before.uid == after.uid
                && !replaces(before.resource_version.as_deref(), after.resource_version.as_deref())
            {
                return None;
            }
            inner.releases.remove(&target, &id.name, old, &self.prefix);
        }
        release.metadata.managed_fields = None;
        drop_saved_status(&mut release.metadata, &release.status, &self.prefix);
        let new = Arc::new(release);
        inner.releases.insert(&target, id.name, &new, &self.prefix);
        inner.forget_target(&target);
        let neighbours = old.as_ref().and_then(|old| {
            let [before, after] = [old, &new].map(|one| rolled_back(one, &self.prefix));
            let has_changed = before.is_some() != after.is_some();
            let (repo, tag) = before.or(after).filter(|_| has_changed)?;
            let tags = inner.releases.rolled_back.get(&(target.namespace.clone(), repo.clone()));
            // The note about a rollback elsewhere names only one target, so further rollbacks from the same
            // tag need not queue anyone. Otherwise a release that fails everywhere would queue every target
            // for each failure.
            let count = tags.and_then(|tags| tags.get(tag)).map_or(0, BTreeSet::len);
            (count <= 1).then(|| {
                inner.keys_where(|one| {
                    one.id.namespace == target.namespace && one.repo.as_ref() == Some(&repo)
                })
            })
        });
        drop(inner);
        self.changed(&neighbours.unwrap_or_default());
        if old.is_some_and(|old| {
            is_rolling(&old) && !is_rolling(&new) || is_healthy(&new) && !is_healthy(&old)
        }) {
            self.wake_waiting();
        }
        Some(target)
    }
}

impl Cached for Release {
    fn put(self, stores: &Stores) {
        stores.target_changed(stores.put_release(self));
    }

    fn remove(stores: &Stores, id: &NamespacedName) {
        let (target, mut inner) = (target_id(id), stores.inner());
        let Some(old) = inner.releases.get(id) else { return };
        inner.releases.remove(&target, &id.name, &old, &stores.prefix);
        drop(inner);
        stores.target_changed(Some(target));
        if is_rolling(&old) {
            stores.wake_waiting();
        }
    }

    fn names(stores: &Stores) -> Vec<NamespacedName> {
        let inner = stores.inner();
        let targets = inner.releases.by_target.iter();
        targets.flat_map(|(id, all)| all.keys().map(|name| id.sibling(name))).collect()
    }
}
