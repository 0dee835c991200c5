//! The last lines of a job whose commit has failed. The pods may be gone by now, so the cause comes
//! from what the operator has stored.

use std::time::Duration;

use belay_api::{AnnotationPrefix, NextStep};
use belay_engine::{history, plan::HelmForecast};
use jiff::Timestamp;

use super::check::steps_to_allow;
use crate::{
    Cluster, Error, Exit, Session,
    facts::{
        last_lines::LastLines,
        plan::{Awaited, Members, followed_containers},
        snapshot::Snapshot,
        undone::find_cause,
    },
    read::SnapshotParts,
    verbs::{
        deploy::{args::DeployArgs, readings::Readings},
        display::format_last_lines,
    },
};

/// How long the operator may take to notice Helm's undo.
const WAIT_FOR_OPERATOR: Duration = Duration::from_secs(15);

pub(super) async fn run(args: &DeployArgs, session: &mut Session<'_>) -> Result<Exit, Error> {
    let cluster = session.cluster()?;
    let snapshot = read_after_undo(&cluster, args, session).await?;
    let prefix = snapshot.prefix(session.global.annotation_prefix.as_ref());
    let now = session.out.now();
    let members = Members::of(&snapshot, &prefix, now);
    let DeployArgs { name, tag, .. } = args;

    let since = now.checked_sub(args.since).unwrap_or(Timestamp::MIN);
    let failure =
        members.all.iter().find_map(|member| Some((member, find_cause(member, tag, since)?)));
    if let Some((member, _)) = failure
        && args.logs
        && let Some(last_lines) = LastLines::find_for_image(member, tag, &prefix, now)
    {
        session.out.print_lines(format_last_lines(&last_lines))?;
    }
    session.out.print_line(describe_workload(&snapshot, &prefix))?;

    let Some((member, cause)) = failure else {
        session.out.print_lines([
            format!("{tag} has failed, but Belay has seen no trouble in the pods of {name}"),
            "hint: the lines before these name what has failed, such as a hook".to_owned(),
        ])?;
        return Ok(Exit::Done);
    };

    let retry = match members.preview_for_helm(&snapshot, tag) {
        HelmForecast::Blocked(names) => format!(" after: {}", steps_to_allow(&names, members, tag)),
        _ => String::new(),
    };
    session.out.print_lines([
        format!("{tag} has failed on {}: {cause}", member.name),
        format!(
            "hint: if the commit is at fault, push a fix; for more: {}",
            member.command(NextStep::Why)
        ),
        format!(
            "hint: if the cause is outside the commit, correct it, and run this job again{retry}"
        ),
    ])?;
    Ok(Exit::Done)
}

/// Reads the target, once the operator has recorded that the commit is gone.
async fn read_after_undo(
    cluster: &Cluster,
    args: &DeployArgs,
    session: &Session<'_>,
) -> Result<Snapshot, Error> {
    let first =
        cluster.read_snapshot(&cluster.namespace, &args.name, SnapshotParts::for_plan()).await;
    // Helm uninstalls a first install that fails, and the target may be gone with it.
    if first.is_absent() {
        return Ok(first);
    }
    first.required_target()?;
    first.require_members()?;

    let prefix = first.prefix(session.global.annotation_prefix.as_ref());
    let now = session.out.now();
    let mut newest = first.clone();
    let mut readings = Readings::new(cluster, &first, WAIT_FOR_OPERATOR);
    loop {
        if !is_operator_behind(Members::of(&newest, &prefix, now), &args.tag) {
            return Ok(newest);
        }
        match readings.next().await {
            Some(snapshot) => newest = snapshot,
            None => return Ok(newest),
        }
    }
}

/// Whether the commit is still the active Release of a workload that has another image.
fn is_operator_behind(members: Members<'_>, tag: &str) -> bool {
    let awaited = Awaited { version: tag, image_tag: tag, request: None };
    members.all.iter().any(|member| {
        let is_active = member.active_release().is_some_and(|active| history::tag(active) == tag);
        is_active && !members.has_tag(member, awaited)
    })
}

fn describe_workload(snapshot: &Snapshot, prefix: &AnnotationPrefix) -> String {
    let name = &snapshot.name;
    if let Some(why) = snapshot.workload.unknown_reason() {
        return format!("the workload of {name} cannot be read: {}", why.describe());
    }
    let Some(live) = snapshot.live(prefix) else {
        return format!("{name} does not exist now");
    };

    match followed_containers(snapshot, &live, prefix).first() {
        Some(container) => format!("{name} is now set to {}", container.image),
        None => format!("Belay follows no container of {name} now"),
    }
}
