//! Waits for the operator's answer to a request, and for the rollout.

use std::time::Duration;

use belay_api::NextStep;
use belay_engine::deploy::{Acceptance, DeployRequest, TIME_TO_ANSWER};
use tokio::time::Instant;

use super::{args::DeployArgs, refusal};
use crate::{
    Error, Exit, Session,
    error::ErrorClass,
    facts::{
        plan::{DeployProgress, Members},
        summary::TargetSummary,
    },
    read::{Snapshot, SnapshotParts},
    verbs::{
        display::format_rfc3339,
        status::refresh::{Rate, Refresh, Tick, watch_target},
        target::Target,
    },
};

/// The wait for an answer outlasts the request by this much, so that none can come afterwards.
const CLOCK_MARGIN: Duration = Duration::from_secs(2);
const RATE: Rate = Rate { min_interval: Duration::from_millis(200), poll_seconds: 2 };

pub(super) fn snapshot_parts() -> SnapshotParts {
    SnapshotParts {
        releases: true,
        rollbacks: true,
        member_snapshots: true,
        lease: true,
        ..SnapshotParts::default()
    }
}

/// Reads a target and its group whenever they may have changed.
struct Readings<'t> {
    target: &'t Target,
    refresh: Refresh,
    last_read: Option<Instant>,
}

impl<'t> Readings<'t> {
    fn new(target: &'t Target, timeout: Duration) -> Self {
        let snapshot = &target.snapshot;
        let changes = watch_target(&target.cluster, &snapshot.namespace, &snapshot.name, snapshot);
        let mut refresh = Refresh::new(changes, RATE).with_timeout(Some(timeout));
        // The watch covers neither the Releases nor the other members.
        refresh.start_polling();
        Self { target, refresh, last_read: None }
    }

    /// Returns `None` at the timeout. It skips a reading in which a member is unknown.
    async fn next(&mut self) -> Option<Snapshot> {
        loop {
            if let Some(last_read) = self.last_read {
                match self.refresh.next().await {
                    Tick::Timeout => return None,
                    Tick::Read => self.refresh.throttle(last_read).await,
                    Tick::ReadLease | Tick::UpdateAges => continue,
                }
            }

            self.last_read = Some(Instant::now());
            let Snapshot { namespace, name, .. } = &self.target.snapshot;
            let snapshot =
                self.target.cluster.read_snapshot(namespace, name, snapshot_parts()).await;
            if snapshot
                .require_members()
                .is_ok_and(|all| all.iter().all(|member| member.workload().is_some()))
            {
                return Some(snapshot);
            }
        }
    }
}

fn members_of<'s>(
    snapshot: &'s Snapshot,
    target: &'s Target,
    session: &Session<'_>,
) -> Members<'s> {
    Members {
        all: &snapshot.members,
        is_frozen: target.snapshot.is_frozen,
        prefix: &target.prefix,
        now: session.out.now(),
    }
}

pub(super) async fn until_answered(
    target: &Target,
    request: &DeployRequest,
    args: &DeployArgs,
    session: &Session<'_>,
) -> Result<Acceptance, Error> {
    let attempt = format!("deploy {} to {}", args.tag, args.name);
    let mut readings = Readings::new(target, TIME_TO_ANSWER.unsigned_abs() + CLOCK_MARGIN);

    while let Some(snapshot) = readings.next().await {
        let members = members_of(&snapshot, target, session);
        let copies = members
            .all
            .iter()
            .map(|member| members.request_on(member).filter(|copy| copy.id == request.id));
        let Some(copies) = copies.collect::<Option<Vec<_>>>() else {
            let message = format!("{attempt}: somebody else has replaced the request");
            return Err(Error::new(ErrorClass::Conflict, message)
                .with_hint(target.command(NextStep::Status)));
        };

        if let Some(refusal) = copies.iter().find_map(DeployRequest::refusal) {
            return Err(refusal::to_error(refusal, target, args, members.now));
        }
        if copies.iter().all(|copy| copy.answer.is_some())
            && let Some(acceptance) = copies.iter().find_map(DeployRequest::acceptance)
        {
            return Ok(acceptance.clone());
        }
    }

    let message = format!(
        "{attempt}: the operator has not answered within {TIME_TO_ANSWER:#}, so nothing will be deployed"
    );
    Err(Error::other(message)
        .with_cause(
            "it does not run, cannot read the target's source, or is too old to know `deploy`",
        )
        .with_hint(target.command(NextStep::Doctor)))
}

/// Prints a line for each change, until `version` is healthy on all members or has failed on one.
pub(super) async fn until_healthy(
    target: &Target,
    version: &str,
    request_id: &str,
    timeout: Duration,
    args: &DeployArgs,
    session: &mut Session<'_>,
) -> Result<Exit, Error> {
    let mut readings = Readings::new(target, timeout);
    let mut last_state = String::new();

    while let Some(snapshot) = readings.next().await {
        let members = members_of(&snapshot, target, session);
        let mut unfinished = None;
        for member in members.all {
            match members.progress(member, version, request_id) {
                DeployProgress::Healthy => {}
                DeployProgress::UnderWay => unfinished = unfinished.or(Some(member)),
                DeployProgress::Failed(why) => {
                    print_state(member, &format!("{version} has failed: {why}"), args, session)?;
                    session
                        .out
                        .print_note(format!("hint: {}", member.command(NextStep::Status)))?;
                    return Ok(Exit::Bad);
                }
            }
        }

        let Some(member) = unfinished else {
            print_state(&snapshot, &format!("{version} is healthy"), args, session)?;
            return Ok(Exit::Done);
        };
        if let Some(progress) = TargetSummary::from_status(member.status()).progressing
            && progress.sentence() != last_state
        {
            last_state = progress.sentence();
            print_state(member, &last_state, args, session)?;
        }
    }

    let message = format!("{version} has not become healthy within {}s", timeout.as_secs());
    Err(Error::new(ErrorClass::Timeout, message)
        .with_hint(format!("it goes on: {}", target.command(NextStep::Watch))))
}

fn print_state(
    member: &Snapshot,
    state: &str,
    args: &DeployArgs,
    session: &mut Session<'_>,
) -> Result<(), Error> {
    let line = format!(
        "{} {}/{} {state}",
        format_rfc3339(session.out.now()),
        member.namespace,
        member.name
    );
    match args.change.output.machine_format() {
        None => session.out.print_line(line)?,
        Some(_) => session.out.print_note(line)?,
    }
    Ok(session.out.flush()?)
}
