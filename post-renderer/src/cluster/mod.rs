//! The cluster: one GET per object, and Helm's records where a decision needs them. Changes nothing, and
//! decides nothing.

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

pub use self::{
    client::Cluster,
    config::{Destination, resolve},
    error::ConfigError,
    live::{Fetched, Found, ObjectKey},
};
pub(crate) use self::{
    objects::{Located, Reference, together},
    saved::read_saved,
};
