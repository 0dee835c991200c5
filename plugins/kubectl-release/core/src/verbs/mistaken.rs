//! Notices a version or a duration in the place of a target's name, before anything is written.
//!
//! Most verbs take one name, and fail if no target has it. But `rollback web --wait 5m` would roll
//! `web` back before it fails on `5m`, and `record 1.1.0 web` would create the target `1.1.0`.

use belay_api::shell::quote;
use belay_connect::duration;
use belay_engine::version::{Version, suffix::is_commit};

use crate::{
    Error, Session,
    facts::{
        plan::names_release,
        snapshot::{Fact, Snapshot},
    },
    read::SnapshotParts,
};

/// Fails if one of several names belongs to no target, and is a version or a duration.
pub(super) async fn check_rollback(
    names: &[String],
    session: &mut Session<'_>,
) -> Result<(), Error> {
    let [first, second, ..] = names else { return Ok(()) };
    let name = if is_version(first) || has_time_unit(first) { second } else { first };
    let snapshot = read(name, session).await?;

    for text in names {
        let (what, purpose, option) = if has_time_unit(text) {
            ("a duration".to_owned(), "to wait that long", format!("--wait={text}"))
        } else if is_version(text) || names_release(&snapshot, text) {
            let option = format!("--to {}", quote(text));
            (format!("a version of {name}"), "to roll back to that version", option)
        } else {
            continue;
        };

        if !is_target(&read(text, session).await?, session) {
            let command = format!("release rollback {} {option}", quote(name));
            let hint = format!("{purpose}: {}", session.cluster()?.kubectl(command));
            return Err(refusal(text, &what).with_hint(hint));
        }
    }
    Ok(())
}

/// Fails if a new target would get a version or a duration as its name. Names such as `v2` and
/// `2048` may well be meant, so a version needs a dot.
pub(super) async fn check_record(name: &str, session: &mut Session<'_>) -> Result<(), Error> {
    let what = if has_time_unit(name) {
        "a duration"
    } else if is_version(name) && name.contains('.') {
        "a version"
    } else {
        return Ok(());
    };

    // A pipeline's account may not be allowed to list Releases.
    let snapshot = read(name, session).await?;
    if is_target(&snapshot, session) || matches!(snapshot.releases, Fact::Unknown(_)) {
        return Ok(());
    }
    Err(refusal(name, what).with_hint("give the target's name first, and then what was deployed"))
}

async fn read(name: &str, session: &mut Session<'_>) -> Result<Snapshot, Error> {
    let cluster = session.cluster()?;
    let parts = SnapshotParts { releases: true, ..SnapshotParts::default() };
    Ok(Box::pin(cluster.read_snapshot(&cluster.namespace, name, parts)).await)
}

fn is_target(snapshot: &Snapshot, session: &Session<'_>) -> bool {
    let prefix = session.global.annotation_prefix.as_ref();
    snapshot.required_target().is_ok() || snapshot.is_from_pipeline(prefix)
}

/// The form is enough, because a mistyped version must not start a rollback either.
fn is_version(text: &str) -> bool {
    Version::parse(text).is_some() || is_commit(text) || text.parse::<u64>().is_ok()
}

fn has_time_unit(text: &str) -> bool {
    text.ends_with(char::is_alphabetic) && duration::parse(text).is_ok()
}

fn refusal(text: &str, what: &str) -> Error {
    Error::usage(format!("{text} names no target, but looks like {what}, so nothing was changed"))
}
