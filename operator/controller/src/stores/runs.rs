//! A summary of each of Belay's AnalysisRuns, by target.

use std::collections::BTreeMap;

use belay_adapters::cluster::AnalysisRun;
use belay_engine::analysis::Run;

use super::{Cached, Stores, version::replaces};
use crate::key::{NamespacedName, TargetId};

#[derive(Default)]
pub(super) struct Runs {
    by_target: BTreeMap<TargetId, Vec<Run>>,
    /// The target and the resourceVersion of each run.
    known: BTreeMap<NamespacedName, (TargetId, Option<String>)>,
}

impl Runs {
    pub(super) fn of(&self, target: &TargetId) -> Vec<Run> {
        self.by_target.get(target).cloned().unwrap_or_default()
    }

    fn remove(&mut self, id: &NamespacedName) -> Option<TargetId> {
        let (target, _) = self.known.remove(id)?;
        let runs = self.by_target.get_mut(&target)?;
        runs.retain(|run| run.name != *id.name);
        if runs.is_empty() {
            self.by_target.remove(&target);
        }
        Some(target)
    }
}

impl Cached for AnalysisRun {
    const IF_MISSING: Option<&str> = Some("no release is analysed");

    fn put(self, stores: &Stores) {
        let Some((target, run)) = self.facts(&stores.prefix) else { return };
        let (id, version, mut inner) = (
            NamespacedName::of(&self.metadata),
            self.metadata.resource_version.clone(),
            stores.inner(),
        );
        if inner
            .runs
            .known
            .get(&id)
            .is_some_and(|(_, known)| !replaces(known.as_deref(), version.as_deref()))
        {
            return;
        }
        let target = id.sibling(target);
        inner.runs.remove(&id);
        inner.runs.known.insert(id, (target.clone(), version));
        let runs = inner.runs.by_target.entry(target.clone()).or_default();
        runs.insert(runs.partition_point(|one| one.name < run.name), run);
        drop(inner);
        stores.target_changed(Some(target));
    }

    fn remove(stores: &Stores, id: &NamespacedName) {
        let target = stores.inner().runs.remove(id);
        stores.target_changed(target);
    }

    fn names(stores: &Stores) -> Vec<NamespacedName> {
        stores.inner().runs.known.keys().cloned().collect()
    }
}
