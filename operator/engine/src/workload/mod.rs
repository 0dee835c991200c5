//! The workload model that the operator, the plugin and the post-renderer share.

mod containers;
mod kind;
mod object;
mod rollout;

pub use self::{
    containers::{followed_containers, may_be_followed},
    kind::{UnknownKind, WorkloadKind},
    object::{PodSpec, Spec, Status, WorkloadObject},
};

/// The label that ties a pod to a revision of its StatefulSet.
pub const REVISION_LABEL: &str = "controller-revision-hash";
