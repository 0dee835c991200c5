//! Hands each kind of object to its store.
//!
//! Nothing here asks whether an object is up to date. `arrivals` decides that.

use belay_adapters::cluster::ScaledObject;

use super::{Kind, Object, Revision, Stores, Workload};
use crate::key::{NamespacedName, WorkloadId};

impl Stores {
    /// Replaces the stored object of this name, and queues the affected keys if it differs.
    pub(super) fn put(&self, object: Object) {
        let id = object.id();
        match object {
            Object::Workload(object) => {
                let workload = Workload::if_followed(&object, &self.prefix);
                self.put_workload(&WorkloadId::new(object.kind, id), workload);
            }
            Object::Release(release) => self.put_release(id, *release),
            Object::Rollback(rollback) => {
                let target = self.contents().rollbacks.put(id, *rollback, &self.prefix);
                self.on_target_change(target);
            }
            Object::ReleaseTarget(object) => {
                let target = self.contents().release_targets.put(id, *object, &self.prefix);
                self.on_target_change(target);
            }
            Object::Policy(policy) => {
                let target = self.contents().policies.put(id, *policy, &self.prefix);
                self.on_target_change(target);
            }
            Object::AnalysisRun(run) => {
                let target = self.contents().analysis_runs.put(id, &run, &self.prefix);
                self.on_target_change(target);
            }
            Object::ScaledObject(object) => self.put_scaled_object(&id, Some(&object)),
            Object::Node(node) => {
                self.contents().nodes.insert(id.name.to_string(), (*node).into());
            }
        }
    }

    /// Removes the stored object of this name, and queues the affected keys if there was one.
    pub(super) fn remove(&self, kind: Kind, id: &NamespacedName) {
        let target = match kind {
            Kind::Workload(kind) => {
                return self.put_workload(&WorkloadId::new(kind, id.clone()), None);
            }
            Kind::Release => return self.remove_release(id),
            Kind::ScaledObject => return self.put_scaled_object(id, None),
            Kind::Rollback => self.contents().rollbacks.remove(id),
            Kind::ReleaseTarget => self.contents().release_targets.remove(id),
            Kind::Policy => self.contents().policies.remove(id),
            Kind::AnalysisRun => self.contents().analysis_runs.remove(id),
            Kind::Node => {
                self.contents().nodes.remove(&*id.name);
                None
            }
        };
        self.on_target_change(target);
    }

    /// The names of all stored objects of a kind.
    pub(super) fn names(&self, kind: Kind) -> Vec<NamespacedName> {
        let contents = self.contents();
        match kind {
            Kind::Workload(kind) => contents.workloads.names(kind),
            Kind::Release => contents.releases.names(),
            Kind::Rollback => contents.rollbacks.names(),
            Kind::ReleaseTarget => contents.release_targets.names(),
            Kind::Policy => contents.policies.names(),
            Kind::AnalysisRun => contents.analysis_runs.names(),
            Kind::ScaledObject => contents.claims.names(),
            // A node has no namespace.
            Kind::Node => contents.nodes.keys().map(|name| NamespacedName::new("", name)).collect(),
        }
    }

    /// The uid and the resourceVersion of the stored object of this name.
    pub(crate) fn revision(&self, kind: Kind, id: &NamespacedName) -> Option<Revision> {
        let contents = self.contents();
        match kind {
            Kind::Workload(kind) => {
                let facts = &contents.workloads.get(&WorkloadId::new(kind, id.clone()))?.facts;
                Some(Revision::new(&facts.uid, &facts.resource_version))
            }
            Kind::Release => Some(Revision::of(&contents.releases.get(id)?.metadata)),
            Kind::Rollback => Some(Revision::of(&contents.rollbacks.get(id)?.metadata)),
            Kind::ReleaseTarget => Some(Revision::of(&contents.release_targets.get(id)?.metadata)),
            Kind::Policy => Some(Revision::of(&contents.policies.get(id)?.metadata)),
            Kind::AnalysisRun => contents.analysis_runs.revision(id),
            Kind::ScaledObject => contents.claims.revision(id),
            // Only the watch delivers nodes, so there is nothing to compare.
            Kind::Node => None,
        }
    }

    /// Stores a ScaledObject, or removes it if it is `None`.
    fn put_scaled_object(&self, id: &NamespacedName, object: Option<&ScaledObject>) {
        let mut contents = self.contents();
        let change = match object {
            Some(object) => contents.claims.put(id.clone(), object, &self.pause_keys),
            None => contents.claims.remove(id),
        };
        let keys = contents.keys_of_scaled_object(id, &change);
        drop(contents);

        self.enqueue_all(&keys);
    }
}
