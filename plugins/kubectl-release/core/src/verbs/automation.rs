//! Prints the rows about analysis, policies and the targets of pipelines, for `status` and `why`.

use belay_api::NextStep;

use super::display::VALUE_COLUMN;
use crate::{
    Error, Session,
    facts::{automation::Row, explanation::collect_placeholders, snapshot::Snapshot},
    print::Line,
};

/// Returns the rows' suggested commands, except `status` and `why`, which would only repeat them.
pub(super) fn next_steps(rows: &[Row], snapshot: &Snapshot, session: &Session<'_>) -> Vec<String> {
    let prefix = snapshot.prefix(session.global.annotation_prefix.as_ref());

    let mut commands = Vec::new();
    for explanation in rows.iter().filter_map(|row| row.explanation) {
        let placeholders = collect_placeholders(snapshot, &prefix, session.out.now());
        let mut steps = explanation.suggestions(&placeholders);
        steps.retain(|step| !step.shows_status() && !step.is(NextStep::Why));
        commands.extend(steps.iter().filter_map(|step| placeholders.show(step)));
    }
    commands
}

pub(super) fn pipeline_title(snapshot: &Snapshot) -> String {
    format!("{} is deployed by a pipeline.", snapshot.qualified_name())
}

/// Prints the rows and their next steps, and notes what could not be read.
pub(super) fn print(
    rows: &[Row],
    snapshot: &Snapshot,
    session: &mut Session<'_>,
) -> Result<(), Error> {
    for row in rows {
        session.out.print_line(
            format_label(row.label).icon(row.icon, "").plain(format!(" {}", row.text)),
        )?;
    }
    for command in next_steps(rows, snapshot, session) {
        session.out.print_line(format_label("Next").plain(command))?;
    }

    for (kind, why) in [
        ("policies", snapshot.policies.unknown_reason()),
        ("Rollbacks", snapshot.rollbacks.unknown_reason()),
    ] {
        if let Some(why) = why.filter(|why| why.should_report()) {
            session.out.print_note(format!("note: {kind} are unknown: {}", why.describe()))?;
        }
    }
    Ok(())
}

fn format_label(text: &str) -> Line {
    Line::from(format!("{:<VALUE_COLUMN$}", format!("{text}:"))).with_hanging_indent(VALUE_COLUMN)
}
