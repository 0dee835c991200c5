//! Prepares one attempt of a Rollback.

use std::ops::ControlFlow::{Break, Continue};

use belay_api::{
    Release, Rollback,
    reasons::{InProgressReason, Rejection},
    target::WaitReason,
};

use super::{ApplyObstacle, Check, ImageChange, change::RollbackAttempt};
use crate::{
    advice::RESTORE_ROLES,
    history::{attempts, created, is_refused, is_system, keeps_trying, tag},
    plan::{
        Lookup, StageOutcome,
        common::{
            denial,
            rollback_status::{MAX_ATTEMPTS, RollbackEnd},
        },
        findings::Findings,
        source::registry::{Recheck, avoids_gone_images, recheck},
        target_view::Target,
    },
};

/// Continues with the images of the Rollback's attempt. The attempt is counted and stored first.
pub(super) fn prepare_attempt<'a>(
    target: &Target<'a>,
    rollback: &'a Rollback,
    to: &'a Release,
    findings: &mut Findings,
) -> Check<ImageChange<'a>> {
    // A Rollback that has just started has no attempt yet.
    let number = attempts(rollback).unwrap_or(0);
    if number == 0 {
        return Break(StageOutcome::Write(target.history.count_attempt(rollback, 1)));
    }

    let mut change = ImageChange::rollback(target, RollbackAttempt { rollback, number }, to);
    if !is_system(rollback) {
        // By creating the Rollback, the user chose to replace the images that were live at that
        // time. So Belay may force against their managers, but not against one that wrote later.
        let created = created(&rollback.metadata);
        let mut owners = target.other_owners();
        // An owner without a time may have written later.
        owners.retain(|owner| owner.time.is_some() && owner.time <= created);
        change.force_against = owners.into_iter().map(|owner| owner.manager.as_str()).collect();
    }

    // With `force`, the user has chosen to go back without asking the registry. Belay sets `force`
    // on a group's Rollback only to reach a Release that was never judged healthy, so it still
    // asks.
    if rollback.spec.force && !is_system(rollback) {
        return Continue(change);
    }

    match recheck(target, rollback, to) {
        Recheck::Deployable(images) => change.images = images,
        Recheck::Ask(image) => {
            findings.look_up(Lookup::Image(image));
            return Break(StageOutcome::Undecided);
        }
        // The nodes may still have the image that the user asks for.
        Recheck::Gone if !avoids_gone_images(target, rollback) => {}
        Recheck::Gone => {
            let message = format!("the registry does not have the image of {} any more", tag(to));
            let step =
                target.history.end_rollback(rollback, &RollbackEnd::failed(message), findings);
            return Break(StageOutcome::Write(step));
        }
    }
    Continue(change)
}

/// Ends the Rollback because of an obstacle, or lets it try again if the obstacle may pass.
pub(super) fn fail(
    target: &Target<'_>,
    attempt: RollbackAttempt<'_>,
    obstacle: ApplyObstacle,
    findings: &mut Findings,
) -> StageOutcome {
    let RollbackAttempt { rollback, number } = attempt;
    let keep_trying = |reason, words: &str| {
        StageOutcome::Write(target.history.report_refusal(rollback, reason, words))
    };

    let end = match obstacle {
        ApplyObstacle::GitOps(_) => RollbackEnd::rejected(Rejection::ManagedByGitOps),
        ApplyObstacle::Conflict(managers) => {
            RollbackEnd::failed(format!("{} owns the image", managers.join(", ")))
        }
        ApplyObstacle::Unjustified(message) | ApplyObstacle::OtherRepository(message) => {
            RollbackEnd::failed(message)
        }
        ApplyObstacle::Denied { mut message, .. } => {
            if denial::is_from_rbac(&message) {
                message = format!("{message}; {}", RESTORE_ROLES.template());
            }
            if keeps_trying(rollback) {
                return keep_trying(InProgressReason::AttemptDenied, &message);
            }
            RollbackEnd::failed(message)
        }
        ApplyObstacle::Failed { message, .. } => {
            // The first failures wake nobody, because most are over within seconds.
            if is_refused(rollback) || (keeps_trying(rollback) && number >= MAX_ATTEMPTS) {
                return keep_trying(InProgressReason::AttemptFailed, &message);
            }
            if let Some(status) = &rollback.status
                && let Some(next) = &status.next_attempt_time
                && target.now < next.0
            {
                findings.wait_until(WaitReason::RollbackBackoff, next.0);
                return StageOutcome::Preparing;
            }
            if number < MAX_ATTEMPTS {
                return StageOutcome::Write(target.history.count_attempt(rollback, number + 1));
            }
            RollbackEnd::failed(message)
        }
    };
    StageOutcome::Write(target.history.end_rollback(rollback, &end, findings))
}
