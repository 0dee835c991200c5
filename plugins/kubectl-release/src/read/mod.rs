//! Reads from the API server. Each request has its own timeout. A value that cannot be read is
//! [`Fact::Unknown`] with the reason, never absent.

pub mod access;
pub mod api;
pub mod collect;
pub mod fact;
pub mod fleet;
pub mod group;
mod helm_records;
pub mod helm_release;
mod images;
mod installation;
pub mod lease;
mod namespaced_name;
mod object;
mod operator;
pub mod operator_access;
mod records;
pub mod registries;
pub mod slim;
pub mod snapshot;
mod surroundings;
pub mod unsupported;
mod write_access;

pub use self::{
    fact::{Fact, UnknownReason},
    namespaced_name::NamespacedName,
    object::Object,
    snapshot::{Snapshot, SnapshotParts},
};
