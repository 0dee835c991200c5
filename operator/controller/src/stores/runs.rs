//! A summary of each of Belay's AnalysisRuns, by target.

use std::collections::BTreeMap;

use belay_adapters::cluster::AnalysisRun;
use belay_api::AnnotationPrefix;
use belay_engine::analysis::AnalysisRunFacts;

use super::Revision;
use crate::key::{NamespacedName, TargetId};

#[derive(Default)]
pub(super) struct Runs {
    /// The runs of each target, sorted by name.
    by_target: BTreeMap<TargetId, Vec<AnalysisRunFacts>>,
    known: BTreeMap<NamespacedName, KnownRun>,
}

struct KnownRun {
    target: TargetId,
    revision: Revision,
}

impl Runs {
    pub(super) fn of_target(&self, target: &TargetId) -> Vec<AnalysisRunFacts> {
        self.by_target.get(target).cloned().unwrap_or_default()
    }

    pub(super) fn names(&self) -> Vec<NamespacedName> {
        self.known.keys().cloned().collect()
    }

    pub(super) fn revision(&self, id: &NamespacedName) -> Option<Revision> {
        self.known.get(id).map(|known| known.revision.clone())
    }

    /// Stores a run and returns its target, unless the store already has the same.
    pub(super) fn put(
        &mut self,
        id: NamespacedName,
        run: &AnalysisRun,
        prefix: &AnnotationPrefix,
    ) -> Option<TargetId> {
        let Some((target, facts)) = run.facts(prefix) else { return self.remove(&id) };
        let target = id.sibling(target);
        let revision = Revision::of(&run.metadata);
        let has_facts = self.by_target.get(&target).is_some_and(|runs| runs.contains(&facts));
        if has_facts && self.revision(&id).as_ref() == Some(&revision) {
            return None;
        }

        self.remove(&id);
        self.known.insert(id, KnownRun { target: target.clone(), revision });
        let runs = self.by_target.entry(target.clone()).or_default();
        runs.insert(runs.partition_point(|other| other.name < facts.name), facts);
        Some(target)
    }

    /// Removes a run and returns its target, unless the store did not have it.
    pub(super) fn remove(&mut self, id: &NamespacedName) -> Option<TargetId> {
        let KnownRun { target, .. } = self.known.remove(id)?;
        let runs = self.by_target.get_mut(&target)?;
        runs.retain(|run| run.name != *id.name);
        if runs.is_empty() {
            self.by_target.remove(&target);
        }
        Some(target)
    }
}
