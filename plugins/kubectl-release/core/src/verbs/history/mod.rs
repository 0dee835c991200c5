//! `history`: the Releases of a target, newest first, or the timeline of several.

pub mod args;
mod diff;
mod holds;
mod timeline;

use belay_api::Release;
use kube::ResourceExt as _;

use self::args::HistoryArgs;
pub use self::holds::timeline_of;
use super::display::{DisplayOptions, format_rfc3339, note_unparsed};
use crate::{
    Error, Exit, Session,
    facts::{
        age,
        history::{HistoryEntry, add_approvals, add_migrations, entries, is_pruned, newer_schema},
        snapshot::Snapshot,
        timeline::TimelineRow,
    },
    print::{Line, Table, object, table::Shrink},
    read::SnapshotParts,
};

const COLUMNS: &[&str] = &["RELEASE", "IMAGE", "STATUS", "WHEN", "TOOK", "BY", "NOTE"];
const WIDE_COLUMNS: &[&str] = &["DIGEST"];

pub(crate) async fn run(args: &HistoryArgs, session: &mut Session<'_>) -> Result<Exit, Error> {
    let name = match &args.name {
        Some(name) if !args.all_namespaces => name,
        _ => return timeline::run(args, session).await,
    };

    let cluster = session.cluster()?;
    let namespace = cluster.namespace.clone();
    let parts = SnapshotParts {
        replica_sets: args.diff.is_some(),
        releases: true,
        rollbacks: true,
        ..SnapshotParts::default()
    };
    let snapshot = cluster.read_snapshot(&namespace, name, parts).await;

    let releases = match snapshot.releases.as_result() {
        Ok(releases) => releases,
        Err(why) => {
            // If the ReleaseTarget is unreadable too, its error explains more.
            snapshot.required_target()?;
            return Err(Error::other(why.describe()));
        }
    };
    if releases.is_empty() {
        // A name without Releases may be a typo, which is an error.
        snapshot.required_target()?;
        session.out.print_note(format!("No Releases of {name} found in {namespace} namespace."))?;
        return Ok(Exit::Done);
    }

    let parsed: Vec<_> = snapshot.releases.values().collect();
    let mut rows = build_entries(&snapshot, &parsed, session);

    if let Some(pair) = &args.diff {
        return diff::run(pair, args, &snapshot, &rows, session);
    }
    if let Some(message) = snapshot.status().and_then(newer_schema) {
        note_newer_schema(&mut rows, message);
    }

    rows.truncate(args.limit.unwrap_or(usize::MAX));
    if let Some(format) = args.output.machine_format() {
        let mut items = Vec::new();
        for entry in &rows {
            let release = releases.iter().find(|release| release.value.name_any() == entry.name);
            items.extend(release.map(|release| &release.raw));
        }
        object::print_list(&items, format, session.out)?;
    } else {
        print_table(args, &rows, session)?;
        note_holds(&snapshot, session)?;
    }

    if let Some(why) = snapshot.rollbacks.unknown_reason().filter(|why| why.should_report()) {
        session.out.print_note(format!("note: Rollbacks are unknown: {}", why.describe()))?;
    }
    note_unparsed(&snapshot.parse_errors, session)?;
    let shown = rows.len();
    let count = releases.len();
    if shown < count {
        session.out.print_note(format!("note: {shown} of {count} Releases (--limit)"))?;
    } else if is_pruned(&parsed) {
        session.out.print_note("note: the Releases of older versions have been deleted")?;
    }
    Ok(Exit::Done)
}

/// The table has a row for each Release, so the holds follow it as notes.
fn note_holds(snapshot: &Snapshot, session: &mut Session<'_>) -> Result<(), Error> {
    let prefix = snapshot.prefix(session.global.annotation_prefix.as_ref());
    for row in timeline_of(snapshot, &prefix).into_iter().filter(TimelineRow::is_hold) {
        let by = row.by.map(|by| format!(" by {by}")).unwrap_or_default();
        let reason = row.note.map(|reason| format!(": {reason}")).unwrap_or_default();
        let start = format_rfc3339(row.time);
        let period = match row.until {
            Some(end) => format!("from {start} to {}", format_rfc3339(end)),
            None => format!("since {start}"),
        };
        session.out.print_note(format!("note: {} {period}{by}{reason}", row.event))?;
    }
    Ok(())
}

fn build_entries(
    snapshot: &Snapshot,
    releases: &[&Release],
    session: &Session<'_>,
) -> Vec<HistoryEntry> {
    // Reverse to oldest first, because an entry's note uses the last Rollback that matches.
    let rollbacks: Vec<_> = snapshot.rollbacks.values().rev().collect();
    let mut rows = entries(releases, &rollbacks);

    if let Some(status) = snapshot.status() {
        add_migrations(&mut rows, releases, status);
        let prefix = snapshot.prefix(session.global.annotation_prefix.as_ref());
        add_approvals(&mut rows, releases, status, &prefix);
    }
    rows
}

/// Appends the operator's note about a newer schema to the note of the active Release.
fn note_newer_schema(rows: &mut [HistoryEntry], message: &str) {
    for active in rows.iter_mut().filter(|entry| entry.is_active) {
        active.note = Some(match &active.note {
            Some(note) => format!("{note}; {message}"),
            None => message.to_owned(),
        });
    }
}

fn print_table(
    args: &HistoryArgs,
    rows: &[HistoryEntry],
    session: &mut Session<'_>,
) -> Result<(), Error> {
    let options = DisplayOptions::new(&session.global, session.out.now());
    let wide_columns = if args.output.is_wide() { WIDE_COLUMNS } else { &[] };
    let mut table = Table::new(&[COLUMNS, wide_columns].concat())
        .with_headers(!args.no_headers)
        .with_whole_commits(args.output.is_wide());
    if let Some(columns) = session.out.columns() {
        table.fit(columns, &[Shrink::MoveBelow("NOTE")]);
    }

    for entry in rows {
        // The table drops the last cell unless it has the wide column.
        table.push_row([
            entry.name.clone().into(),
            entry.with_label(&entry.image).into(),
            Line::styled(entry.paint(), entry.status.clone()),
            entry.time.map(|time| options.format_age(time)).unwrap_or_default().into(),
            entry.rollout_duration.map(age::format_duration).unwrap_or_default().into(),
            entry.activated_by.clone().unwrap_or_default().into(),
            entry.note.clone().unwrap_or_default().into(),
            entry.digest.clone().unwrap_or_default().into(),
        ]);
    }
    Ok(table.print(session.out)?)
}
