//! Prints the rows about analysis, policies and the targets of pipelines, for `status` and `why`.

use crate::{
    Error, Session,
    facts::{automation::Row, explanation::names_in},
    print::Line,
    read::Snapshot,
};

/// Returns the rows' suggested commands, except `status` and `why`, which would only repeat them.
pub(super) fn next(rows: &[Row], snapshot: &Snapshot, session: &Session<'_>) -> Vec<String> {
    let namespace = session.global.cluster.namespace.as_deref().filter(|name| !name.is_empty());
    let prefix = snapshot.prefix(session.global.annotation_prefix.as_ref());

    let mut commands = Vec::new();
    for explanation in rows.iter().filter_map(|row| row.explanation) {
        let names = names_in(snapshot, &prefix, namespace, session.out.now());
        commands.extend(explanation.commands_for(&names));
    }
    commands.retain(|command| {
        !command.starts_with("kubectl release status ")
            && !command.starts_with("kubectl release why ")
    });
    commands
}

pub(super) fn title(snapshot: &Snapshot) -> String {
    format!("{}/{} is deployed by a pipeline.", snapshot.namespace, snapshot.name)
}

pub(super) fn print(
    rows: &[Row],
    snapshot: &Snapshot,
    session: &mut Session<'_>,
) -> Result<(), Error> {
    let label = |label: &str| Line::from(format!("{:<13}", format!("{label}:"))).hanging(13);
    for row in rows {
        session.out.line(label(row.label).icon(row.icon, "").plain(format!(" {}", row.text)))?;
    }
    for command in next(rows, snapshot, session) {
        session.out.line(label("Next").plain(command))?;
    }
    for (what, why) in
        [("policies", snapshot.policies.why()), ("Rollbacks", snapshot.rollbacks.why())]
    {
        if let Some(why) = why.filter(|why| why.should_report()) {
            session.out.note(format!("note: {what} are unknown: {}", why.describe()))?;
        }
    }
    Ok(())
}
