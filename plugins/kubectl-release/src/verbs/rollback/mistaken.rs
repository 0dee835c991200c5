//! Notices `rollback web 1.1.0`, which is meant as `rollback web --to 1.1.0`.
//!
//! Other verbs take a tag after the name, but this one takes further targets. Without the check,
//! `web` would go back to another version before the command fails on the target `1.1.0`.

use belay_api::shell::quote;
use belay_engine::version::{Version, suffix::is_commit};

use crate::{
    Error, Session,
    facts::plan::names_release,
    read::{Snapshot, SnapshotParts},
};

/// Fails if one of the `further` arguments names no target, but a version of the `first` one.
pub(super) async fn refuse_versions(
    first: &str,
    further: &[String],
    session: &mut Session<'_>,
) -> Result<(), Error> {
    if further.is_empty() {
        return Ok(());
    }

    let cluster = session.cluster()?;
    let prefix = session.global.annotation_prefix.as_ref();
    let parts = || SnapshotParts { releases: true, ..SnapshotParts::default() };
    let snapshot = cluster.read_snapshot(&cluster.namespace, first, parts()).await;

    for text in further.iter().filter(|text| may_be_version(text, &snapshot)) {
        let named = cluster.read_snapshot(&cluster.namespace, text, parts()).await;
        if named.required_target().is_ok() || named.is_from_pipeline(prefix) {
            continue;
        }

        let command =
            cluster.kubectl(format!("release rollback {} --to {}", quote(first), quote(text)));
        return Err(Error::usage(format!(
            "{text} names no target, but looks like a version of {first}, so nothing was changed"
        ))
        .with_hint(format!("to roll back to that version: {command}")));
    }
    Ok(())
}

/// Whether `--to` would accept the text, or it has the form of a version. A mistyped version must
/// not start a rollback either.
fn may_be_version(text: &str, snapshot: &Snapshot) -> bool {
    Version::parse(text).is_some() || is_commit(text) || names_release(snapshot, text)
}
