//! The error with which a step stops the CI job.

use crate::{Error, verbs::deploy::args::DeployArgs};

pub(super) fn stop(args: &DeployArgs, why: &str) -> Error {
    Error::other(format!("Helm must not deploy {} to {}: {why}", args.tag, args.name))
}
