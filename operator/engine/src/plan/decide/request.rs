//! Decides the answer to a request of `deploy`. No other update starts until it has one.

use std::ops::ControlFlow::{Break, Continue};

use super::{Decision, Rule, decide_to_write, select};
use crate::{
    deploy::{DeployRequest, Refusal, TIME_TO_ANSWER},
    plan::{
        deploy::{self, Choice},
        findings::Findings,
        target_view::Target,
    },
    time,
};

/// `may_move` says whether the earlier rules let an update start.
pub(super) fn answer<'a>(target: &Target<'a>, may_move: bool, findings: &mut Findings) -> Rule<'a> {
    let Some(request) = deploy::unanswered(target) else { return Continue(()) };
    findings.wake(time::after_signed(target.now, TIME_TO_ANSWER));

    // The source may answer in time. If it does not, the status says why.
    let Some(mut selection) = select::run_selection(target, findings) else {
        return Break(Decision::Stay);
    };
    match check(target, request, may_move) {
        Ok(choice) => {
            selection.overrule(choice.candidate.clone());
            select::report(&selection, findings);
            Break(Decision::Accept(Box::new(choice)))
        }
        Err(refusal) => decide_to_write(deploy::refuse(target, request, refusal)),
    }
}

fn check(target: &Target<'_>, request: &DeployRequest, may_move: bool) -> Result<Choice, Refusal> {
    let choice = Choice::new(target, &request.tag)?;
    choice.check_force(request.force)?;
    if may_move {
        return Ok(choice);
    }

    let conditions = &target.stored_conditions;
    let stall = conditions.stall.map(|stall| stall.message);
    let why = stall.or(conditions.progress.map(|progress| progress.message));
    Err(Refusal::other(why.unwrap_or("somebody else is changing its image")))
}
