//! Decides where a Rollback of a pipeline's target may go.
//!
//! By default it goes to the latest earlier Release that was good. A deployment that stopped
//! halfway is the exception: it never became active, so deploying the active Release again is what
//! undoes it.

use belay_api::{
    NamedValue as _, Release, TargetName,
    conditions::is_true,
    names::ShortHash,
    reasons::{ActiveReason, HealthyReason, Rejection},
};

use super::{Pipeline, by_age};
use crate::history::{activations, condition, name, reason, true_condition};

/// The Releases that a Rollback goes from and to.
pub(super) struct Route<'a> {
    pub(super) from: &'a Release,
    pub(super) to: &'a Release,
}

impl<'a> Pipeline<'a> {
    /// The route to the Release `named`, or else to the first of `destinations`.
    pub(super) fn resolve_route(
        &self,
        named: Option<&str>,
        force: bool,
        destinations: &[&'a Release],
    ) -> Result<Route<'a>, Rejection> {
        let current = self.active_or_last().ok_or(Rejection::NoReleaseToGoTo)?;
        let to = match named {
            Some(named) => self.named_destination(named, force)?,
            None => *destinations.first().ok_or(Rejection::NoReleaseToGoTo)?,
        };

        // Deploying the active Release again undoes the unfinished deployment, so that is the
        // Release which the Rollback leaves.
        let from = match self.unfinished_deployment() {
            Some((unfinished, _)) if self.history.is_active(to) => unfinished,
            _ => current,
        };
        Ok(Route { from, to })
    }

    fn named_destination(&self, named: &str, force: bool) -> Result<&'a Release, Rejection> {
        match self.history.release(named) {
            None if self.is_of_another_target(named) => Err(Rejection::OtherTarget),
            None => Err(Rejection::ReleaseNotFound),
            Some(to) if self.history.is_active(to) && self.unfinished_deployment().is_none() => {
                Err(Rejection::AlreadyActive)
            }
            Some(to) if !force && !self.is_good(to) => Err(Rejection::NotHealthy),
            Some(to) if !force && was_rolled_back(to) => Err(Rejection::Blocked),
            Some(to) => Ok(to),
        }
    }

    /// Whether a Release belongs to another target. Its name consists of its target's name and a
    /// hash, so the name alone tells.
    fn is_of_another_target(&self, release_name: &str) -> bool {
        let Some((target, _)) = release_name.rsplit_once('-') else { return false };
        let Ok(target) = target.parse::<TargetName>() else { return false };
        target != self.history.target && ShortHash::of_release(&target, release_name).is_ok()
    }

    /// The Releases that a person's Rollback can go to. After a half-finished deployment the active
    /// Release comes first, because deploying it again undoes that deployment.
    pub(super) fn destinations(&self) -> Vec<&'a Release> {
        let mut destinations = self.earlier_destinations();
        if let Some(active) = self.history.active
            && self.unfinished_deployment().is_some()
            && self.is_good(active)
        {
            destinations.insert(0, active);
        }
        destinations
    }

    /// The Releases other than the current one that a Rollback can go to, the latest first.
    pub(super) fn earlier_destinations(&self) -> Vec<&'a Release> {
        let can_go_to = |release: &Release| self.is_good(release) && !was_rolled_back(release);
        let Some(from) = self.active_or_last() else { return Vec::new() };

        // A Release's `previousRelease` describes only its first activation. Once it has been
        // active again, that chain is outdated, and the Releases are sorted by age instead.
        if activations(from).len() == 1 {
            return self.history.destinations(from, can_go_to, by_age);
        }

        let mut destinations = self.history.releases.clone();
        destinations.retain(|release| name(release) != name(from) && can_go_to(release));
        destinations.sort_by(|left, right| by_age(right, left));
        destinations
    }

    /// Whether a Release is healthy and needs no rollback. One without any analysis counts as
    /// healthy once its deployment has ended.
    pub(super) fn is_good(&self, release: &Release) -> bool {
        let Some(healthy) = condition(release, "Healthy") else { return false };
        let has_no_analysis = healthy.reason == HealthyReason::AnalysisMissing.as_str();
        let is_healthy = is_true(healthy) || (has_no_analysis && !self.is_deploying(release));
        let needs_rollback = true_condition(release, "RollbackRequired").is_some();
        is_healthy && !needs_rollback
    }
}

fn was_rolled_back(release: &Release) -> bool {
    reason(release, "Active") == Some(ActiveReason::RolledBack)
}
