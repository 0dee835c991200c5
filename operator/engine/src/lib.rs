//! Decides what Belay does for one target: it turns observations into at most one step.
//!
//! Every function here is pure and total, and takes the time as an argument. Bad input gives a
//! decision that reports it, never a panic or an error that aborts the reconcile. No state is kept
//! between calls: whatever the next decision needs is stored in the cluster's objects.
//!
//! This crate is internal to Belay's programs. Its items may change in any version.

pub mod admission;
pub mod advice;
pub mod analysis;
pub mod approval;
mod breaker;
pub mod driver;
pub mod fallback;
pub mod first_update;
pub mod group;
pub mod history;
mod intent;
pub mod judge;
pub mod migration;
pub mod neighbours;
pub mod notes;
pub mod notification;
pub mod observed;
pub mod plan;
pub mod replay;
pub mod reverted;
pub mod selection;
pub mod settings;
pub mod stored;
pub mod support;
pub mod workload;

pub use belay_workload::{annotations, image, order, placement, slim, version};
/// The timestamp type that `k8s-openapi` uses.
pub use jiff::Timestamp;
