//! `kubectl release values` writes the versions that run into Helm values files.
//!
//! `read` asks the servers, `facts` derives results without I/O, and `verb` combines the two.
//!
//! This crate is internal. Its items may change in any version.

mod facts;
mod read;
mod verb;

use belay_plugin_core::{Error, Exit, Session};
use futures::future::LocalBoxFuture;

pub use self::verb::ValuesArgs;

/// Runs the verb. The future is boxed, so that it is compiled in this crate and not in the program.
pub fn run<'a>(
    args: &'a ValuesArgs,
    session: &'a mut Session<'_>,
) -> LocalBoxFuture<'a, Result<Exit, Error>> {
    Box::pin(verb::run(args, session))
}
