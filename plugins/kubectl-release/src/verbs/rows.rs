//! Prints the rows about analysis, policies and the targets of pipelines, for `status` and `why`.

use crate::{
    Error, Session,
    facts::{automation::Row, explanation::Names},
    print::Line,
    read::Snapshot,
};

/// Returns the rows' suggested commands, except `status` and `why`, which would only repeat them.
pub(super) fn next(rows: &[Row], snapshot: &Snapshot, session: &Session<'_>) -> Vec<String> {
    let namespace = session.global.cluster.namespace.as_deref().filter(|name| !name.is_empty());
    let shows = |command: &String| {
        ["status", "why"]
            .iter()
            .any(|verb| command.starts_with(&format!("kubectl release {verb} ")))
    };
    let prefix = snapshot.prefix(session.global.annotation_prefix.as_ref());
    let names = || Names::of(snapshot, &prefix, namespace, session.out.now());
    let commands =
        rows.iter().filter_map(|row| row.explanation).flat_map(|one| one.commands_for(&names()));
    commands.filter(|command| !shows(command)).collect()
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
