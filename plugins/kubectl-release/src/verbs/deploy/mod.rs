//! `deploy`: shows the plan, and asks the operator to roll out a version that the user names.

pub mod args;
mod follow;
mod lines;
mod refusal;
mod request;

use belay_api::NextStep;
use belay_engine::plan::DeployForecast;

use self::args::DeployArgs;
use super::{
    change::print_result,
    hold::HOLD_WITHOUT_TAG,
    plan::{Prompt, confirm_plan},
    target::Target,
};
use crate::{Error, Exit, Session, cli::change::DryRun, facts::plan::Members, read::SnapshotParts};

const REFUSAL: &str = "refusing to deploy without confirmation; pass --yes";

pub(crate) async fn run(args: &DeployArgs, session: &mut Session<'_>) -> Result<Exit, Error> {
    let parts =
        SnapshotParts { helm_records: true, surroundings: true, ..follow::snapshot_parts() };
    let target = Target::read(&args.name, parts, session).await?;
    if let Some(outage) = target.snapshot.outage() {
        let message = format!("deploy {} to {}: {}", args.tag, args.name, outage.description);
        return Err(Error::other(message).with_hint(&outage.command));
    }

    let members = Members {
        all: target.snapshot.require_members()?,
        is_frozen: target.snapshot.is_frozen,
        prefix: &target.prefix,
        now: session.out.now(),
    };
    let refused = |refusal| refusal::to_error(&refusal, &target, args, members.now);
    let forecasts = members.all.iter().map(|member| members.preview(member, &args.tag));
    let forecasts: Vec<DeployForecast> = forecasts.collect::<Result<_, _>>().map_err(refused)?;
    if forecasts.iter().all(|forecast| forecast.choice.images.is_empty()) {
        return report_unchanged(&target, args, session).await;
    }
    for forecast in &forecasts {
        forecast.choice.check_force(args.force).map_err(refused)?;
    }

    let plan = lines::plan(&target, members, &forecasts, args);
    if !confirm_plan(plan, Prompt::unless(args.yes, REFUSAL), &args.change, session)? {
        return Ok(Exit::Done);
    }

    let request = request::prepare(&target, args, session).await?;
    if args.change.dry_run != DryRun::None {
        print_result(&target.workload, &format!("deploying {}", args.tag), &args.change, session)?;
        return Ok(Exit::Done);
    }

    let accepted = request::send(&target, &request, args, session).await?;
    let version = &accepted.version;
    print_result(&target.workload, &format!("deploying {version}"), &args.change, session)?;
    if let Some(successor) = &accepted.held_against {
        session.out.print_note(format!(
            "note: {} is now held, because {successor} would replace {version}",
            args.name
        ))?;
        session.out.print_note(format!(
            "hint: to follow new versions again: {}",
            target.command(NextStep::Resume)
        ))?;
    }

    if let Some(timeout) = args.wait {
        return follow::until_healthy(&target, version, &request.id, timeout, args, session).await;
    }
    session.out.print_note(format!("hint: {}", target.command(NextStep::Watch)))?;
    Ok(Exit::Done)
}

/// A pipeline that runs again must get the same result, so `--hold` and `--wait` still apply.
async fn report_unchanged(
    target: &Target,
    args: &DeployArgs,
    session: &mut Session<'_>,
) -> Result<Exit, Error> {
    session.out.print_note(format!("unchanged: {} already runs {}", args.name, args.tag))?;
    let dry_run = args.change.dry_run;
    if args.hold {
        let held =
            target.set_hold(HOLD_WITHOUT_TAG, args.reason.as_deref(), dry_run, session).await?;
        print_result(&held, "held", &args.change, session)?;
    } else {
        print_result(&target.workload, "unchanged", &args.change, session)?;
    }

    let (Some(timeout), Some(active), DryRun::None) =
        (args.wait, target.snapshot.active_release(), dry_run)
    else {
        return Ok(Exit::Done);
    };
    let no_request = "";
    follow::until_healthy(
        target,
        belay_engine::history::tag(active),
        no_request,
        timeout,
        args,
        session,
    )
    .await
}
