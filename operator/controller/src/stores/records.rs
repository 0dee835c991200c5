//! Rollbacks, policies and ReleaseTargets, indexed by target.

use std::{collections::HashMap, sync::Arc};

use belay_api::{
    AnnotationPrefix, AutomatedRollbackPolicy, ReleaseTarget, Rollback, annotations::AnnotationKey,
};
use belay_engine::{plan::drop_saved_status, stored::failure_log::LogRecord};

use super::multimap::MultiMap;
use crate::key::{NamespacedName, TargetId, WorkloadId};

/// An object that belongs to a target.
pub(super) trait Record: kube::Resource + PartialEq {
    fn target(&self) -> &str;

    /// Drops what the cache does not need.
    fn shrink(&mut self, _prefix: &AnnotationPrefix) {}

    /// The workload that the object names.
    fn workload(&self) -> Option<WorkloadId> {
        None
    }
}

impl Record for Rollback {
    fn shrink(&mut self, prefix: &AnnotationPrefix) {
        drop_saved_status(&mut self.metadata, &self.status, prefix);
    }

    fn target(&self) -> &str {
        &self.spec.to_release_ref.target
    }
}

impl Record for AutomatedRollbackPolicy {
    fn target(&self) -> &str {
        &self.spec.target_name
    }
}

impl Record for ReleaseTarget {
    /// The lines of a log may hold secrets, and no decision reads them.
    fn shrink(&mut self, prefix: &AnnotationPrefix) {
        let key = prefix.key(AnnotationKey::FailureLog);
        if let Some(log) = self.metadata.annotations.as_mut().and_then(|all| all.get_mut(&key)) {
            *log = LogRecord::parse(log).to_annotation();
        }
    }

    fn target(&self) -> &str {
        self.metadata.name.as_deref().unwrap_or_default()
    }

    fn workload(&self) -> Option<WorkloadId> {
        let workload = self.status.as_ref()?.workload.as_ref()?;
        let id = NamespacedName::new(self.metadata.namespace.as_deref()?, &workload.name);
        Some(WorkloadId::new(workload.kind.parse().ok()?, id))
    }
}

/// The objects of one kind.
pub(super) struct Records<T> {
    all: HashMap<NamespacedName, Arc<T>>,
    by_target: MultiMap<TargetId, NamespacedName>,
    by_workload: MultiMap<WorkloadId, NamespacedName>,
}

impl<T> Default for Records<T> {
    fn default() -> Self {
        Self {
            all: HashMap::new(),
            by_target: MultiMap::default(),
            by_workload: MultiMap::default(),
        }
    }
}

impl<T: Record> Records<T> {
    /// Stores an object and returns its target, unless the store already has the same.
    pub(super) fn put(
        &mut self,
        id: NamespacedName,
        mut object: T,
        prefix: &AnnotationPrefix,
    ) -> Option<TargetId> {
        // No decision needs `managedFields`, and they are as large as the rest of the object.
        object.meta_mut().managed_fields = None;
        object.shrink(prefix);
        if self.all.get(&id).is_some_and(|old| **old == object) {
            return None;
        }

        self.remove(&id);
        let target = id.sibling(object.target());
        self.by_target.insert(target.clone(), id.clone());
        if let Some(workload) = object.workload() {
            self.by_workload.insert(workload, id.clone());
        }
        self.all.insert(id, Arc::new(object));
        Some(target)
    }

    /// Removes an object and returns its target, unless the store did not have it.
    pub(super) fn remove(&mut self, id: &NamespacedName) -> Option<TargetId> {
        let object = self.all.remove(id)?;
        let target = id.sibling(object.target());
        self.by_target.remove(&target, id);
        if let Some(workload) = object.workload() {
            self.by_workload.remove(&workload, id);
        }
        Some(target)
    }

    pub(super) fn get(&self, id: &NamespacedName) -> Option<Arc<T>> {
        self.all.get(id).cloned()
    }

    /// The objects of a target, sorted by name.
    pub(super) fn of_target(&self, target: &TargetId) -> impl Iterator<Item = &Arc<T>> {
        self.by_target.get(target).filter_map(|id| self.all.get(id))
    }

    /// The objects that name this workload, sorted by name.
    pub(super) fn of_workload(&self, workload: &WorkloadId) -> impl Iterator<Item = Arc<T>> {
        self.by_workload.get(workload).filter_map(|id| self.get(id))
    }

    pub(super) fn names(&self) -> Vec<NamespacedName> {
        self.all.keys().cloned().collect()
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &Arc<T>> {
        self.all.values()
    }
}
