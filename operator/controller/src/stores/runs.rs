//! A summary of each of Belay's AnalysisRuns, by target.

use std::collections::BTreeMap;

use belay_adapters::cluster::AnalysisRun;
use belay_engine::analysis::AnalysisRunFacts;

use super::{CachedKind, Stores, version::replaces};
use crate::key::{NamespacedName, TargetId};

#[derive(Default)]
pub(super) struct Runs {
    /// The runs of each target, sorted by name.
    by_target: BTreeMap<TargetId, Vec<AnalysisRunFacts>>,
    known: BTreeMap<NamespacedName, KnownRun>,
}

struct KnownRun {
    target: TargetId,
    resource_version: Option<String>,
}

impl Runs {
    pub(super) fn of_target(&self, target: &TargetId) -> Vec<AnalysisRunFacts> {
        self.by_target.get(target).cloned().unwrap_or_default()
    }

    fn remove(&mut self, id: &NamespacedName) -> Option<TargetId> {
        let KnownRun { target, .. } = self.known.remove(id)?;
        let runs = self.by_target.get_mut(&target)?;
        runs.retain(|run| run.name != *id.name);
        if runs.is_empty() {
            self.by_target.remove(&target);
        }
        Some(target)
    }
}

impl CachedKind for AnalysisRun {
    const EFFECT_IF_MISSING: Option<&str> = Some("no release is analysed");

    fn put(self, stores: &Stores) {
        let Some((target, run)) = self.facts(&stores.prefix) else { return };
        let id = NamespacedName::from_metadata(&self.metadata);
        let resource_version = self.metadata.resource_version.clone();

        let mut contents = stores.contents();
        if let Some(known) = contents.analysis_runs.known.get(&id)
            && !replaces(known.resource_version.as_deref(), resource_version.as_deref())
        {
            return;
        }

        let target = id.sibling(target);
        contents.analysis_runs.remove(&id);
        let known = KnownRun { target: target.clone(), resource_version };
        contents.analysis_runs.known.insert(id, known);
        let runs = contents.analysis_runs.by_target.entry(target.clone()).or_default();
        runs.insert(runs.partition_point(|other| other.name < run.name), run);
        drop(contents);

        stores.on_target_change(Some(target));
    }

    fn remove(stores: &Stores, id: &NamespacedName) {
        let target = stores.contents().analysis_runs.remove(id);
        stores.on_target_change(target);
    }

    fn names(stores: &Stores) -> Vec<NamespacedName> {
        stores.contents().analysis_runs.known.keys().cloned().collect()
    }
}
