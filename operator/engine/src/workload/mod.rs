//! The workload model that the operator and the plugin share.

pub(crate) mod facts;
mod object;
mod rollout;

pub use belay_workload::{
    AppliedContainers, ContainerChoice, Spec, TemplatePodSpec, UnknownKind, WorkloadKind,
    listed_containers, may_be_followed,
};

pub use self::{
    facts::Revision,
    object::{RESTARTED_AT, WorkloadObject, WorkloadStatus},
};

/// The annotation in which the Deployment controller numbers a Deployment's pod templates.
pub const REVISION_ANNOTATION: &str = "deployment.kubernetes.io/revision";

/// The label that ties a pod to a revision of its StatefulSet.
pub const REVISION_LABEL: &str = "controller-revision-hash";
