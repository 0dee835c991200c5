//! Reads from the cluster: one GET per object, and Helm's release records.
//! This module makes no decisions, and only `write` changes anything.

mod built_in;
mod client;
mod config;
mod error;
mod live;
mod objects;
mod path;
mod record;
mod saved;
mod status;
mod write;

pub use self::{
    client::Cluster,
    config::{Destination, resolve},
    error::ConfigError,
    live::{Fetched, Found, ObjectKey, Outlook},
};
pub(crate) use self::{
    objects::{Located, Reference, concurrently},
    record::Records,
    saved::read_saved,
};
