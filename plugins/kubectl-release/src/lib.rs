//! `kubectl release` shows which image a workload runs and should run, who owns that field and why
//! an update is stuck, and it rolls back safely.
//!
//! This crate parses the command line, completes it, and starts a verb of the core or of a tool.
//!
//! This crate is internal. Its items may change in any version.

pub mod cli;
mod completion;
mod names;
mod run;

pub use belay_plugin_core::{Exit, out, print};
pub use belay_plugin_doctor::Check;

pub use crate::run::{main, run};

#[cfg(test)]
mod advice_tests;
