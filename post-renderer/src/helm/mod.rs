//! Finds out how the Helm that started this program was invoked.
//!
//! Helm does not tell a post-renderer the release, the namespace or the cluster, and reading live
//! objects from the wrong place makes an upgrade look like a first install. All three can be
//! derived from Helm's command line and environment variables.
//!
//! [`parent`] finds Helm among this process's ancestors. [`command_line`] parses its arguments,
//! using the table in [`flags`], and [`environment`] reads its variables. [`unknown`] settles
//! flags that the table lacks. [`dry_run`] repeats the command, to see the hooks that Helm 3 hides.

pub mod ask;
pub mod command_line;
pub mod dry_run;
pub mod environment;
// The table is public so that a test can compare it with Helm's help.
#[doc(hidden)]
pub mod flags;
mod invocation;
mod kube_flags;
pub mod parent;
mod pflag;
mod secret;
pub mod stderr;
pub(crate) mod timeout;
pub mod unknown;

pub use self::{
    environment::Environment,
    invocation::{Command, DryRun, Invocation, ParseProblem, ServerSide},
    kube_flags::KubeFlags,
    parent::Parent,
    secret::Secret,
};

/// Parses a boolean like Go's `strconv.ParseBool`.
fn parse_bool(text: &str) -> Option<bool> {
    match text {
        "1" | "t" | "T" | "TRUE" | "true" | "True" => Some(true),
        "0" | "f" | "F" | "FALSE" | "false" | "False" => Some(false),
        _ => None,
    }
}
