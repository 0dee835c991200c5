//! `hold`: stops updates of a target, or of a namespace.

use belay_api::{annotations::AnnotationKey, shell::quote};
use clap::Args;

use super::{
    adopt::row,
    change::{Target, go_on, preview_plan, print_result, selected},
    freeze::{self, FreezeAction},
};
use crate::{
    Error, Exit, Session,
    cli::change::{ChangeArgs, reason},
    facts::{chain::is_same_tag, explanation::can_roll_back, plan::Destination},
    print::Line,
    read::Parts,
};

/// The annotation's value for a hold without a tag.
const NO_TAG: &str = "true";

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
    #[arg(long, value_name = "TEXT", value_parser = reason)]
    pub reason: Option<String>,
    /// This has no effect, because this command never asks for confirmation
    #[arg(short, long)]
    pub yes: bool,
    #[command(flatten)]
    pub change: ChangeArgs,
}

pub async fn run(args: &HoldArgs, session: &mut Session<'_>) -> Result<Exit, Error> {
    if args.all {
        let action = FreezeAction::Freeze { reason: args.reason.as_deref() };
        return freeze::run(action, args.all_namespaces, &args.change, session).await;
    }

    let mut exit = Exit::Done;
    for name in selected(args.name.as_deref(), args.selector.as_deref(), session).await? {
        let result = hold(&name, args, session).await;
        exit = go_on(result, args.selector.is_some(), session)?.unwrap_or(exit);
    }
    Ok(exit)
}

async fn hold(name: &str, args: &HoldArgs, session: &mut Session<'_>) -> Result<Exit, Error> {
    let value = args.tag.as_deref().unwrap_or(NO_TAG);
    if value.trim().is_empty() || value.chars().any(char::is_control) {
        return Err(Error::usage("the tag to hold is empty, or has control characters"));
    }

    let has_tag = args.tag.is_some();
    let parts = Parts { group: true, releases: has_tag, members: has_tag, ..Parts::default() };
    let target = Target::read(name, None, parts, session).await?;
    let version = args.tag.as_deref().filter(|tag| *tag != NO_TAG);
    let version = version.map(|text| target.version_called(text)).transpose()?;
    let value = version.as_deref().unwrap_or(NO_TAG);

    let target_args = target.subject().command_args();
    if target.annotation(AnnotationKey::Hold) == Some(value) && args.reason.is_none() {
        let words = if value == NO_TAG { "held".to_owned() } else { format!("held at {value}") };
        session.out.note(format!("unchanged: {name} is {words}"))?;
        return print_result(&target.workload, "unchanged", &args.change, session);
    }

    let running = target.snapshot.status().and_then(|status| status.current.clone());
    let running = running.and_then(|current| current.tag.or(current.image)).unwrap_or_default();
    if !preview_plan(plan(&target, &running), &args.change, session)? {
        return Ok(Exit::Done);
    }

    let object = target.hold(value, args.reason.as_deref(), args.change.dry_run, session).await?;
    let exit = print_result(&object, "held", &args.change, session)?;
    if let Some(others) = target.others() {
        session.out.note(format!("note: this also stops updates of {others}"))?;
    }

    let mut hint = format!("kubectl release resume {target_args}");
    if value != NO_TAG && !is_same_tag(&running, value) {
        session.out.note(format!("note: {name} runs {running}; a hold moves nothing by itself"))?;
        let to = Destination::Named(value.to_owned());
        if can_roll_back(&target.snapshot, &target.prefix, &to, session.out.now()) {
            hint = format!("kubectl release rollback {target_args} --to {}", quote(value));
        } else {
            session.out.note(format!(
                "note: no rollback can go to {value}; to run it, set the image yourself"
            ))?;
        }
    }
    session.out.note(format!("hint: {hint}"))?;
    Ok(exit)
}

fn plan(target: &Target, running: &str) -> Vec<Line> {
    let mut lines = vec![
        target.subject().heading("Hold"),
        Line::new(),
        row("runs", running),
        row("stops", "every update, until somebody resumes the target"),
    ];
    if let Some(others) = target.others() {
        lines.push(row("also", format!("stops updates of {others}")));
    }
    lines.push(row("goes on", "a rollout in progress finishes, and rollbacks still work"));
    lines.push(Line::new());
    lines
}
