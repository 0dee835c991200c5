//! Decides the answer to a request of `deploy`. No other update starts until it has one.

use std::ops::ControlFlow::{Break, Continue};

use super::{
    decision::{Decision, Rule, decide_to_write},
    select,
};
use crate::{
    plan::{
        deploy::{self, Choice},
        findings::Findings,
        target_view::Target,
    },
    stored::deploy::{DeployRequest, Refusal, TIME_TO_ANSWER},
    support::time,
};

/// `is_contested` says that somebody else has changed the image, or owns it.
pub(super) fn answer<'a>(
    target: &Target<'a>,
    is_contested: bool,
    findings: &mut Findings,
) -> Rule<'a> {
    let Some(request) = deploy::unanswered(target) else { return Continue(()) };
    findings.wake(time::after_signed(target.now, TIME_TO_ANSWER));

    let Some(mut selection) = select::run_with_request(target, findings) else {
        // The source may answer in time. If it has answered, the stall says what is wrong.
        let has_answered = target.observed.source.value().is_some();
        if has_answered && let Some(stall) = target.stored_conditions.stall {
            return decide_to_write(deploy::refuse(target, request, Refusal::other(stall.message)));
        }
        findings.is_due_or_wake(select::end_of_patience(request), target.now);
        return Break(Decision::Stay);
    };
    match check(target, request, is_contested) {
        Ok(choice) => {
            selection.overrule(choice.candidate.clone());
            select::report(&selection, findings);
            Break(Decision::Accept(Box::new(choice)))
        }
        Err(refusal) => decide_to_write(deploy::refuse(target, request, refusal)),
    }
}

fn check(
    target: &Target<'_>,
    request: &DeployRequest,
    is_contested: bool,
) -> Result<Choice, Refusal> {
    let choice = Choice::new(target, &request.tag)?;
    choice.check_force(request.force)?;
    if !is_contested {
        return Ok(choice);
    }

    let conditions = &target.stored_conditions;
    let stall = conditions.stall.map(|stall| stall.message);
    let why = stall.or(conditions.progress.map(|progress| progress.message));
    Err(Refusal::other(why.unwrap_or("somebody else is changing its image")))
}
