//! Reads from the API server. Each request has its own timeout. A value that cannot be read is
//! [`Fact::Unknown`] with the reason, never absent.

pub mod api;
mod build;
pub mod collect;
pub mod fact;
pub mod fleet;
pub mod group;
pub mod helm_release;
mod installation;
pub mod lease;
pub mod slim;
pub mod snapshot;
mod surroundings;
pub mod unsupported;

pub use self::{
    fact::{Fact, Why},
    snapshot::{Object, Parts, Snapshot},
    surroundings::MigrationJob,
};
