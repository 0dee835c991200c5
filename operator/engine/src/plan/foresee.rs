//! Predicts whether the operator will accept a user's Rollback or request of `deploy`.
//!
//! The plugin refuses before it writes anything. These predictions use the operator's own rules, so
//! the two cannot disagree. Which version starts next is the subject of `forecast`.

use belay_api::{Release, annotations::Mode, reasons::Rejection};
use jiff::Timestamp;

use super::{
    deploy::{self, Choice},
    findings::{ClosedGate, Findings},
    target_view::{NoTarget, Target},
    unchecked,
};
use crate::{history::name, observed::Observed, settings::Settings, stored::deploy::Refusal};

/// Where a Rollback would go now. The operator decides again when the Rollback starts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RollbackForecast {
    /// The name of the Release that it would leave.
    pub from: Option<String>,
    /// The name of the Release that it would go to, or why it would be rejected.
    pub to: Result<String, Rejection>,
    /// The names of all Releases that it may go to without force, nearest first.
    pub destinations: Vec<String>,
}

impl RollbackForecast {
    pub(super) fn new(
        from: Option<&Release>,
        to: Result<&Release, Rejection>,
        destinations: &[&Release],
    ) -> Self {
        Self {
            from: from.map(|release| name(release).to_owned()),
            to: to.map(|release| name(release).to_owned()),
            destinations: destinations.iter().map(|release| name(release).to_owned()).collect(),
        }
    }

    fn rejected(from: Option<&Release>, rejection: Rejection) -> Self {
        Self::new(from, Err(rejection), &[])
    }
}

/// Predicts a Rollback to the Release `named`, or else to the latest one that was healthy.
///
/// # Errors
/// A fact is unknown, or Belay does not follow or may not change the workload.
pub fn foresee_rollback<'a>(
    observed: &'a Observed,
    settings: &'a Settings,
    now: Timestamp,
    named: Option<&str>,
    force: bool,
) -> Result<RollbackForecast, NoTarget<'a>> {
    let target = Target::new(observed, settings, now)?;
    if let Some(why) = target.why_read_only() {
        return Err(NoTarget::Invalid(why));
    }

    let Some(from) = target.active_or_last() else {
        return Ok(RollbackForecast::rejected(None, Rejection::NoReleaseToGoTo));
    };
    if target.gitops_owner().is_some() {
        return Ok(RollbackForecast::rejected(Some(from), Rejection::ManagedByGitOps));
    }

    let to = target.resolve_destination(from, named, force);
    Ok(RollbackForecast::new(Some(from), to, &target.destinations(from)))
}

/// Whether a Rollback from the Release `from` to `to` would block the version that it leaves.
pub fn foresee_block(
    observed: &Observed,
    settings: &Settings,
    now: Timestamp,
    from: &Release,
    to: &Release,
) -> bool {
    Target::new(observed, settings, now).is_ok_and(|target| target.is_step_back(from, to))
}

/// The gate `NotChecked`, if any update would wait there. `None` also if no prediction is possible.
pub fn foresee_first_update(
    observed: &Observed,
    settings: &Settings,
    now: Timestamp,
) -> Option<ClosedGate> {
    let target = Target::new(observed, settings, now).ok()?;
    unchecked::gate(&target, &mut Findings::default())
}

/// Predicts the answer to a request for the tag `typed`, apart from what the registry will say.
///
/// # Errors
/// The operator would refuse the request, even with `--force`.
pub fn foresee_deploy(
    observed: &Observed,
    settings: &Settings,
    now: Timestamp,
    typed: &str,
) -> Result<Choice, Refusal> {
    let target =
        Target::new(observed, settings, now).map_err(|why| Refusal::other(why.to_string()))?;
    Choice::new(&target, typed)
}

/// Whether Helm may deploy a version, as far as the operator's records tell.
#[derive(Debug, PartialEq, Eq)]
pub enum HelmForecast {
    Clear,
    /// These members of the group have blocked the version.
    Blocked(Vec<String>),
    /// Not even `--force` lets the version pass.
    Refused(Refusal),
    /// Why the operator cannot judge any version of the workload at present.
    Unjudged(String),
}

/// Checks the tag `typed` before Helm deploys it. Like the operator, it goes by the last valid
/// settings while the present ones are invalid.
pub fn foresee_helm_deploy(
    observed: &Observed,
    settings: &Settings,
    now: Timestamp,
    typed: &str,
) -> HelmForecast {
    let target = match Target::new(observed, settings, now) {
        Ok(target) => target,
        Err(why) => return HelmForecast::Unjudged(why.to_string()),
    };
    if target.settings.mode == Mode::Observe {
        let why = target.why_read_only().unwrap_or_else(|| "its mode is `observe`".to_owned());
        return HelmForecast::Unjudged(why);
    }

    match deploy::members_that_block(&target, typed) {
        Ok(members) if members.is_empty() => HelmForecast::Clear,
        Ok(members) => HelmForecast::Blocked(members),
        Err(refusal) => HelmForecast::Refused(refusal),
    }
}

/// Why the request with this `id` will not begin an update. `None` if it still may, or if a fact is
/// unknown.
pub fn why_request_is_closed(
    observed: &Observed,
    settings: &Settings,
    now: Timestamp,
    id: &str,
) -> Option<&'static str> {
    let target = Target::new(observed, settings, now).ok()?;
    match &target.request {
        Some(request) if request.id == id => deploy::why_closed(&target, request),
        _ => Some("somebody has removed the request, or made another one"),
    }
}
