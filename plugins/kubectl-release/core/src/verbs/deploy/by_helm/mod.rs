//! `deploy --by-helm`: the steps of a CI job around its `helm upgrade`. They only read.

mod check;
mod explain;
mod release;
mod stop;
mod wait;

use super::args::DeployArgs;
use crate::{Error, Exit, Session, cli::change::DryRun};

pub(super) async fn run(args: &DeployArgs, session: &mut Session<'_>) -> Result<Exit, Error> {
    if args.explain {
        return Box::pin(explain::run(args, session)).await;
    }
    if args.change.dry_run != DryRun::None {
        return Box::pin(check::run(args, session)).await;
    }

    let Some(timeout) = args.wait else {
        return Err(Error::usage(
            "--by-helm needs --dry-run before Helm runs, or --wait or --explain afterwards",
        ));
    };
    Box::pin(wait::run(timeout, args, session)).await
}
