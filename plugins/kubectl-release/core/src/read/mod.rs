//! Reads from the API server. Each request has its own timeout. A value that cannot be read is
//! `Fact::Unknown` with the reason, never absent.

pub mod access;
pub mod api;
pub mod autoscalers;
pub mod collect;
pub mod fleet;
pub mod group;
mod helm_records;
pub mod lease;
mod list_details;
mod operator;
mod parts;
mod pipelines;
mod records;
mod surroundings;
pub mod unsupported;
mod write_access;

pub use self::parts::SnapshotParts;
