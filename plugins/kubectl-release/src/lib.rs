//! `kubectl release` shows which image a workload runs and should run, who owns that field and why
//! an update is stuck, and it rolls back safely.
//!
//! [`read`] queries the API server and makes no decisions. [`facts`] derives results and does no
//! I/O. [`verbs`] combine the two, and [`print`](mod@print) formats the output. All output goes
//! through one [`Console`], so that a test can run a verb with a fixed clock and terminal.
//!
//! This crate is internal. Its items may change in any version.

pub mod cli;
pub mod connect;
pub mod error;
pub mod exit;
pub mod facts;
pub mod out;
pub mod print;
pub mod read;
pub mod session;
pub mod verbs;

mod run;

pub use crate::{
    connect::Cluster,
    error::{Error, ErrorClass},
    exit::Exit,
    out::Console,
    run::{main, run},
    session::Session,
};

/// The field manager of all the plugin's writes. It has no version, because each new name would be
/// a separate owner.
pub const FIELD_MANAGER: &str = "kubectl-release";
