//! Stage 3: turns a decision into a write. This is the only code that builds an apply.

mod dry_run;
mod image;
mod migration_image;
mod ownership;
mod reason;
mod release;
mod rollback;

use std::ops::ControlFlow::{self, Break, Continue};

use belay_api::{Release, Rollback, target::EventReason};

use self::ownership::Obstacle;
use super::{
    IntendedImage, Notice, Outcome, Reason, Step, decide::Decision, findings::Findings, pause,
    target::Target,
};
use crate::history::{name, tag};

/// A check either ends the stage, or passes a value on to the later checks.
type Check<T = ()> = ControlFlow<Outcome, T>;

/// A change of the workload's images.
struct Move<'a> {
    reason: Reason,
    release: &'a Release,
    images: Vec<IntendedImage>,
    /// The Rollback that this move carries out, and the number of its attempt.
    rollback: Option<(&'a Rollback, i32)>,
    /// Field managers that this move may force against, besides deployment tools and those that the
    /// annotation `adopt` permits.
    force_against: Vec<&'a str>,
}

impl<'a> Move<'a> {
    fn new(target: &Target<'_>, reason: Reason, release: &'a Release) -> Self {
        let images = target.images_of(release);
        Self { reason, release, images, rollback: None, force_against: Vec::new() }
    }

    /// `None` for a Rollback and a repair, whose events were sent earlier.
    fn event(&self) -> Option<Notice> {
        let (reason, verb) = match self.reason {
            Reason::Update => (EventReason::Applying, "moving to"),
            Reason::Restore => (EventReason::Restored, "restoring"),
            Reason::FirstPin => (EventReason::Applying, "pinning"),
            Reason::Rollback | Reason::Repair => return None,
        };
        Some(Notice::of(reason, format!("{verb} {}", tag(self.release))))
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
        Decision::Apply(reason, release) => Continue(Move::new(target, reason, release)),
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
        Continue(change) => apply(target, &change, findings),
        Break(outcome) => outcome,
    }
}

fn apply(target: &Target<'_>, change: &Move<'_>, findings: &mut Findings) -> Outcome {
    let checked = reason::check(target, change.release, change.reason).map_err(Obstacle::Reason);
    let intent = match checked.and_then(|()| ownership::check(target, change)) {
        Ok(intent) => intent,
        Err(obstacle) => return refuse(target, change, obstacle, findings),
    };
    if let Some(step) = reason::announce(target, change.release, change.reason) {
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
    obstacle: Obstacle,
    findings: &mut Findings,
) -> Outcome {
    match change.rollback {
        Some((rollback, attempt)) => rollback::fail(target, rollback, attempt, obstacle, findings),
        None => ownership::report(target, obstacle, findings),
    }
}
