//! Checks the reason of an apply against the stored objects, whichever rule has asked for it.
//!
//! This is a safety net. If a rule has a bug, the target stalls, and Belay does not write an image
//! that has passed no gate.

use belay_api::{
    Release,
    conditions::{ConditionStatus, ReleaseState},
    reasons::ActiveReason,
};

use crate::{
    history::{announced_reason, last_activation, tag},
    plan::{ApplyReason, Step, common::objects::update_condition, target_view::Target},
};

/// Why Belay must not write a Release's images.
#[derive(Debug, thiserror::Error)]
#[error("Belay does not apply {version}: {problem}")]
pub(super) struct Objection {
    version: String,
    problem: &'static str,
}

pub(super) fn check(
    target: &Target<'_>,
    release: &Release,
    reason: ApplyReason,
) -> Result<(), Objection> {
    let problem = match reason {
        ApplyReason::Rollback | ApplyReason::Restore if !target.has_run(release) => {
            "it has never run"
        }
        ApplyReason::Repair
            if !target.is_last_active(release) && !target.history.is_active(release) =>
        {
            "it is not the Release that was replaced"
        }
        ApplyReason::FirstPin if !target.runs_bare_tag() => "the workload is pinned already",
        // An update needs no check, because `ImageChange::update` demands that the gates have
        // cleared it.
        ApplyReason::Update
        | ApplyReason::Rollback
        | ApplyReason::Restore
        | ApplyReason::Repair
        | ApplyReason::FirstPin => {
            return Ok(());
        }
    };
    Err(Objection { version: tag(release).to_owned(), problem })
}

/// Stores the reason in the Release's condition `Active` before the apply, unless it is there
/// already. The workload shows only which Release was applied, so without this the activation would
/// count as an update.
pub(super) fn announce(
    target: &Target<'_>,
    release: &Release,
    reason: ApplyReason,
) -> Option<Step> {
    let wanted = match reason {
        ApplyReason::Update | ApplyReason::Rollback => None,
        ApplyReason::Restore => Some(ActiveReason::Restored),
        // The condition has no reason for a repair. `record` takes an announced `Applied` for one.
        ApplyReason::Repair => Some(ActiveReason::Applied),
        ApplyReason::FirstPin => Some(ActiveReason::Baseline),
    };
    // The active Release keeps its condition, because each status below would deny that it is
    // active.
    if announced_reason(release) == wanted || target.history.is_active(release) {
        return None;
    }

    // An update or a Rollback announces nothing. If an apply that never happened has left its
    // reason behind, the condition returns to what it was before.
    let (state, status) = match (wanted, last_activation(release)) {
        (Some(wanted), _) => (wanted, ConditionStatus::Unknown),
        (None, Some(_)) => (ActiveReason::Superseded, ConditionStatus::False),
        (None, None) => (ActiveReason::NotActivated, ConditionStatus::Unknown),
    };
    update_condition(release, ReleaseState::from(state), status, "", target.now)
}
