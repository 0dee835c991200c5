//! The kinds of workload that Belay knows.

use std::{fmt, str::FromStr};

use belay_ownership::{Element, FieldPath};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::ContainerName;

/// A kind of object with a pod template.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub enum WorkloadKind {
    /// Belay follows Deployments by default.
    #[default]
    Deployment,
    /// Belay follows StatefulSets if the administrator enables them.
    StatefulSet,
    /// Belay never follows DaemonSets. Their status counts pods on dead nodes, so their rollouts
    /// cannot be judged.
    DaemonSet,
    /// Belay follows a CronJob only as a member of a group, and if the administrator enables it.
    CronJob,
}

impl WorkloadKind {
    pub const ALL: [Self; 4] =
        [Self::Deployment, Self::StatefulSet, Self::DaemonSet, Self::CronJob];

    /// The kinds that the operator can follow.
    pub const FOLLOWABLE: [Self; 3] = [Self::Deployment, Self::StatefulSet, Self::CronJob];

    /// The kind of an object with this `apiVersion` and `kind`.
    pub fn from_type_meta(api_version: &str, kind: &str) -> Option<Self> {
        let kind: Self = kind.parse().ok()?;
        if kind.api_version() == api_version { Some(kind) } else { None }
    }

    /// The name in a manifest, such as `StatefulSet`.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Deployment => "Deployment",
            Self::StatefulSet => "StatefulSet",
            Self::DaemonSet => "DaemonSet",
            Self::CronJob => "CronJob",
        }
    }

    /// The name in a kubectl command, such as `statefulset`.
    pub const fn singular(self) -> &'static str {
        match self {
            Self::Deployment => "deployment",
            Self::StatefulSet => "statefulset",
            Self::DaemonSet => "daemonset",
            Self::CronJob => "cronjob",
        }
    }

    /// The name in a URL or an RBAC rule, such as `statefulsets`.
    pub const fn plural(self) -> &'static str {
        match self {
            Self::Deployment => "deployments",
            Self::StatefulSet => "statefulsets",
            Self::DaemonSet => "daemonsets",
            Self::CronJob => "cronjobs",
        }
    }

    /// The API group, such as `apps`.
    pub const fn group(self) -> &'static str {
        match self {
            Self::Deployment | Self::StatefulSet | Self::DaemonSet => "apps",
            Self::CronJob => "batch",
        }
    }

    /// The API group and version, such as `apps/v1`.
    pub const fn api_version(self) -> &'static str {
        match self {
            Self::Deployment | Self::StatefulSet | Self::DaemonSet => "apps/v1",
            Self::CronJob => "batch/v1",
        }
    }

    /// The fields that lead from the object's root to the spec of its pod template.
    pub const fn pod_spec_path(self) -> &'static [&'static str] {
        match self {
            Self::Deployment | Self::StatefulSet | Self::DaemonSet => &["spec", "template", "spec"],
            Self::CronJob => &["spec", "jobTemplate", "spec", "template", "spec"],
        }
    }

    /// Builds the body of a patch: an object of this kind that has nothing but this pod spec.
    pub fn with_pod_spec(self, pod_spec: Value) -> Value {
        self.pod_spec_path().iter().rfold(pod_spec, |inner, field| json!({ *field: inner }))
    }

    /// The path of a container, as `managedFields` names it.
    pub fn container_path(self, container: &ContainerName) -> FieldPath {
        let list = self.pod_spec_path().iter().copied().chain([container.list_field()]);
        FieldPath::of_fields(list).join(Element::item("name", container.name.as_str()))
    }

    /// The path of a container's image.
    pub fn image_path(self, container: &ContainerName) -> FieldPath {
        self.container_path(container).join(Element::field("image"))
    }
}

impl FromStr for WorkloadKind {
    type Err = UnknownKind;

    fn from_str(text: &str) -> Result<Self, UnknownKind> {
        Self::ALL.into_iter().find(|kind| kind.as_str() == text).ok_or(UnknownKind)
    }
}

impl fmt::Display for WorkloadKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

/// The text names no [`WorkloadKind`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("expected Deployment, StatefulSet, DaemonSet or CronJob")]
pub struct UnknownKind;
