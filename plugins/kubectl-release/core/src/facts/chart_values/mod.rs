//! Finds the keys of a chart's values that set an image, for values files and for the Helm commands
//! that the plugin prints.
//!
//! `search` finds the candidates for a key, `slot` spells the values, and `lookup` does both for a
//! command.

pub mod chart;
pub mod key;
mod lookup;
pub mod search;
pub mod slot;
mod templates;

pub use self::{
    key::Key,
    lookup::{KeyLookup, PodAnnotationsKey},
    slot::Setting,
};
