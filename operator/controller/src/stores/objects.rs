//! The kinds that the stores hold.

use std::fmt;

use belay_adapters::cluster::{AnalysisRun, ScaledObject, SlimRelease, SlimTarget};
use belay_api::{AutomatedRollbackPolicy, Release, ReleaseTarget, Rollback};
use belay_engine::{
    slim::Node,
    workload::{WorkloadKind, WorkloadObject},
};
use kube::api::ObjectMeta;

use crate::key::NamespacedName;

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

impl From<SlimRelease> for Object {
    fn from(release: SlimRelease) -> Self {
        Release::from(release).into()
    }
}

impl From<SlimTarget> for Object {
    fn from(target: SlimTarget) -> Self {
        ReleaseTarget::from(target).into()
    }
}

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

impl CachedKind for SlimRelease {
    const KIND: Kind = Kind::Release;
    /// Large pages, because Releases are small and many, and etcd counts all remaining objects for
    /// every page.
    const PAGE_SIZE: u32 = 250;
    /// The first list of all Releases is slow, so urgent targets are reconciled before it ends.
    const ALLOWS_EARLY_START: bool = true;
}

impl CachedKind for Rollback {
    const KIND: Kind = Kind::Rollback;
    const PAGE_SIZE: u32 = 250;
}

/// Its pages stay small, because each object may come with the lines of a log.
impl CachedKind for SlimTarget {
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
