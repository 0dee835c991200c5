//! Predicts a user's Rollback before it is created.

use belay_api::{Release, reasons::Rejection};
use jiff::Timestamp;

use super::target::{NoTarget, Target};
use crate::{history::name, observed::Observed, settings::Settings};

/// Where a Rollback would go now. The operator decides again when the Rollback starts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Foreseen {
    /// The name of the Release that it would leave.
    pub from: Option<String>,
    /// The name of the Release that it would go to, or why it would be rejected.
    pub to: Result<String, Rejection>,
    /// The names of all Releases that it may go to without force, nearest first.
    pub ways: Vec<String>,
}

/// Predicts a Rollback to the Release `named`, or else to the latest one that was healthy.
///
/// # Errors
/// A fact is unknown, or Belay does not follow the workload.
pub fn foresee_rollback(
    observed: &Observed,
    settings: &Settings,
    now: Timestamp,
    named: Option<&str>,
    force: bool,
) -> Result<Foreseen, String> {
    let target = Target::new(observed, settings, now).map_err(|error| match error {
        NoTarget::NotFollowed => "Belay does not follow the workload".to_owned(),
        NoTarget::Unknown(why) => why.to_owned(),
        NoTarget::Invalid(problems) => problems,
    })?;
    let own = |release: &Release| name(release).to_owned();
    let from = target.active_or_last();
    let (to, ways) = match from {
        None => (Err(Rejection::NoReleaseToGoTo), Vec::new()),
        Some(_) if target.gitops().is_some() => (Err(Rejection::ManagedByGitOps), Vec::new()),
        Some(from) => (target.resolve(from, named, force), target.destinations(from)),
    };
    Ok(Foreseen { from: from.map(own), to: to.map(own), ways: ways.into_iter().map(own).collect() })
}
