//! `kubectl release outdated` shows which images have newer versions.
//!
//! `read` asks the servers, `facts` derives results without I/O, and `verb` combines the two.
//!
//! This crate is internal. Its items may change in any version.

mod facts;
mod read;
mod verb;

use belay_plugin_core::{Error, Exit, Session};
use futures::future::LocalBoxFuture;

pub use self::verb::OutdatedArgs;

/// Runs the verb. The future is boxed, so that it is compiled in this crate and not in the program.
pub fn run<'a>(
    args: &'a OutdatedArgs,
    session: &'a mut Session<'_>,
) -> LocalBoxFuture<'a, Result<Exit, Error>> {
    Box::pin(verb::run(args, session))
}
