//! Checks the reason of an apply against the stored objects, whichever rule has asked for it.

use belay_api::{
    Release,
    conditions::{ConditionStatus, ReleaseState},
    reasons::ActiveReason,
};

use crate::{
    history::{announced, is_same, last_activation, tag},
    plan::{
        Reason, Step,
        common::objects::{put, update_release},
        target::Target,
    },
};

/// The error says why Belay must not write this Release's images.
pub(super) fn check(target: &Target<'_>, release: &Release, reason: Reason) -> Result<(), String> {
    let objection = match reason {
        // Only `Move::update` gives this reason.
        Reason::Update => None,
        Reason::Rollback | Reason::Restore => {
            (!target.has_run(release)).then_some("it has never run")
        }
        Reason::Repair => {
            let is_replaced = target.last_active().is_some_and(|last| is_same(last, release));
            (!is_replaced && !target.history.is_active(release))
                .then_some("it is not the Release that was replaced")
        }
        Reason::FirstPin => (!target.is_unpinned()).then_some("the workload is pinned already"),
    };
    objection.map_or(Ok(()), |why| Err(format!("Belay does not apply {}: {why}", tag(release))))
}

/// Stores the reason in the Release's condition `Active` before the apply, unless it is there already. The
/// workload shows only which Release was applied, so without this the activation would count as an update.
pub(super) fn announce(target: &Target<'_>, release: &Release, reason: Reason) -> Option<Step> {
    let wanted = match reason {
        Reason::Update | Reason::Rollback => None,
        Reason::Restore => Some(ActiveReason::Restored),
        Reason::Repair => Some(ActiveReason::Applied),
        Reason::FirstPin => Some(ActiveReason::Baseline),
    };
    if announced(release) == wanted || target.history.is_active(release) {
        return None;
    }
    let (state, status) = match (wanted, last_activation(release)) {
        (Some(wanted), _) => (wanted, ConditionStatus::Unknown),
        (None, Some(_)) => (ActiveReason::Superseded, ConditionStatus::False),
        (None, None) => (ActiveReason::NotActivated, ConditionStatus::Unknown),
    };
    update_release(release, |new| {
        put(&mut new.conditions, ReleaseState::from(state), status, "", target.now);
    })
}
