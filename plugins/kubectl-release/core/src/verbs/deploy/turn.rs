//! Waits until a command may make its request: for a new target, and for other commands.

use belay_api::{NextStep, annotations::AnnotationKey};
use kube::ResourceExt as _;
use tokio::time::Instant;

use super::{
    args::DeployArgs,
    follow::WAIT_FOR_ANSWER,
    readings::{Readings, members_of},
};
use crate::{
    Error, Session,
    error::ErrorClass,
    facts::plan::{Turn, Wish},
    read::SnapshotParts,
    verbs::target::Target,
};

/// Reads the target. With `--wait`, it gives the operator time to find a Deployment that the same
/// job has just installed.
pub(super) async fn read_target(
    args: &DeployArgs,
    session: &mut Session<'_>,
) -> Result<Target, Error> {
    let parts =
        SnapshotParts { helm_records: true, surroundings: true, ..SnapshotParts::for_plan() };
    let cluster = session.cluster()?;
    let snapshot = cluster.read_snapshot(&cluster.namespace, &args.name, parts).await;

    let repo = snapshot.prefix(session.global.annotation_prefix.as_ref()).key(AnnotationKey::Repo);
    let is_new = snapshot.status().is_none()
        && snapshot.workload().is_some_and(|workload| workload.annotations().contains_key(&repo));
    if is_new && let Some(wait) = args.wait {
        Readings::new(&cluster, &snapshot, wait.min(WAIT_FOR_ANSWER)).next().await;
        return Target::read(&args.name, parts, session).await;
    }

    Target::from_snapshot(cluster, snapshot, session).await
}

/// Waits until another command has got its answer. Returns `false` if that command seems to have
/// been stopped.
pub(super) async fn await_answer(target: &Target, wish: Wish<'_>, session: &Session<'_>) -> bool {
    let mut readings = Readings::new(&target.cluster, &target.snapshot, WAIT_FOR_ANSWER);
    while let Some(snapshot) = readings.next().await {
        if members_of(&snapshot, target, session.out.now()).turn(wish) != Turn::AwaitAnswer {
            return true;
        }
    }
    false
}

/// Waits until the update to `version` has reached every member that has pods.
pub(super) async fn await_update(
    target: &Target,
    wish: Wish<'_>,
    version: &str,
    deadline: Instant,
    session: &mut Session<'_>,
) -> Result<(), Error> {
    session.out.print_note(format!("note: the update to {version} has begun, and goes first"))?;
    session.out.flush()?;

    let timeout = deadline.saturating_duration_since(Instant::now());
    let mut readings = Readings::new(&target.cluster, &target.snapshot, timeout);
    while let Some(snapshot) = readings.next().await {
        let members = members_of(&snapshot, target, session.out.now());
        if !matches!(members.turn(wish), Turn::AwaitUpdate(_)) {
            return Ok(());
        }
    }

    let message = format!(
        "deploy {} to {}: the update to {version} is still under way, so nothing was requested",
        wish.choice.candidate.tag, target.snapshot.name
    );
    Err(Error::new(ErrorClass::Timeout, message).with_hint(target.command(NextStep::Watch)))
}
