//! Decides what Belay does for one target: from what was observed to at most one step.
//!
//! Everything here is a pure and total function of its arguments, of which time is one: bad input
//! gives a decision that says so, never an error that ends a pass and never a panic. Nothing is
//! remembered between calls; what the next decision needs stands in the objects of the cluster.
//!
//! This crate is the inside of Belay's programs. Its items may change in any version.

#![allow(missing_docs, reason = "not a public library")]

pub mod analysis;
pub mod annotations;
pub mod block;
pub mod driver;
pub mod image;
pub mod judge;
pub mod migration;
pub mod neighbours;
pub mod observed;
pub mod pause;
pub mod placement;
pub mod plan;
pub mod post_render;
pub mod reverted;
pub mod selection;
pub mod settings;
pub mod stored;
mod text;
mod time;
pub mod version;
pub mod workload;

/// A point in time, as Kubernetes' own types hold it.
pub use jiff::Timestamp;
