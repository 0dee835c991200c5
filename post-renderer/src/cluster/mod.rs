//! The cluster: one GET per target, what other fields need, and at most one look at the newest release
//! record. Changes nothing, and decides nothing.

mod client;
mod config;
mod error;
mod live;
mod objects;
mod path;
mod record;
mod saved;
mod status;

pub use self::{
    client::Cluster,
    config::{Destination, resolve},
    error::ConfigError,
    live::{Fetched, Found, ObjectKey},
    record::RecordAnswer,
};
pub(crate) use self::{
    objects::{Located, Reference, together},
    saved::read_saved,
};
