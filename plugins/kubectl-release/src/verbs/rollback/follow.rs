//! Watches a Rollback until it finishes, and prints one line per change.

use std::{pin::pin, time::Duration};

use belay_api::{
    Rollback,
    conditions::{RollbackCondition, find},
    reasons::SucceededReason,
    rollback::RollbackStatus,
    values::NamedValue as _,
};
use futures::TryStreamExt as _;
use kube::runtime::{WatchStreamExt as _, watcher};

use super::super::change::Subject;
use crate::{
    Error, Exit, Session,
    error::Class,
    facts::explanation::explain,
    read::{Object, api::kind_of},
};

/// Watches the Rollback until it finishes or the timeout expires.
pub(super) async fn follow(
    target: Subject<'_>,
    name: &str,
    within: Duration,
    session: &mut Session<'_>,
) -> Result<Exit, Error> {
    match tokio::time::timeout(within, watch(target, name, session)).await {
        Ok(end) => end,
        Err(_) => Err(Error::new(
            Class::Timeout,
            format!("rollback.belay.dev/{name} has not ended within {}s", within.as_secs()),
        )
        .hint(format!("it goes on: kubectl release status {} -w", target.command_args()))),
    }
}

async fn watch(target: Subject<'_>, name: &str, session: &mut Session<'_>) -> Result<Exit, Error> {
    let api = target.cluster.api(&kind_of::<Rollback>(), Some(&target.snapshot.namespace));
    let mut changes = pin!(watcher::watch_object(api, name).default_backoff());
    let mut last = String::new();
    let mut was_there = false;
    loop {
        let found = match changes.try_next().await {
            Ok(Some(found)) => found,
            Ok(None) => return Err(Error::other(format!("the watch of {name} ended"))),
            Err(
                watcher::Error::InitialListFailed(error) | watcher::Error::WatchStartFailed(error),
            ) => {
                return Err(Error::of_kube("watch rollbacks.belay.dev", &error));
            }
            // The watcher reopens an interrupted watch.
            Err(_) => continue,
        };
        let Some(rollback) = found else {
            if was_there {
                return Err(Error::new(
                    Class::NotFound,
                    format!("the Rollback {name} was deleted"),
                ));
            }
            continue;
        };
        was_there = true;
        let status = Object::<Rollback>::read(rollback)?.value.status.unwrap_or_default();
        let line = line(&status);
        if line != last {
            let time = session.out.now();
            let (space, target) = (&target.snapshot.namespace, &target.snapshot.name);
            session.out.line(format!("{time:.0} {space}/{target} {line}"))?;
            session.out.flush()?;
            last = line;
        }
        if status.is_terminal() {
            return end(target, &status, session);
        }
    }
}

/// Formats a status as one line.
fn line(status: &RollbackStatus) -> String {
    let reason = |kind: RollbackCondition| {
        find(&status.conditions, kind.as_str()).map(|one| one.reason.clone())
    };
    let word = if status.is_terminal() {
        reason(RollbackCondition::Succeeded)
    } else {
        reason(RollbackCondition::InProgress)
    };
    let word = word.unwrap_or_else(|| "Pending".to_owned());
    match status.message.as_deref().filter(|message| !message.is_empty()) {
        Some(message) => format!("{word} {message}"),
        None => word,
    }
}

fn end(
    target: Subject<'_>,
    status: &RollbackStatus,
    session: &mut Session<'_>,
) -> Result<Exit, Error> {
    let succeeded = find(&status.conditions, RollbackCondition::Succeeded.as_str());
    if succeeded.is_some_and(|one| one.status == "True") {
        return Ok(Exit::Done);
    }
    let explanation = succeeded.and_then(|one| explain::<SucceededReason>(&one.reason));
    for command in explanation.iter().flat_map(|one| one.commands(&target.command_args(), None)) {
        session.out.note(format!("hint: {command}"))?;
    }
    Ok(Exit::Bad)
}
