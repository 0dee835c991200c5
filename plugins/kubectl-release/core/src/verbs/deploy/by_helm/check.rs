//! The check before Helm runs.
//!
//! It must let a commit pass that repairs the workload, so it stops only for what a person or an
//! earlier try has decided.

use belay_api::{NextStep, annotations::AnnotationKey, shell::quote};
use belay_engine::{advice::Suggestion, plan::HelmForecast};

use super::{release, stop::stop};
use crate::{
    Error, Exit, Session,
    facts::{plan::Members, snapshot::Snapshot},
    read::SnapshotParts,
    verbs::{
        deploy::{args::DeployArgs, readings::members_of, refusal::steps_to_end_holds},
        target::Target,
    },
};

pub(super) async fn run(args: &DeployArgs, session: &mut Session<'_>) -> Result<Exit, Error> {
    let remark = check_target(args, session).await?;
    session.out.print_notes(remark.map(|remark| format!("note: {remark}")))?;

    // This comes last, because it may tell the job to roll back, which nothing must refuse then.
    if let Some(name) = &args.helm_release {
        release::check(name, args, session).await?;
    }

    session.out.print_note(format!("Helm may deploy {} to {}", args.tag, args.name))?;
    Ok(Exit::Done)
}

/// Fails unless Helm may deploy the tag. Returns a remark if not everything could be checked.
async fn check_target(
    args: &DeployArgs,
    session: &mut Session<'_>,
) -> Result<Option<String>, Error> {
    let cluster = session.cluster()?;
    let parts = SnapshotParts { surroundings: true, ..SnapshotParts::for_plan() };
    let snapshot = cluster.read_snapshot(&cluster.namespace, &args.name, parts).await;
    if snapshot.is_absent() {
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
    let steps = steps_to_allow(names, members, &args.tag);
    stop(args, &format!("{} is blocked, because it has failed or was rolled back", args.tag))
        .with_hint(format!("to try it once more, run this job again after: {steps}"))
}

/// The commands that lift the block of a tag on the members with these names.
pub(super) fn steps_to_allow(names: &[String], members: Members<'_>, tag: &str) -> String {
    let blocking = members.all.iter().filter(|member| names.contains(&member.name));
    let allow = |member: &Snapshot| member.command(Suggestion::for_version(NextStep::Allow, tag));
    blocking.map(allow).collect::<Vec<_>>().join(" && ")
}
