//! Reads from the API server. Each request has its own timeout. A value that cannot be read is
//! `Fact::Unknown` with the reason, never absent.

pub mod access;
pub mod api;
pub mod collect;
pub mod fleet;
pub mod group;
mod helm_records;
pub mod helm_release;
mod images;
mod installation;
pub mod lease;
mod list_details;
mod operator;
pub mod operator_access;
mod parts;
mod pipelines;
mod records;
pub mod registries;
mod surroundings;
pub mod unsupported;
mod write_access;

pub use self::parts::SnapshotParts;
