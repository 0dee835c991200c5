//! `history`: the Releases of a target, newest first, or the timeline of several.

pub mod args;
mod diff;
mod timeline;

use kube::ResourceExt as _;

use self::args::HistoryArgs;
use crate::{
    Error, Exit, Session,
    facts::{
        age,
        history::{Entry, add_migrations, add_reviews, entries, newer_schema, removed},
    },
    print::{Line, Table, object},
    read::Parts,
    verbs::status::seconds,
};

const COLUMNS: &[&str] = &["RELEASE", "IMAGE", "STATUS", "WHEN", "TOOK", "BY", "NOTE"];
const WIDE_COLUMNS: &[&str] = &["DIGEST"];

pub async fn run(args: &HistoryArgs, session: &mut Session<'_>) -> Result<Exit, Error> {
    let name = match &args.name {
        Some(name) if !args.all_namespaces => name,
        _ => return timeline::run(args, session).await,
    };

    let cluster = session.cluster()?;
    let namespace = cluster.namespace.clone();
    let parts = Parts {
        replica_sets: args.diff.is_some(),
        releases: true,
        rollbacks: true,
        ..Parts::default()
    };
    let snapshot = cluster.snapshot(&namespace, name, parts).await;

    let releases = match snapshot.releases.get() {
        Ok(releases) => releases,
        Err(why) => {
            // If the ReleaseTarget is unreadable too, its error explains more.
            snapshot.required_target()?;
            return Err(Error::other(why.describe()));
        }
    };
    if releases.is_empty() {
        snapshot.required_target()?;
        session.out.note(format!("No Releases of {name} found in {namespace} namespace."))?;
        return Ok(Exit::Done);
    }

    let parsed: Vec<_> = snapshot.releases.values().collect();
    // Reverse to oldest first, because an entry's note uses the last Rollback that matches.
    let rollbacks: Vec<_> = snapshot.rollbacks.values().rev().collect();
    let mut rows = entries(&parsed, &rollbacks);
    if let Some(status) = snapshot.status() {
        add_migrations(&mut rows, &parsed, status);
        let prefix = snapshot.prefix(session.global.annotation_prefix.as_ref());
        add_reviews(&mut rows, &parsed, status, &prefix);
    }

    if let Some(pair) = &args.diff {
        return diff::run(pair, args, &snapshot, &rows, session);
    }
    if let Some(schema) = snapshot.status().and_then(newer_schema) {
        for active in rows.iter_mut().filter(|entry| entry.is_active) {
            let before = active.note.as_ref().map(|note| format!("{note}; ")).unwrap_or_default();
            active.note = Some(before + schema);
        }
    }

    let shown = rows.len().min(args.limit.unwrap_or(usize::MAX));
    let rows = rows.get(..shown).unwrap_or_default();
    if let Some(format) = args.output.machine_format() {
        let find =
            |entry: &Entry| releases.iter().find(|release| release.value.name_any() == entry.name);
        let items: Vec<_> = rows.iter().filter_map(find).map(|release| &release.raw).collect();
        object::print_list(&items, format, session.out)?;
    } else {
        print_table(args, rows, session)?;
    }

    if let Some(why) = snapshot.rollbacks.why().filter(|why| why.should_report()) {
        session.out.note(format!("note: Rollbacks are unknown: {}", why.describe()))?;
    }
    for why in &snapshot.unread {
        session.out.note(format!("note: skipped an object that cannot be parsed: {why}"))?;
    }
    let count = releases.len();
    if shown < count {
        session.out.note(format!("note: {shown} of {count} Releases (--limit)"))?;
    } else if let Some(name) = removed(&parsed) {
        session.out.note(format!("note: older releases were removed: {name} is gone"))?;
    }
    Ok(Exit::Done)
}

fn print_table(args: &HistoryArgs, rows: &[Entry], session: &mut Session<'_>) -> Result<(), Error> {
    let now = session.out.now();
    let is_absolute = session.global.style.absolute_time;
    let when = |time| if is_absolute { seconds(time) } else { age::between(time, now) };
    let wide = if args.output.is_wide() { WIDE_COLUMNS } else { &[] };
    let mut table = Table::of(&[COLUMNS, wide].concat());

    for entry in rows {
        table.row([
            entry.name.clone().into(),
            entry.labelled(&entry.image).into(),
            Line::new().with(entry.paint(), entry.word.clone()),
            entry.when.map(when).unwrap_or_default().into(),
            entry.took.map(age::human).unwrap_or_default().into(),
            entry.by.clone().unwrap_or_default().into(),
            entry.note.clone().unwrap_or_default().into(),
            entry.digest.clone().unwrap_or_default().into(),
        ]);
    }
    Ok(table.print(session.out, !args.no_headers)?)
}
