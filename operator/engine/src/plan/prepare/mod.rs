//! Stage 3: turns a decision into a write. This is the only code that builds an apply.

mod dry_run;
mod image;
mod ownership;
mod release;
mod rollback;

use std::ops::ControlFlow::{self, Break, Continue};

use belay_api::{Release, Rollback, target::EventReason};

use self::ownership::Obstacle;
use super::{
    IntendedImage, Notice, Outcome, Step, decide::Decision, findings::Findings, pause,
    target::Target,
};
use crate::history::{name, tag};

/// A check either ends the stage, or passes a value on to the later checks.
type Check<T = ()> = ControlFlow<Outcome, T>;

/// A change of the workload's images.
struct Move<'a> {
    release: String,
    images: Vec<IntendedImage>,
    /// The Rollback that this move carries out, and the number of its attempt.
    rollback: Option<(&'a Rollback, i32)>,
    /// Managers that this move may overwrite, beyond deployment tools and adopted ones.
    force_against: Vec<&'a str>,
    event: Option<Notice>,
}

impl Move<'_> {
    fn to(target: &Target<'_>, release: &Release) -> Self {
        Self {
            release: name(release).to_owned(),
            images: target.images_of(release),
            rollback: None,
            force_against: Vec::new(),
            event: None,
        }
    }
}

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
        Decision::Reassert(release) => Continue(Move::to(target, release)),
        Decision::Restore(release) => {
            let event = Notice::of(EventReason::Restored, format!("restoring {}", tag(release)));
            Continue(Move { event: Some(event), ..Move::to(target, release) })
        }
        Decision::Pin(release) => {
            let event = Notice::of(EventReason::Applying, format!("pinning {}", tag(release)));
            Continue(Move { event: Some(event), ..Move::to(target, release) })
        }
        Decision::Advance { candidate, waiting, force_against } => {
            let change =
                candidate.map(|one| release::for_candidate(target, &one, force_against, findings));
            match change.unwrap_or(Break(Outcome::Idle)) {
                Break(Outcome::Idle) => return release::offer(target, &waiting, findings),
                change => change,
            }
        }
    };
    match change {
        Continue(change) => apply(target, change, findings),
        Break(outcome) => outcome,
    }
}

fn apply(target: &Target<'_>, change: Move<'_>, findings: &mut Findings) -> Outcome {
    let intent = match ownership::check(target, &change) {
        Ok(intent) => intent,
        Err(obstacle) => return refuse(target, &change, obstacle, findings),
    };
    if let Some(outcome) = pause::before_apply(target, &intent, findings) {
        return outcome;
    }
    if change.rollback.is_none() && !intent.force {
        ownership::keep_refusal(target, &change.release, findings);
    }
    if let Some(event) = change.event {
        findings.notice(event);
    }
    Outcome::Write(Step::Apply(intent))
}

/// An obstacle ends a Rollback or uses up an attempt. Any other move waits for it to clear.
fn refuse(
    target: &Target<'_>,
    change: &Move<'_>,
    obstacle: Obstacle,
    findings: &mut Findings,
) -> Outcome {
    match change.rollback {
        Some((rollback, attempt)) => rollback::fail(target, rollback, attempt, obstacle, findings),
        None => ownership::report(target, obstacle, findings),
    }
}
