//! Releases. They are most of what the operator keeps, so they stay packed, and a reconcile unpacks only those
//! of its own target. What it must know of other targets is in two small indexes.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet, HashMap, VecDeque},
    sync::Arc,
};

use belay_api::{AnnotationPrefix, Release};
use belay_engine::{
    annotations::RepoSlug,
    neighbours::{Trial, is_healthy, is_rolling, still_fails},
    plan::drop_saved_status,
};

use super::{
    Kept, Stores,
    packed::{Packed, Packer},
    version::replaces,
};
use crate::key::{NamespacedName, TargetId};

/// How many targets keep their Releases unpacked, because reconciles come in bursts.
const RECENT: usize = 16;

/// By tag, each with the name of its Release.
type Trials = BTreeMap<String, Vec<(Arc<str>, Trial)>>;

#[derive(Default)]
pub(super) struct Releases {
    by_target: HashMap<TargetId, BTreeMap<Arc<str>, Packed>>,
    packer: Packer,
    recent: RefCell<VecDeque<(TargetId, Vec<Arc<Release>>)>>,
    rolling: BTreeSet<(TargetId, Arc<str>)>,
    /// By namespace and repository.
    trials: HashMap<(Arc<str>, RepoSlug), Trials>,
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
        self.by_target.get(&target_id(id))?.get(&id.name)?.unpack()
    }

    /// Sorted by name.
    pub(super) fn of(&self, id: &TargetId) -> Vec<Arc<Release>> {
        let Some(packed) = self.by_target.get(id) else { return Vec::new() };
        let mut recent = self.recent.borrow_mut();
        if let Some((_, releases)) = recent.iter().find(|(of, _)| of == id) {
            return releases.clone();
        }
        let releases: Vec<_> = packed.values().filter_map(Packed::unpack).collect();
        recent.push_front((id.clone(), releases.clone()));
        recent.truncate(RECENT);
        releases
    }

    /// The targets whose rollouts are under way.
    pub(super) fn rolling(&self) -> impl Iterator<Item = &TargetId> {
        self.rolling.iter().map(|(id, _)| id)
    }

    /// The tags of a repository that fail on the other targets of a namespace.
    pub(super) fn failed_elsewhere(&self, target: &TargetId, repo: &RepoSlug) -> Vec<String> {
        let tags = self.trials.get(&(target.namespace.clone(), repo.clone())).into_iter().flatten();
        // Failures are sorted first, so a tag without any costs one comparison.
        tags.filter(|(_, trials)| matches!(trials.first(), Some((_, Trial::Failed(_)))))
            .filter(|(_, trials)| {
                still_fails(
                    trials
                        .iter()
                        .filter(|(name, _)| *target_of(name) != *target.name)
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
        self.recent.get_mut().retain(|(of, _)| of != id);
        if is_rolling(release) {
            self.rolling.insert((id.clone(), name.clone()));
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
        self.recent.get_mut().retain(|(of, _)| of != id);
        self.rolling.remove(&(id.clone(), name.into()));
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

impl Kept for Release {
    fn put(mut self, stores: &Stores) {
        self.metadata.managed_fields = None;
        drop_saved_status(&mut self.metadata, &self.status, &stores.prefix);
        let (id, new) = (NamespacedName::of(&self.metadata), Arc::new(self));
        let (target, mut inner) = (target_id(&id), stores.inner());
        let old = inner.releases.get(&id);
        if let Some(old) = &old {
            let [before, after] = [old, &new].map(|one| one.metadata.resource_version.as_deref());
            if old.metadata.uid == new.metadata.uid && !replaces(before, after) {
                return;
            }
            inner.releases.remove(&target, &id.name, old, &stores.prefix);
        }
        inner.releases.insert(&target, id.name, &new, &stores.prefix);
        drop(inner);
        stores.target_changed(Some(target));
        if old.is_some_and(|old| {
            is_rolling(&old) && !is_rolling(&new) || is_healthy(&new) && !is_healthy(&old)
        }) {
            stores.wake_waiting();
        }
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
