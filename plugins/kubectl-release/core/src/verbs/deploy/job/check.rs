//! The check before Helm runs.
//!
//! It must let a commit pass that repairs the workload, so it stops only for what a person or an
//! earlier try has decided.

use std::time::Duration;

use belay_api::{
    AnnotationPrefix, NextStep, Release, annotations::AnnotationKey, reasons::ReleaseReadyReason,
};
use belay_engine::{advice::Suggestion, history, plan::HelmForecast};

use super::{DEFAULT_WAIT, stop};
use crate::{
    Cluster, Error, Session,
    facts::{
        history::image_tag,
        plan::{Members, running_release},
        snapshot::Snapshot,
    },
    read::SnapshotParts,
    verbs::{
        deploy::{
            args::DeployArgs,
            readings::{Readings, members_of},
            refusal::steps_to_end_holds,
        },
        rollback::stops_on_failure,
        target::Target,
    },
};

const WITH_FORCE: &str =
    "to let only this commit pass, run this job again with --force (in the action: force: true)";

/// How long the job before this one may take to undo its commit.
const WAIT_FOR_UNDO: Duration = Duration::from_secs(20);

/// The target, as it was before the upgrade.
#[derive(Default)]
pub(super) struct Before {
    pub(super) tag: Option<String>,
    pub(super) stops_on_failure: bool,
}

/// Fails unless Helm may deploy the tag.
pub(super) async fn run(
    args: &DeployArgs,
    session: &mut Session<'_>,
) -> Result<(AnnotationPrefix, Before), Error> {
    let cluster = session.cluster()?;
    let parts = SnapshotParts { surroundings: true, ..SnapshotParts::for_plan() };
    let mut snapshot = cluster.read_snapshot(&cluster.namespace, &args.name, parts).await;
    if snapshot.is_absent() {
        session
            .out
            .print_note(format!("note: Belay follows no workload as {} at present", args.name))?;
        return Ok((snapshot.prefix(session.global.annotation_prefix.as_ref()), Before::default()));
    }
    if Box::pin(await_running_commit(&cluster, &snapshot, args, session)).await? {
        snapshot = cluster.read_snapshot(&cluster.namespace, &args.name, parts).await;
    }

    let target = Target::from_snapshot(cluster, snapshot, session).await?;
    let remark = check_target(&target, args, session)?;
    session.out.print_notes(remark.map(|remark| format!("note: {remark}")))?;

    let tag = running_release(&target.snapshot).map(image_tag);
    let before =
        Before { tag, stops_on_failure: stops_on_failure(&target.snapshot, &target.prefix) };
    Ok((target.prefix, before))
}

/// Waits for the verdict on a commit that still bakes, and for its undo if it fails. This job would
/// otherwise take that commit for the one to return to. Returns whether it has waited.
async fn await_running_commit(
    cluster: &Cluster,
    first: &Snapshot,
    args: &DeployArgs,
    session: &mut Session<'_>,
) -> Result<bool, Error> {
    let find = |snapshot: &Snapshot, is_in_state: fn(&Release) -> bool| {
        let mut running = snapshot.known_members().iter().filter_map(running_release);
        running.find(|release| is_in_state(release)).map(image_tag).filter(|tag| *tag != args.tag)
    };
    let is_baking =
        |release: &_| history::reason(release, "Ready") == Some(ReleaseReadyReason::Baking);
    let Some(tag) = find(first, is_baking) else { return Ok(false) };
    if args.force || first.outage().is_some() {
        return Ok(false);
    }
    session.out.print_note(format!(
        "note: {tag} is still in its bake time, so this job waits for the verdict"
    ))?;
    session.out.flush()?;

    let mut readings = Readings::new(cluster, first, args.wait.unwrap_or(DEFAULT_WAIT));
    while let Some(snapshot) = readings.next().await
        && find(&snapshot, is_baking).is_some()
        && find(&snapshot, history::has_failed).is_none()
    {}
    let mut readings = Readings::new(cluster, first, WAIT_FOR_UNDO);
    while let Some(snapshot) = readings.next().await
        && find(&snapshot, history::has_failed).is_some()
    {}
    Ok(true)
}

/// Returns a remark if not everything could be checked.
fn check_target(
    target: &Target,
    args: &DeployArgs,
    session: &Session<'_>,
) -> Result<Option<String>, Error> {
    target.snapshot.require_members()?;
    let members = members_of(&target.snapshot, target, session.out.now());
    check_reach(members, args)?;
    if !args.force {
        check_holds(target, members, args)?;
    }

    let remark = match members.foresight().preview_for_helm(&target.snapshot, &args.tag) {
        HelmForecast::Clear => None,
        HelmForecast::Blocked(_) if args.force => None,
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
            "to deploy without the operator, run `helm upgrade` yourself, with --atomic, \
             --post-renderer belay and --post-renderer-args=--accept-image",
        ));
    }
    Ok(remark)
}

/// The job judges a commit by the whole group. A member that Helm does not change would fail it.
fn check_reach(members: Members<'_>, args: &DeployArgs) -> Result<(), Error> {
    let workloads: Vec<_> = members.all.iter().filter_map(|member| members.live(member)).collect();
    let Some((own, others)) = workloads.split_first() else { return Ok(()) };
    let Some(outsider) = others.iter().find(|other| other.helm_release() != own.helm_release())
    else {
        return Ok(());
    };

    let why = format!("{} is in its group, but not in its Helm release", outsider.resource);
    Err(stop(args, &why).with_hint(format!(
        "give each Helm release a group of its own: remove {} from the chart, and run `helm \
         upgrade` once for each, with --post-renderer belay and the tag that runs",
        members.prefix.key(AnnotationKey::Group)
    )))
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
        Some(steps) => Err(stop(args, &causes.join("; "))
            .with_hint(WITH_FORCE)
            .with_hint(format!("to let every commit pass, run this job again after: {steps}"))),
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
