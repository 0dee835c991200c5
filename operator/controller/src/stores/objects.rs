//! The kinds that the stores hold, and the way of each into its store.
//!
//! Nothing here asks whether an object is up to date. `arrivals` decides that, and is the only
//! caller.

use std::fmt;

use belay_adapters::cluster::{AnalysisRun, ScaledObject};
use belay_api::{AutomatedRollbackPolicy, Release, ReleaseTarget, Rollback};
use belay_engine::{
    slim::Node,
    workload::{WorkloadKind, WorkloadObject},
};
use kube::api::ObjectMeta;

use super::{Stores, Workload, version::Revision};
use crate::key::{NamespacedName, WorkloadId};

/// Each kind has its own watch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Kind {
    Workload(WorkloadKind),
    Release,
    Rollback,
    ReleaseTarget,
    Policy,
    AnalysisRun,
    ScaledObject,
    Node,
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Workload(kind) => kind.as_str(),
            Self::Release => "Release",
            Self::Rollback => "Rollback",
            Self::ReleaseTarget => "ReleaseTarget",
            Self::Policy => "AutomatedRollbackPolicy",
            Self::AnalysisRun => "AnalysisRun",
            Self::ScaledObject => "ScaledObject",
            Self::Node => "Node",
        })
    }
}

/// An object as the API server has sent it.
#[expect(clippy::enum_variant_names, reason = "KEDA has named its kind so")]
pub(crate) enum Object {
    Workload(Box<WorkloadObject>),
    Release(Box<Release>),
    Rollback(Box<Rollback>),
    ReleaseTarget(Box<ReleaseTarget>),
    Policy(Box<AutomatedRollbackPolicy>),
    AnalysisRun(Box<AnalysisRun>),
    ScaledObject(Box<ScaledObject>),
    Node(Box<Node>),
}

impl Object {
    pub(super) fn kind(&self) -> Kind {
        match self {
            Self::Workload(workload) => Kind::Workload(workload.kind),
            Self::Release(_) => Kind::Release,
            Self::Rollback(_) => Kind::Rollback,
            Self::ReleaseTarget(_) => Kind::ReleaseTarget,
            Self::Policy(_) => Kind::Policy,
            Self::AnalysisRun(_) => Kind::AnalysisRun,
            Self::ScaledObject(_) => Kind::ScaledObject,
            Self::Node(_) => Kind::Node,
        }
    }

    pub(super) fn metadata(&self) -> &ObjectMeta {
        match self {
            Self::Workload(workload) => &workload.metadata,
            Self::Release(release) => &release.metadata,
            Self::Rollback(rollback) => &rollback.metadata,
            Self::ReleaseTarget(target) => &target.metadata,
            Self::Policy(policy) => &policy.metadata,
            Self::AnalysisRun(run) => &run.metadata,
            Self::ScaledObject(object) => &object.metadata,
            Self::Node(node) => &node.metadata,
        }
    }

    pub(super) fn id(&self) -> NamespacedName {
        NamespacedName::from_metadata(self.metadata())
    }
}

macro_rules! impl_from {
    ($($type:ty => $variant:ident),* $(,)?) => {$(
        impl From<$type> for Object {
            fn from(object: $type) -> Self {
                Self::$variant(Box::new(object))
            }
        }
    )*};
}

impl_from!(
    WorkloadObject => Workload,
    Release => Release,
    Rollback => Rollback,
    ReleaseTarget => ReleaseTarget,
    AutomatedRollbackPolicy => Policy,
    AnalysisRun => AnalysisRun,
    ScaledObject => ScaledObject,
    Node => Node,
);

/// A type that is watched.
pub(crate) trait CachedKind: kube::Resource<DynamicType = ()> + Into<Object> {
    const KIND: Kind;
    /// For a kind that the operator can run without, this says in the log what happens if it cannot
    /// be listed. It is `None` for a kind that the operator must wait for.
    const EFFECT_IF_MISSING: Option<&str> = None;
    /// The page size of a list. The default is small, because each page is held in memory as a
    /// whole, although the stores keep little of it.
    const PAGE_SIZE: u32 = 25;
    /// Whether reconciles may start before the first list of this kind has ended.
    const ALLOWS_EARLY_START: bool = false;
}

impl CachedKind for Rollback {
    const KIND: Kind = Kind::Rollback;
    const PAGE_SIZE: u32 = 250;
}

/// Its pages stay small, because each object may come with the lines of a log.
impl CachedKind for ReleaseTarget {
    const KIND: Kind = Kind::ReleaseTarget;
}

impl CachedKind for AutomatedRollbackPolicy {
    const KIND: Kind = Kind::Policy;
    const EFFECT_IF_MISSING: Option<&str> = Some("no policy acts");
    const PAGE_SIZE: u32 = 250;
}

impl CachedKind for AnalysisRun {
    const KIND: Kind = Kind::AnalysisRun;
    const EFFECT_IF_MISSING: Option<&str> = Some("no release is analysed");
}

impl CachedKind for ScaledObject {
    const KIND: Kind = Kind::ScaledObject;
    const EFFECT_IF_MISSING: Option<&str> = Some("nothing is paused or resumed");
}

impl CachedKind for Node {
    const KIND: Kind = Kind::Node;
}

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
}
