//! `hold`: stops updates of a target, or of a namespace.

use belay_api::{NextStep, annotations::AnnotationKey};
use belay_engine::{
    history::is_same_tag,
    plan::forecast::{Change, Forecast},
};
use clap::Args;

use super::{
    change::{handle_target_result, list_selected_targets, print_result},
    freeze::{self, FreezeAction},
    plan::{NEXT, preview_plan, report_forecast, shows_preview},
    target::Target,
};
use crate::{
    Error, Exit, Session,
    cli::change::{ChangeArgs, parse_reason},
    facts::{
        explanation::can_roll_back,
        plan::{Destination, describe_next},
    },
    print::plan::{Plan, advisory_row, row},
    read::SnapshotParts,
};

/// The annotation's value for a hold without a tag.
pub(super) const HOLD_WITHOUT_TAG: &str = "true";

#[derive(Debug, Clone, Args)]
pub struct HoldArgs {
    /// Name of the target
    #[arg(required_unless_present_any = ["all", "selector"], conflicts_with = "all")]
    pub name: Option<String>,
    /// The version that the target should stay at, by default the one that runs. A hold never
    /// changes the image
    pub tag: Option<String>,
    /// Freeze the namespace. This holds all of its targets, including those created later
    #[arg(long)]
    pub all: bool,
    /// With --all, freeze every namespace that has a target
    #[arg(short = 'A', long, requires = "all", conflicts_with = "name")]
    pub all_namespaces: bool,
    /// Hold all targets whose workloads have these labels
    #[arg(short = 'l', long, value_name = "LABELS", conflicts_with_all = ["name", "all"])]
    pub selector: Option<String>,
    /// Why you stop updates. The timeline of `history` shows this text
    #[arg(long, value_name = "TEXT", value_parser = parse_reason)]
    pub reason: Option<String>,
    /// This has no effect, because this command never asks for confirmation
    #[arg(short, long)]
    pub yes: bool,
    #[command(flatten)]
    pub change: ChangeArgs,
}

pub(crate) async fn run(args: &HoldArgs, session: &mut Session<'_>) -> Result<Exit, Error> {
    if args.all {
        let action = FreezeAction::Freeze { reason: args.reason.as_deref() };
        return freeze::run(action, args.all_namespaces, &args.change, session).await;
    }

    if let Some(name) = &args.name {
        return hold_target(name, args, session).await;
    }

    let mut exit = Exit::Done;
    for name in list_selected_targets(args.selector.as_deref(), session).await? {
        let result = hold_target(&name, args, session).await;
        handle_target_result(result, &mut exit, session)?;
    }
    Ok(exit)
}

async fn hold_target(
    name: &str,
    args: &HoldArgs,
    session: &mut Session<'_>,
) -> Result<Exit, Error> {
    let given = args.tag.as_deref().unwrap_or(HOLD_WITHOUT_TAG);
    if given.trim().is_empty() || given.chars().any(char::is_control) {
        return Err(Error::usage("the tag to hold is empty, or has control characters"));
    }

    // Releases and members are needed only for a plan, and with a tag: to resolve it, and to tell
    // whether a rollback can go there.
    let has_plan = shows_preview(&args.change, session);
    let needs_history = has_plan || args.tag.is_some();
    let parts = SnapshotParts {
        group: true,
        releases: needs_history,
        rollbacks: has_plan,
        lease: has_plan,
        member_snapshots: needs_history,
        ..SnapshotParts::default()
    };
    let target = Target::read(name, parts, session).await?;
    let value = if given == HOLD_WITHOUT_TAG {
        HOLD_WITHOUT_TAG.to_owned()
    } else {
        target.resolve_version(given)?
    };

    // A new reason must be recorded even if the hold itself stays the same, and the dashboard asks
    // for one only below its plan.
    // A hold that `deploy` has set must become the user's, or the next `deploy` would end it.
    let is_from_deploy =
        target.live.hold_record(&target.prefix).is_some_and(|record| record.request.is_some());
    if target.annotation(AnnotationKey::Hold) == Some(&value)
        && !is_from_deploy
        && args.reason.is_none()
        && session.review.is_none()
    {
        let state =
            if value == HOLD_WITHOUT_TAG { "held".to_owned() } else { format!("held at {value}") };
        session.out.print_note(format!("unchanged: {name} is {state}"))?;
        print_result(&target.workload, "unchanged", &args.change, session)?;
        return Ok(Exit::Done);
    }

    let current = target.snapshot.status().and_then(|status| status.current.clone());
    let running = current.and_then(|current| current.tag.or(current.image)).unwrap_or_default();
    let forecast = has_plan.then(|| target.forecast(Change::Hold, session));
    let plan = build_plan(&target, &running, forecast.as_ref());
    if !preview_plan(&plan, &args.change, session)? {
        return Ok(Exit::Done);
    }

    let object =
        target.set_hold(&value, args.reason.as_deref(), args.change.dry_run, session).await?;
    print_result(&object, "held", &args.change, session)?;
    if let Some(forecast) = &forecast {
        report_forecast(forecast, &plan, &args.change, session)?;
    }
    print_notes(name, &target, &value, &running, session)?;
    Ok(Exit::Done)
}

/// Says what else the hold affects, and what to do next. `value` is that of the annotation.
fn print_notes(
    name: &str,
    target: &Target,
    value: &str,
    running: &str,
    session: &mut Session<'_>,
) -> Result<(), Error> {
    if let Some(hold) = target.describe_hold() {
        session.out.print_note(format!("note: this replaces {hold}"))?;
    }
    if let Some(others) = target.describe_other_members() {
        session.out.print_note(format!("note: this also stops updates of {others}"))?;
    }

    let mut hint = target.command(NextStep::Resume);
    if value != HOLD_WITHOUT_TAG && !is_same_tag(running, value) {
        session
            .out
            .print_note(format!("note: {name} runs {running}; a hold moves nothing by itself"))?;
        let destination = Destination::Named(value.to_owned());
        if can_roll_back(&target.snapshot, &target.prefix, &destination, session.out.now()) {
            hint = target.version_command(NextStep::RollBackToHeld, value);
        } else {
            session.out.print_note(format!(
                "note: no rollback can go to {value}; `deploy` runs a version that has never run"
            ))?;
        }
    }
    Ok(session.out.print_note(format!("hint: {hint}"))?)
}

fn build_plan(target: &Target, running: &str, forecast: Option<&Forecast>) -> Plan {
    let mut rows =
        vec![row("runs", running), row("stops", "every update, until somebody resumes the target")];
    rows.extend(target.describe_hold().map(|hold| row("replaces", hold)));
    if let Some(others) = target.describe_other_members() {
        rows.push(row("also", format!("stops updates of {others}")));
    }
    rows.push(row("goes on", "a rollout in progress finishes, and rollbacks still work"));
    rows.extend(forecast.map(|forecast| advisory_row(NEXT, describe_next(forecast))));
    target.plan("Hold", rows)
}
