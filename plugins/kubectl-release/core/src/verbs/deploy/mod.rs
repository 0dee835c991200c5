//! `deploy`: shows the plan, and asks the operator to roll out a version that the user names.

pub mod args;
mod follow;
mod job;
mod plan;
mod readings;
mod refusal;
mod request;
mod turn;

use belay_api::NextStep;
use belay_engine::plan::{Choice, forecast::Change};
use tokio::time::Instant;

use self::{args::DeployArgs, follow::Accepted, readings::members_of};
use super::{
    change::print_result,
    hold::HOLD_WITHOUT_TAG,
    plan::{Agreement, Answer, Prompt},
    target::Target,
    unchanged,
};
use crate::{
    Error, Exit, Session,
    cli::change::DryRun,
    facts::{
        plan::{Awaited, Turn, Wish},
        skipped_hook::Update,
    },
};

const REFUSAL: &str = "refusing to deploy without confirmation; pass --yes";

/// What a command remembers while other commands make it start over.
struct Attempts {
    /// When `--wait` ends.
    deadline: Option<Instant>,
    agreement: Agreement,
    /// Whether it has waited in vain for the answer to another request.
    has_given_up_on_answer: bool,
}

pub(crate) async fn run(args: &DeployArgs, session: &mut Session<'_>) -> Result<Exit, Error> {
    if let (Some(release), Some(chart)) = (&args.release, &args.chart) {
        return Box::pin(job::run(release, chart, args, session)).await;
    }

    let mut attempts = Attempts {
        deadline: args.wait.map(|wait| Instant::now() + wait),
        agreement: Agreement::default(),
        has_given_up_on_answer: false,
    };

    loop {
        let target = Box::pin(turn::read_target(args, session)).await?;
        if let Some(exit) = Box::pin(attempt(&target, &mut attempts, args, session)).await? {
            return Ok(exit);
        }
    }
}

/// Returns `None` if the target must be read again, as when another command has come first.
async fn attempt(
    target: &Target,
    attempts: &mut Attempts,
    args: &DeployArgs,
    session: &mut Session<'_>,
) -> Result<Option<Exit>, Error> {
    if let Some(outage) = target.snapshot.outage() {
        let message = format!("deploy {} to {}: {}", args.tag, args.name, outage.description);
        return Err(Error::other(message).with_hint(&outage.command));
    }
    target.snapshot.require_members()?;

    let members = members_of(&target.snapshot, target, session.out.now());
    let refused = |refusal| refusal::to_error(&refusal, target, args, members.now);
    let choices = members.preview_all(&args.tag).map_err(refused)?;
    let Some(choice) = choices.first() else {
        return Err(Error::other(format!("the workload of {} cannot be read", args.name)));
    };
    let changes_nothing = |choice: &Choice| choice.images.is_empty() && !choice.ends_miscount;
    if choices.iter().all(changes_nothing) {
        return report_unchanged(target, choice, attempts.deadline, args, session).await.map(Some);
    }

    let updates = members.all.iter().zip(&choices).map(|(member, choice)| Update {
        member,
        images: choice.images.iter().map(String::as_str).collect(),
    });
    let attempt = format!("deploy {} to {}", args.tag, args.name);
    target.refuse_skipped_hook(&attempt, &choice.candidate.tag, &updates.collect::<Vec<_>>())?;

    let is_dry_run = args.change.dry_run != DryRun::None;
    let wish = Wish { choice, is_forced: args.force, holds: args.hold };
    match (members.turn(wish), attempts.deadline) {
        _ if is_dry_run => {}
        (Turn::Share(request), _) => {
            let Some(acceptance) = request.acceptance() else { return Ok(None) };
            session
                .out
                .print_note(format!("note: {} has asked for the same version", request.by))?;
            let accepted = Accepted::new(&request, acceptance);
            return report(target, &accepted, attempts.deadline, args, session).await.map(Some);
        }
        (Turn::AwaitAnswer, _) if !attempts.has_given_up_on_answer => {
            attempts.has_given_up_on_answer = !turn::await_answer(target, wish, session).await;
            return Ok(None);
        }
        (Turn::AwaitUpdate(version), Some(deadline)) => {
            turn::await_update(target, wish, &version, deadline, session).await?;
            return Ok(None);
        }
        _ => {}
    }

    for choice in &choices {
        choice.check_force(args.force).map_err(refused)?;
    }
    let forecast =
        target.forecast(Change::Deploy { tag: &args.tag, is_forced: args.force }, session);
    let mut plan = plan::build_plan(target, members, &choices, &forecast, args);
    // On the command line, the registry's answer follows at once, and CI names only new versions.
    if session.review.is_some() {
        plan.rows.extend(plan::warning_of_unseen_version(target, choice));
    }
    let prompt = Prompt::unless(args.yes, REFUSAL);
    match attempts.agreement.confirm(plan, prompt, &args.change, session)? {
        Answer::GoOn => {}
        Answer::Stop => return Ok(Some(Exit::Done)),
        Answer::ReadAgain => return Ok(None),
    }

    let request = request::prepare(target, args, session).await?;
    if is_dry_run {
        print_result(&target.workload, &format!("deploying {}", args.tag), &args.change, session)?;
        return Ok(Some(Exit::Done));
    }
    let Some(accepted) = request::send(target, &request, args, session).await? else {
        return Ok(None);
    };
    report(target, &accepted, attempts.deadline, args, session).await.map(Some)
}

/// Says what the operator has accepted, and follows the rollout until the `deadline` of `--wait`.
async fn report(
    target: &Target,
    accepted: &Accepted,
    deadline: Option<Instant>,
    args: &DeployArgs,
    session: &mut Session<'_>,
) -> Result<Exit, Error> {
    let version = &accepted.version;
    print_result(&target.workload, &format!("deploying {version}"), &args.change, session)?;
    if let Some(successor) = &accepted.held_against {
        session.out.print_note(format!(
            "note: {} is now held, because {successor} would replace {version}",
            accepted.request.target
        ))?;
        session.out.print_note(format!(
            "hint: to follow new versions again: {}",
            target.command(NextStep::Resume)
        ))?;
    }

    if let Some(deadline) = deadline {
        return follow::until_healthy(target, accepted.awaited(), deadline, args, session).await;
    }
    session.out.print_note(format!("hint: {}", target.command(NextStep::Watch)))?;
    Ok(Exit::Done)
}

/// A pipeline that runs again must get the same result, so `--hold` and `--wait` still apply.
async fn report_unchanged(
    target: &Target,
    choice: &Choice,
    deadline: Option<Instant>,
    args: &DeployArgs,
    session: &mut Session<'_>,
) -> Result<Exit, Error> {
    session.out.print_note(unchanged::describe(target, &args.tag).await)?;
    let dry_run = args.change.dry_run;
    if args.hold {
        let held =
            target.set_hold(HOLD_WITHOUT_TAG, args.reason.as_deref(), dry_run, session).await?;
        print_result(&held, "held", &args.change, session)?;
    } else {
        print_result(&target.workload, "unchanged", &args.change, session)?;
    }

    let (Some(deadline), DryRun::None) = (deadline, dry_run) else { return Ok(Exit::Done) };
    let candidate = &choice.candidate;
    let awaited =
        Awaited { version: &candidate.tag, image_tag: &candidate.image_tag, request: None };
    follow::until_healthy(target, awaited, deadline, args, session).await
}
