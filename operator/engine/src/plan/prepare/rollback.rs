//! Prepares one attempt of a Rollback.

use std::ops::ControlFlow::{Break, Continue};

use belay_api::{Release, Rollback, gates::WaitReason, reasons::Rejection};

use super::{ApplyObstacle, Check, Move};
use crate::{
    history::{attempts, created, is_system, tag},
    plan::{
        Lookup, Outcome,
        common::rollback_status::{MAX_ATTEMPTS, RollbackEnd},
        findings::Findings,
        source::registry::{Recheck, avoids_gone_images, recheck},
        target::Target,
    },
};

/// The attempt is counted and stored before its apply is built.
pub(super) fn attempt<'a>(
    target: &Target<'a>,
    rollback: &'a Rollback,
    to: &'a Release,
    findings: &mut Findings,
) -> Check<Move<'a>> {
    let Some(attempt) = attempts(rollback).filter(|count| *count != 0) else {
        return Break(Outcome::Write(target.history.count_attempt(rollback, 1)));
    };

    let mut change = Move::rollback(target, rollback, attempt, to);
    if !is_system(rollback) {
        // By creating the Rollback, the user chose to replace the images that were live at that
        // time. So Belay may force against their managers, but not against one that wrote later.
        let created = created(&rollback.metadata);
        let mut owners = target.other_owners();
        owners.retain(|owner| owner.time.is_some() && owner.time <= created);
        change.force_against = owners.into_iter().map(|owner| owner.manager.as_str()).collect();
    }

    if rollback.spec.force && !is_system(rollback) {
        return Continue(change);
    }
    match recheck(target, rollback, to) {
        Recheck::Deployable(images) => change.images = images,
        Recheck::Ask(image) => {
            findings.look_up(Lookup::Image(image));
            return Break(Outcome::Undecided);
        }
        // The nodes may still have the image that the user asks for.
        Recheck::Gone if !avoids_gone_images(target, rollback) => {}
        Recheck::Gone => {
            let message = format!("the registry does not have the image of {} any more", tag(to));
            let step =
                target.history.end_rollback(rollback, &RollbackEnd::failed(message), findings);
            return Break(Outcome::Write(step));
        }
    }
    Continue(change)
}

/// Ends the Rollback because of an obstacle, or starts its next attempt if the obstacle may pass.
pub(super) fn fail(
    target: &Target<'_>,
    rollback: &Rollback,
    attempt: i32,
    obstacle: ApplyObstacle,
    findings: &mut Findings,
) -> Outcome {
    let end = match obstacle {
        ApplyObstacle::GitOps(_) => RollbackEnd::rejected(Rejection::ManagedByGitOps),
        ApplyObstacle::Conflict(managers) => {
            RollbackEnd::failed(format!("{} owns the image", managers.join(", ")))
        }
        ApplyObstacle::Reason(message)
        | ApplyObstacle::Repository(message)
        | ApplyObstacle::Denied { message, .. } => RollbackEnd::failed(message),
        ApplyObstacle::Failed { message, .. } => {
            let next =
                rollback.status.as_ref().and_then(|status| status.next_attempt_time.as_ref());
            if let Some(next) = next.filter(|next| target.now < next.0) {
                findings.wait_until(WaitReason::RollbackBackoff, next.0);
                return Outcome::Preparing;
            }
            if attempt < MAX_ATTEMPTS {
                return Outcome::Write(target.history.count_attempt(rollback, attempt + 1));
            }
            RollbackEnd::failed(message)
        }
    };
    Outcome::Write(target.history.end_rollback(rollback, &end, findings))
}
