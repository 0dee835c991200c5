//! `deploy --by-helm`: the two steps of a CI job around its `helm upgrade`. They only read.
//!
//! The check must let a commit pass that repairs the workload, so it stops only for what a person
//! or an earlier try has decided. The wait exits with 3 only if the job should undo its upgrade.

use std::time::Duration;

use belay_api::{NextStep, annotations::AnnotationKey, shell::quote};
use belay_engine::{advice::Suggestion, plan::HelmForecast};
use tokio::time::Instant;

use super::{
    args::DeployArgs,
    follow::{WAIT_FOR_ANSWER, until_healthy},
    members_of,
    readings::Readings,
    refusal::steps_to_end_holds,
};
use crate::{
    Error, Exit, Session,
    cli::change::DryRun,
    facts::{
        plan::{Awaited, Members},
        snapshot::{Fact, Snapshot},
    },
    read::SnapshotParts,
    verbs::target::Target,
};

pub(super) async fn run(args: &DeployArgs, session: &mut Session<'_>) -> Result<Exit, Error> {
    match (args.change.dry_run, args.wait) {
        (DryRun::None, Some(timeout)) => Box::pin(wait(timeout, args, session)).await,
        (DryRun::None, None) => {
            Err(Error::usage("--by-helm needs --dry-run before Helm runs, or --wait afterwards"))
        }
        _ => {
            let remark = Box::pin(check(args, session)).await?;
            let DeployArgs { name, tag, .. } = args;
            session.out.print_notes(remark.map(|remark| format!("note: {remark}")))?;
            session.out.print_note(format!("Helm may deploy {tag} to {name}"))?;
            Ok(Exit::Done)
        }
    }
}

/// Fails unless Helm may deploy the tag. Returns a remark if not everything could be checked.
async fn check(args: &DeployArgs, session: &mut Session<'_>) -> Result<Option<String>, Error> {
    let cluster = session.cluster()?;
    let parts = SnapshotParts { surroundings: true, ..SnapshotParts::for_plan() };
    let snapshot = cluster.read_snapshot(&cluster.namespace, &args.name, parts).await;
    if matches!(snapshot.target, Fact::Known(None))
        || matches!(snapshot.workload, Fact::Known(None))
    {
        return Ok(Some(format!("Belay follows no workload as {} at present", args.name)));
    }

    let target = Target::from_snapshot(cluster, snapshot, session).await?;
    target.snapshot.require_members()?;
    let members = members_of(&target.snapshot, &target, session.out.now());
    check_migration(&target, members, args)?;
    check_holds(&target, members, args)?;

    let remark = match members.preview_for_helm(&target.snapshot, &args.tag) {
        HelmForecast::Clear => None,
        HelmForecast::Unjudged(why) => Some(format!("Belay cannot check {}: {why}", args.name)),
        HelmForecast::Blocked(names) => return Err(blocked(&names, members, args)),
        HelmForecast::Refused(refusal) => {
            return Err(stop(args, &refusal.to_string())
                .with_hint("to go back, revert the later commits; to go on, push a new one"));
        }
    };

    if let Some(outage) = target.snapshot.outage() {
        let why = format!("nobody would judge it, because {}", outage.description);
        return Err(stop(args, &why).with_hint(&outage.command).with_hint(
            "to deploy without the operator, run the job's `helm upgrade` yourself, with --atomic",
        ));
    }
    Ok(remark)
}

fn stop(args: &DeployArgs, why: &str) -> Error {
    Error::other(format!("Helm must not deploy {} to {}: {why}", args.tag, args.name))
}

fn check_migration(target: &Target, members: Members<'_>, args: &DeployArgs) -> Result<(), Error> {
    let key = target.prefix.key(AnnotationKey::Before);
    for member in members.all {
        let Some(live) = members.live(member) else { continue };
        let Some(cron_job) = live.annotations.get(&key) else { continue };

        let why =
            format!("{} has {key}, and Helm would skip the migration {cron_job}", member.name);
        let removal = member.cluster_flags.kubectl(format!(
            "annotate {} {key}- -n {}",
            quote(&live.resource),
            quote(&member.namespace)
        ));
        return Err(stop(args, &why)
            .with_hint(
                "use the job that deploys only the image (github-image.yaml in Belay's examples)",
            )
            .with_hint(format!("if a Helm hook migrates from now on: {removal}")));
    }
    Ok(())
}

/// Reads the annotations themselves, because a hold must also count while another one is invalid.
fn check_holds(target: &Target, members: Members<'_>, args: &DeployArgs) -> Result<(), Error> {
    let mut causes = Vec::new();
    for member in members.all {
        let Some(live) = members.live(member).filter(|live| live.is_held(&target.prefix)) else {
            continue;
        };
        let record = live.hold_record(&target.prefix).map(|record| format!(" {record}"));
        causes.push(format!("{} is held{}", member.name, record.unwrap_or_default()));
    }
    if members.is_frozen {
        causes.push(format!("the namespace {} is frozen", target.snapshot.namespace));
    }

    match steps_to_end_holds(members) {
        None => Ok(()),
        Some(steps) => {
            Err(stop(args, &causes.join("; "))
                .with_hint(format!("run this job again after: {steps}")))
        }
    }
}

fn blocked(names: &[String], members: Members<'_>, args: &DeployArgs) -> Error {
    let blocking = members.all.iter().filter(|member| names.contains(&member.name));
    let allow =
        |member: &Snapshot| member.command(Suggestion::for_version(NextStep::Allow, &args.tag));
    let commands: Vec<_> = blocking.map(allow).collect();

    stop(args, &format!("{} is blocked, because it has failed or was rolled back", args.tag))
        .with_hint(format!(
            "to try it once more, run this job again after: {}",
            commands.join(" && ")
        ))
}

async fn wait(
    timeout: Duration,
    args: &DeployArgs,
    session: &mut Session<'_>,
) -> Result<Exit, Error> {
    let deadline = Instant::now() + timeout;
    let cluster = session.cluster()?;
    let parts = SnapshotParts::for_plan();
    let snapshot = cluster.read_snapshot(&cluster.namespace, &args.name, parts).await;
    // Helm may have created the workload a moment ago.
    if snapshot.status().is_none() {
        Readings::new(&cluster, &snapshot, timeout.min(WAIT_FOR_ANSWER)).next().await;
    }

    let target = Target::read(&args.name, parts, session).await?;
    target.snapshot.require_members()?;
    let members = members_of(&target.snapshot, &target, session.out.now());
    let awaited = Awaited { version: &args.tag, image_tag: &args.tag, request: None };
    for member in members.all {
        if let HelmForecast::Unjudged(why) = members.preview_for_helm(member, &args.tag) {
            let message = format!("Belay cannot judge {} on {}: {why}", args.tag, member.name);
            return Err(Error::other(message).with_hint(member.command(NextStep::Why)));
        }
        if !members.has_tag(member, awaited) {
            session.out.print_note(format!(
                "{} is not set to {} after the upgrade, so its chart and its image do not match",
                member.name, args.tag
            ))?;
            session.out.print_note(format!("hint: {}", member.command(NextStep::History)))?;
            return Ok(Exit::Bad);
        }
    }
    until_healthy(&target, awaited, deadline, args, session).await
}
