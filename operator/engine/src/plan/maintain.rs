//! Does the work that can wait until no image has to change: it updates the status of policies,
//! follows running migrations, starts analyses, points earlier Releases at the copies of their
//! images after a move to another registry, and deletes old Releases.

use super::{
    Rollout, StageOutcome, Step, common::analysis::Deployer, findings::Findings, migration,
    retention, rollback::failure::policy_steps, source::moved, target_view::Target,
};
use crate::judge::RolloutState;

/// Returns the most urgent write. `upcoming_releases` names the Releases that the target is about
/// to move to, or that wait for an approval or a window. They must not be deleted.
pub(super) fn maintain(
    target: &Target<'_>,
    rollout: &Rollout,
    upcoming_releases: &[String],
    findings: &mut Findings,
) -> StageOutcome {
    if let Some(step) = policy_steps(target).status {
        return StageOutcome::Write(step);
    }

    let outcome = migration::follow(target, findings);
    if matches!(outcome, StageOutcome::Write(_) | StageOutcome::Undecided) {
        return outcome;
    }

    start_analysis(target, rollout, findings)
        .or_else(|| moved::switch_to_copies(target, findings))
        .or_else(|| retention::delete_next(target, upcoming_releases, findings))
        .map_or(StageOutcome::Idle, StageOutcome::Write)
}

/// Starts the active Release's AnalysisRuns. They start after the verdict, so they never delay a
/// rollout, a newer release or a Rollback.
fn start_analysis(target: &Target<'_>, rollout: &Rollout, findings: &mut Findings) -> Option<Step> {
    if rollout.state != Some(RolloutState::Healthy) {
        return None;
    }
    let facts = target.observed.automation.analysis.as_ref()?;
    // Only a pipeline's target keeps polling for a template that a policy lacks.
    let lacks_template = false;
    target.history.start_analysis(facts, Deployer::Belay(target.workload), lacks_template, findings)
}
