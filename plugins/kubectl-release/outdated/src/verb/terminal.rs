//! The table for a terminal. Each row takes one line, so the causes stand below it.

use std::{cmp::Reverse, collections::BTreeMap};

use belay_engine::workload::WorkloadKind;
use belay_plugin_core::{
    Console, Error,
    print::{Line, Paint, table::Shrink},
    verbs::display::pluralize,
};

use super::{
    OutdatedArgs,
    notes::name_some,
    report::{Cells, Row, table_of},
};
use crate::facts::{Finding, Hindrance, Status, Support};

/// The few very long cells are cut first. Those that are left then get narrower together. `SAME
/// MAJOR` stays to the end, because it is what Belay would deploy.
const SHRINK_STEPS: &[Shrink] = &[
    Shrink::Cut("SAME MAJOR", 20),
    Shrink::Cut("RUNNING", 20),
    Shrink::Cut("NEWEST", 20),
    Shrink::Cut("BELAY", 17),
    Shrink::Cut("IMAGE", 18),
    Shrink::Cut("WORKLOAD", 28),
    Shrink::Cut("NAMESPACE", 14),
    Shrink::Remove("IMAGE"),
    Shrink::Cut("NEWEST", 14),
    Shrink::Cut("RUNNING", 14),
    Shrink::Cut("SAME MAJOR", 14),
    Shrink::Cut("WORKLOAD", 22),
    Shrink::Remove("BELAY"),
    Shrink::Remove("NEWEST"),
    Shrink::Cut("NAMESPACE", 11),
    Shrink::Cut("WORKLOAD", 16),
];

pub(super) fn print(
    rows: &[Row<'_>],
    args: &OutdatedArgs,
    columns: usize,
    out: &mut Console,
) -> Result<(), Error> {
    let mut rows: Vec<_> = rows.iter().collect();
    rows.sort_by_key(|row| Reverse(row.finding.status));

    let has_whole_commits = false;
    let mut table = table_of(rows.iter().map(|row| cells(row)), args, has_whole_commits);
    let is_shortened = table.width(out.style) > columns;
    if is_shortened {
        table = table_of(rows.iter().map(|row| short_cells(row)), args, has_whole_commits);
        table.fit(columns, SHRINK_STEPS);
    }
    table.print(out)?;

    let mut lines = Vec::new();
    if rows.iter().any(|row| row.finding.newer_in_other_form.is_some()) {
        lines.push("* Belay would not deploy this tag, because it has another form.".to_owned());
    }
    lines.extend(causes(&rows));
    if is_shortened {
        lines.push("The table is shortened to fit. -o wide shows everything.".to_owned());
    }
    if !lines.is_empty() {
        out.print_line("")?;
    }
    Ok(out.print_lines(lines.into_iter().map(|line| Line::from(line).with_hanging_indent(2)))?)
}

fn cells(row: &Row<'_>) -> Cells {
    let is_wide = false;
    let mut cells = Cells { status: row.status_word(), ..row.cells(is_wide) };
    if let Some(tag) = &row.finding.newer_in_other_form {
        cells.newest = format!("{tag}*");
    } else if row.finding.has_moved
        && (cells.newest == cells.running || row.finding.newest.is_none())
    {
        "(new image)".clone_into(&mut cells.newest);
    }
    cells
}

fn short_cells(row: &Row<'_>) -> Cells {
    // kubectl's short names, which this command takes too.
    let kind = match row.used.kind {
        WorkloadKind::Deployment => "deploy",
        WorkloadKind::StatefulSet => "sts",
        WorkloadKind::DaemonSet => "ds",
        WorkloadKind::CronJob => "cj",
    };
    let belay = match row.support() {
        Support::Impossible(Hindrance::Owner(kind)) => format!("no ({kind})"),
        Support::Impossible(why) => format!("no ({why})"),
        other => other.to_string(),
    };
    let mut cells = Cells { workload: format!("{kind}/{}", row.used.name), belay, ..cells(row) };

    // Without the column NEWEST, nothing else would show why such a row is outdated.
    let Finding { newest, newest_in_major, .. } = &row.finding;
    if cells.in_major == cells.running && newest != newest_in_major {
        cells.status = Line::styled(Paint::Warn, "new major");
    }
    cells
}

/// Says why rows are unknown: in one line for each registry, and then in one for each other cause.
fn causes(rows: &[&Row<'_>]) -> Vec<String> {
    let mut by_registry = BTreeMap::<_, BTreeMap<_, usize>>::new();
    let mut others = BTreeMap::<_, Vec<_>>::new();
    for Row { used, finding, .. } in rows.iter().filter(|row| row.finding.status == Status::Unknown)
    {
        let message = finding.message.as_deref().unwrap_or_default();
        match &used.question {
            Some(question) if finding.is_registry_failure => {
                let registry = question.image.repository().host();
                let messages = by_registry.entry(registry).or_default();
                *messages.entry(message).or_default() += 1;
            }
            _ => others.entry(message).or_default().push(used.workload()),
        }
    }

    let mut lines = Vec::new();
    for (registry, messages) in by_registry {
        let parts =
            messages.iter().map(|(why, rows)| format!("{why} ({})", pluralize(*rows, "image")));
        lines.push(format!("{registry}: {}", parts.collect::<Vec<_>>().join("; ")));
    }
    lines.extend(others.iter().map(|(why, workloads)| format!("{}: {why}", name_some(workloads))));
    lines
}
