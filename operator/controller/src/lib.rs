//! The operator, which follows the GitHub releases or registry tags of annotated workloads.
//!
//! Start reading at `reconcile`: observe, plan, act, report. The engine plans and does no I/O; the
//! adapters read and write.
//!
//! This crate is internal. Its items may change in any version.

pub mod admin;
pub mod cli;
pub mod config;
mod conflicts;
pub mod exit;
pub mod explain;
mod forge;
mod handle;
mod images;
mod key;
mod list_requests;
mod listen;
mod lookups;
mod memory;
pub mod metrics;
mod namespaces;
mod operator;
pub mod program;
mod queue;
mod reconcile;
mod release_pauses;
pub mod run;
mod slots;
pub mod start;
mod stores;
mod tags;
mod turns;
mod watch;
mod watch_health;
