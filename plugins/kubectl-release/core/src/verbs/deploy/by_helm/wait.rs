//! The wait after Helm has succeeded. It exits with 3 only if the job should undo its upgrade.

use std::time::Duration;

use belay_api::NextStep;
use belay_engine::plan::HelmForecast;
use tokio::time::Instant;

use crate::{
    Error, Exit, Session,
    facts::plan::Awaited,
    read::SnapshotParts,
    verbs::{
        deploy::{
            args::DeployArgs,
            follow::{WAIT_FOR_ANSWER, until_healthy},
            readings::{Readings, members_of},
        },
        target::Target,
    },
};

pub(super) async fn run(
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
