//! Starts the core's verbs for the crates above it.
//!
//! Each future is boxed here. The body of an `async fn` would be compiled again in each crate that
//! awaits it, and some of the futures are large.

use futures::future::LocalBoxFuture;

use super::{
    adopt::{self, AdoptArgs},
    approve::{self, ApproveArgs},
    deploy::{self, args::DeployArgs},
    history::{self, args::HistoryArgs},
    hold::{self, HoldArgs},
    leave::{self, LeaveArgs},
    owners::{self, args::OwnersArgs},
    record::{self, RecordArgs},
    reject::{self, RejectArgs},
    resume::{self, ResumeArgs},
    rollback::{self, args::RollbackArgs},
    status::{self, args::StatusArgs},
    version::{self, VersionArgs},
    why::{self, WhyArgs},
};
use crate::{Error, Exit, Session};

/// A verb that runs once it is awaited.
pub type Started<'a> = LocalBoxFuture<'a, Result<Exit, Error>>;

pub fn adopt<'a>(args: &'a AdoptArgs, session: &'a mut Session<'_>) -> Started<'a> {
    Box::pin(adopt::run(args, session))
}

pub fn approve<'a>(args: &'a ApproveArgs, session: &'a mut Session<'_>) -> Started<'a> {
    Box::pin(approve::run(args, session))
}

pub fn deploy<'a>(args: &'a DeployArgs, session: &'a mut Session<'_>) -> Started<'a> {
    Box::pin(deploy::run(args, session))
}

pub fn history<'a>(args: &'a HistoryArgs, session: &'a mut Session<'_>) -> Started<'a> {
    Box::pin(history::run(args, session))
}

pub fn hold<'a>(args: &'a HoldArgs, session: &'a mut Session<'_>) -> Started<'a> {
    Box::pin(hold::run(args, session))
}

pub fn leave<'a>(args: &'a LeaveArgs, session: &'a mut Session<'_>) -> Started<'a> {
    Box::pin(leave::run(args, session))
}

pub fn owners<'a>(args: &'a OwnersArgs, session: &'a mut Session<'_>) -> Started<'a> {
    Box::pin(owners::run(args, session))
}

pub fn record<'a>(args: &'a RecordArgs, session: &'a mut Session<'_>) -> Started<'a> {
    Box::pin(record::run(args, session))
}

pub fn reject<'a>(args: &'a RejectArgs, session: &'a mut Session<'_>) -> Started<'a> {
    Box::pin(reject::run(args, session))
}

pub fn resume<'a>(args: &'a ResumeArgs, session: &'a mut Session<'_>) -> Started<'a> {
    Box::pin(resume::run(args, session))
}

pub fn rollback<'a>(args: &'a RollbackArgs, session: &'a mut Session<'_>) -> Started<'a> {
    Box::pin(rollback::run(args, session))
}

pub fn status<'a>(args: &'a StatusArgs, session: &'a mut Session<'_>) -> Started<'a> {
    Box::pin(status::run(args, session))
}

pub fn version<'a>(args: &'a VersionArgs, session: &'a mut Session<'_>) -> Started<'a> {
    Box::pin(version::run(args, session))
}

pub fn why<'a>(args: &'a WhyArgs, session: &'a mut Session<'_>) -> Started<'a> {
    Box::pin(why::run(args, session))
}
