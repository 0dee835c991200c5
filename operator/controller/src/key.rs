//! The keys of the work queue.

use std::{fmt, sync::Arc};

use belay_engine::workload::WorkloadKind;
use kube::api::ObjectMeta;

/// The subject of one reconcile.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) enum Key {
    /// A target, whether a workload or a pipeline deploys it. All rollouts run under this key.
    Target(TargetId),
    /// A workload whose target name is invalid or belongs to another workload, or whose former
    /// ReleaseTarget must be deleted.
    Workload(WorkloadId),
    /// A ScaledObject with a pause that no other key would end: the pause names no target, and no
    /// workload names the ScaledObject.
    ScaledObject(NamespacedName),
}

impl Key {
    pub(crate) fn namespace(&self) -> &str {
        match self {
            Self::Target(id) | Self::ScaledObject(id) => &id.namespace,
            Self::Workload(id) => &id.namespace,
        }
    }

    pub(crate) fn target(&self) -> Option<&TargetId> {
        match self {
            Self::Target(id) => Some(id),
            Self::Workload(_) | Self::ScaledObject(_) => None,
        }
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Target(id) => write!(f, "target {id}"),
            Self::Workload(id) => id.fmt(f),
            Self::ScaledObject(id) => write!(f, "ScaledObject {id}"),
        }
    }
}

/// A target's namespace and name. The name may differ from that of its workload.
pub(crate) type TargetId = NamespacedName;

#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) struct NamespacedName {
    pub(crate) namespace: Arc<str>,
    pub(crate) name: Arc<str>,
}

impl NamespacedName {
    pub(crate) fn new(namespace: &str, name: &str) -> Self {
        Self { namespace: namespace.into(), name: name.into() }
    }

    pub(crate) fn from_metadata(metadata: &ObjectMeta) -> Self {
        let namespace = metadata.namespace.as_deref().unwrap_or_default();
        let name = metadata.name.as_deref().unwrap_or_default();
        Self::new(namespace, name)
    }

    /// Parses `NAMESPACE/NAME`, as `Display` writes it.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        text.split_once('/').map(|(namespace, name)| Self::new(namespace, name))
    }

    /// Returns another name in the same namespace.
    pub(crate) fn sibling(&self, name: &str) -> Self {
        Self { namespace: self.namespace.clone(), name: name.into() }
    }
}

impl fmt::Display for NamespacedName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.namespace, self.name)
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) struct WorkloadId {
    pub(crate) namespace: Arc<str>,
    pub(crate) kind: WorkloadKind,
    pub(crate) name: Arc<str>,
}

impl WorkloadId {
    pub(crate) fn new(kind: WorkloadKind, id: NamespacedName) -> Self {
        Self { namespace: id.namespace, kind, name: id.name }
    }

    /// Returns another name in the same namespace.
    pub(crate) fn sibling(&self, name: &str) -> NamespacedName {
        NamespacedName { namespace: self.namespace.clone(), name: name.into() }
    }
}

impl fmt::Display for WorkloadId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}/{}", self.kind, self.namespace, self.name)
    }
}
