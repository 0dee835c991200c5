//! What the operator, the plugin and the post-renderer all read in a workload: its kind, its
//! annotations, its containers, their images and versions, and who wrote them. Every function here
//! is pure.
//!
//! This crate is internal to Belay's programs. Its items may change in any version.

pub mod annotations;
mod applied;
mod containers;
mod followed;
pub mod image;
mod kind;
pub mod loan;
mod managers;
pub mod order;
pub mod placement;
pub mod release;
pub mod slim;
mod spec;
pub mod stored;
mod text;
pub mod version;

pub use self::{
    annotations::{OWN_ANNOTATIONS, is_setting},
    applied::AppliedContainers,
    containers::{ContainerName, InvalidContainerName, LiveContainer},
    followed::{ContainerChoice, ContainerError, listed_containers, may_be_followed},
    kind::{UnknownKind, WorkloadKind},
    managers::{is_gitops, is_helm, is_interactive_tool, is_kubectl},
    spec::{Spec, TemplatePodSpec},
};
