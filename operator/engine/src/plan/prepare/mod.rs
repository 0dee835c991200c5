//! Stage 3: turns a decision into a write. This is the only code that builds an apply.

mod change;
mod denial;
mod dry_run;
mod image;
mod migration_image;
mod ownership;
mod reason;
mod release;
mod rollback;

use std::ops::ControlFlow::{self, Break, Continue};

use self::{change::Move, ownership::ApplyObstacle};
use super::{Outcome, Step, decide::Decision, findings::Findings, pause, target::Target};
use crate::history::name;

/// A check either ends the stage, or passes a value on to the later checks.
type Check<T = ()> = ControlFlow<Outcome, T>;

pub(super) fn prepare<'a>(
    target: &Target<'a>,
    decision: Decision<'a>,
    findings: &mut Findings,
) -> Outcome {
    let change = match decision {
        Decision::Stay => return Outcome::Idle,
        Decision::Write(step) => return Outcome::Write(step),
        Decision::Undecided => return Outcome::Undecided,
        Decision::RollBack { rollback, to } => rollback::attempt(target, rollback, to, findings),
        Decision::Apply(reason, release) => Continue(Move::reapply(target, reason, release)),
        Decision::Advance { updates, force_against } => {
            let change = match &updates.cleared {
                Some(cleared) => release::for_candidate(target, cleared, force_against, findings),
                None => Break(Outcome::Idle),
            };
            if matches!(change, Break(Outcome::Idle)) {
                return release::offer(target, &updates.waiting, findings);
            }
            change
        }
    };

    match change {
        Continue(change) => apply(target, &change, findings),
        Break(outcome) => outcome,
    }
}

fn apply(target: &Target<'_>, change: &Move<'_>, findings: &mut Findings) -> Outcome {
    let checked = reason::check(target, change.release, change.reason())
        .map_err(|objection| ApplyObstacle::Reason(objection.to_string()));
    let intent = match checked.and_then(|()| ownership::check(target, change)) {
        Ok(intent) => intent,
        Err(obstacle) => return refuse(target, change, obstacle, findings),
    };

    if let Some(step) = reason::announce(target, change.release, change.reason()) {
        return Outcome::Write(step);
    }
    if let Some(outcome) = pause::before_apply(target, &intent, findings) {
        return outcome;
    }

    if change.rollback.is_none() && !intent.force {
        ownership::keep_refusal(target, name(change.release), findings);
    }
    if let Some(event) = change.event() {
        findings.notice(event);
    }
    Outcome::Write(Step::Apply(intent))
}

/// An obstacle ends a Rollback or uses up an attempt. Any other move waits for it to clear.
fn refuse(
    target: &Target<'_>,
    change: &Move<'_>,
    obstacle: ApplyObstacle,
    findings: &mut Findings,
) -> Outcome {
    match change.rollback {
        Some((rollback, attempt)) => rollback::fail(target, rollback, attempt, obstacle, findings),
        None => ownership::report(target, obstacle, findings),
    }
}
