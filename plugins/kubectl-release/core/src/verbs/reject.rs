//! `reject`: blocks one version that has not been deployed.
//!
//! That version may have no Release, so the rejection is an annotation on another Release of the
//! target, usually the active one. In a group, every member records it.

use belay_api::{NextStep, Release, annotations::AnnotationKey};
use belay_engine::{
    history::{is_same_tag, tag},
    plan::forecast::{Change, Forecast},
    stored::{decisions::Action, rejected::Rejected},
    version::VersionId,
};
use clap::Args;
use jiff::Timestamp;

use super::{
    change::print_result,
    decisions::decide,
    identity,
    plan::{NEXT, preview_plan, print_next},
    target::Target,
};
use crate::{
    Error, Exit, Session,
    cli::change::{ChangeArgs, DryRun},
    facts::{
        explanation::{NO_DESTINATION, can_roll_back},
        plan::{Destination, describe_next, is_uneventful, running_release, running_version},
        snapshot::Snapshot,
    },
    print::plan::{Plan, row},
    read::SnapshotParts,
};

#[derive(Debug, Clone, Args)]
pub struct RejectArgs {
    /// Name of the target
    pub name: String,
    /// The version to block
    pub tag: String,
    /// This has no effect, because this command never asks for confirmation
    #[arg(short, long)]
    pub yes: bool,
    #[command(flatten)]
    pub change: ChangeArgs,
}

pub(crate) async fn run(args: &RejectArgs, session: &mut Session<'_>) -> Result<Exit, Error> {
    let parts = SnapshotParts { surroundings: true, ..SnapshotParts::for_plan() };
    let target = Target::read(&args.name, parts, session).await?;
    let version = &target.resolve_candidate(&args.tag)?.tag;
    require_lasting_rejection(&target, version)?;
    let releases = releases_to_annotate(&target, version, session.out.now())?;
    let forecast = target.forecast(Change::Reject { version }, session);
    if !preview_plan(&build_plan(&target, version, &forecast), &args.change, session)? {
        return Ok(Exit::Done);
    }

    let rejecter = identity::look_up_user(&target.cluster, session).await;
    for (_, release) in &releases {
        target
            .annotate_release(release, AnnotationKey::Rejected, args.change.dry_run, |stored| {
                let rejections = Rejected::all_from_release(stored, &target.prefix);
                let others = rejections.filter(|rejection| rejection.tag != version);
                Rejected::to_annotation(others.chain([Rejected { tag: version, by: &rejecter }]))
            })
            .await
            .map_err(|error| error.with_hint(target.version_command(NextStep::Reject, version)))?;
    }

    let decisions = [decide(Action::Rejected, Some(version), &rejecter, session)];
    for (member, _) in releases {
        target.record_decisions(member, &decisions, args.change.dry_run, session).await?;
    }

    print_result(&target.workload, &format!("will not take {version}"), &args.change, session)?;
    if !is_uneventful(&forecast) && args.change.dry_run == DryRun::None {
        print_next(&forecast, session)?;
    }
    if let Some(others) = target.describe_other_members() {
        session.out.print_note(format!("note: this also holds for {others}"))?;
    }
    let undo = target.version_command(NextStep::Allow, version);
    session.out.print_note(format!("hint: to undo it: {undo}"))?;
    Ok(Exit::Done)
}

/// A rejected digest covers its rebuilds only once the operator has stored its manifests in a
/// Release. Without an operator, the registry may have dropped that digest by the time one runs.
fn require_lasting_rejection(target: &Target, version: &str) -> Result<(), Error> {
    let Some(outage) = target.snapshot.outage() else { return Ok(()) };
    let is_stored = target.snapshot.releases.values().any(|release| tag(release) == version);
    if is_stored || !VersionId::from(version).is_digest() {
        return Ok(());
    }

    let message = format!(
        "reject {version}: without an operator, that would not cover a rebuild of this image"
    );
    Err(Error::other(message).with_cause(&outage.description).with_hint(format!(
        "until an operator runs, stop all updates: {}",
        target.command(NextStep::Hold)
    )))
}

/// Chooses one Release for each member that has yet to record the rejection. It fails if a member
/// runs the version already, or has no Release.
fn releases_to_annotate<'t>(
    target: &'t Target,
    version: &str,
    now: Timestamp,
) -> Result<Vec<(&'t Snapshot, &'t Release)>, Error> {
    let members = target.snapshot.require_members()?;
    let mut releases = Vec::new();
    for member in members {
        let name = &member.name;
        if is_same_tag(running_version(member), version) {
            // A rollback depends on the whole group, which a member's own snapshot lacks.
            let member = &Snapshot { members: members.to_vec(), ..member.clone() };
            let hint = if can_roll_back(member, &target.prefix, &Destination::LastHealthy, now) {
                member.command(NextStep::RollBack)
            } else {
                member.command(NO_DESTINATION)
            };
            return Err(
                Error::other(format!("reject {version}: {name} runs it already")).with_hint(hint)
            );
        }

        let Some(release) = running_release(member).or_else(|| member.releases.values().next())
        else {
            let message = format!("reject {version}: {name} has no Release to record that in");
            let hint = target.command(NextStep::Hold);
            return Err(Error::other(message).with_hint(hint));
        };
        // A member that already has the rejection keeps it, with the name of whoever made it.
        if target.rejected_by(member, version).is_none() {
            releases.push((member, release));
        }
    }
    Ok(releases)
}

fn build_plan(target: &Target, version: &str, forecast: &Forecast) -> Plan {
    let mut rows = vec![
        row("blocks", format!("{version}, until somebody allows it again")),
        row("runs", running_version(&target.snapshot)),
    ];
    if let Some(others) = target.describe_other_members() {
        rows.push(row("also", format!("blocks it for {others}")));
    }
    rows.push(row(NEXT, describe_next(forecast)));
    target.plan("Reject", rows)
}
