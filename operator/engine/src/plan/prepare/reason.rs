//! Checks the reason of an apply against the stored objects, whichever rule has asked for it.

use belay_api::{
    Release,
    annotations::Approval,
    conditions::{ConditionStatus, ReleaseState},
    reasons::ActiveReason,
};

use crate::{
    history::{announced, is_same, last_activation, tag},
    plan::{
        Reason, Step, approval,
        common::objects::{put, update_release},
        group,
        target::Target,
    },
};

/// The error says why Belay must not write this Release's images.
pub(super) fn check(target: &Target<'_>, release: &Release, reason: Reason) -> Result<(), String> {
    let objection = match reason {
        Reason::Update => closed_gate(target, release),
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

fn closed_gate(target: &Target<'_>, release: &Release) -> Option<&'static str> {
    let (config, version) = (&target.config, tag(release));
    let standing = approval::of(target).remove(version).unwrap_or_default();
    let needs_approval = config.approval == Some(Approval::All) || standing.is_requested;
    let is_closed = config.window.as_ref().is_some_and(|it| it.closed_until(target.now).is_some());
    if group::is_held(target) {
        Some("a person holds the target or a member of its group")
    } else if standing.rejected_by.is_some() {
        Some("it is rejected")
    } else if target.is_blocked(release) && target.allowed().is_none() {
        Some("it is blocked")
    } else if group::migrates(target) && group::migrated(target, version).is_none() {
        Some("its migration has not succeeded")
    } else if standing.has_begun {
        None
    } else if config.is_frozen {
        Some("a person holds the namespace")
    } else if needs_approval && standing.approved_by.is_none() {
        Some("nobody has approved it")
    } else if is_closed && !standing.starts_now {
        Some("the window is closed")
    } else {
        None
    }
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
