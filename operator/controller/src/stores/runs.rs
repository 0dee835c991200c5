//! What is kept of Belay's AnalysisRuns: some hundred bytes each, by target.

use std::collections::BTreeMap;

use belay_adapters::cluster::AnalysisRun;
use belay_engine::analysis::Run;

use super::{Kept, Stores, TargetId, index, version::replaces};

#[derive(Default)]
pub(super) struct Runs {
    by_target: BTreeMap<TargetId, Vec<Run>>,
    /// Target and resourceVersion, by namespace and name.
    known: BTreeMap<(String, String), (String, Option<String>)>,
}

impl Runs {
    pub(super) fn of(&self, target: &TargetId) -> Vec<Run> {
        self.by_target.get(target).cloned().unwrap_or_default()
    }

    fn remove(&mut self, id: &(String, String)) -> Option<TargetId> {
        let target = (id.0.clone(), self.known.remove(id)?.0);
        let runs = self.by_target.get_mut(&target)?;
        runs.retain(|run| run.name != id.1);
        if runs.is_empty() {
            self.by_target.remove(&target);
        }
        Some(target)
    }
}

impl Kept for AnalysisRun {
    const IF_MISSING: Option<&str> = Some("no release is analysed");

    fn put(self, stores: &Stores) {
        let Some((target, run)) = self.facts(&stores.prefix) else { return };
        let (id, version, mut inner) =
            (self.id(), self.metadata.resource_version.clone(), stores.inner());
        if inner
            .runs
            .known
            .get(&id)
            .is_some_and(|(_, known)| !replaces(known.as_deref(), version.as_deref()))
        {
            return;
        }
        let target = (id.0.clone(), target.to_owned());
        inner.runs.remove(&id);
        inner.runs.known.insert(id, (target.1.clone(), version));
        let runs = inner.runs.by_target.entry(target.clone()).or_default();
        runs.insert(runs.partition_point(|one| one.name < run.name), run);
        let keys = index::concerned(&inner, Some(target));
        drop(inner);
        stores.changed(keys);
    }

    fn remove(stores: &Stores, namespace: &str, name: &str) {
        let target = stores.inner().runs.remove(&(namespace.to_owned(), name.to_owned()));
        let keys = index::concerned(&stores.inner(), target);
        stores.changed(keys);
    }

    fn names(stores: &Stores) -> Vec<(String, String)> {
        stores.inner().runs.known.keys().cloned().collect()
    }
}
