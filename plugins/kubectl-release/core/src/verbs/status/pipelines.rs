//! `status` of targets that a pipeline deploys.

use super::args::StatusArgs;
use crate::{
    Cluster, Error, Exit, Session,
    facts::{
        automation,
        pipeline::{self, ListedPipeline},
        snapshot::{NamespacedName, Snapshot},
    },
    print::{Icon, Line, Table, object},
    verbs::{self, display::skipped_namespace_columns},
};

/// Shows one target. It has no ReleaseTarget, so machine-readable output is its active Release.
pub(super) fn show_target(
    args: &StatusArgs,
    snapshot: &Snapshot,
    session: &mut Session<'_>,
) -> Result<Exit, Error> {
    let rows = pipeline::rows(snapshot, session.global.annotation_prefix.as_ref());
    if let Some(format) = args.output.machine_format() {
        let active = automation::release_marked_active(snapshot)
            .ok_or_else(|| Error::other(format!("no Release of {} is active", snapshot.name)))?;
        object::print_one(serde_json::json!(active), format, session.out)?;
    } else {
        session.out.print_line(verbs::automation::pipeline_title(snapshot))?;
        verbs::automation::print(&rows, snapshot, session)?;
    }

    let is_bad =
        rows.iter().any(|row| row.icon == Icon::Bad || (args.exit_code && row.icon != Icon::Good));
    Ok(if is_bad { Exit::Bad } else { Exit::Done })
}

/// Lists the active Release of each target. The table is empty if a script may be reading the
/// output, or a selector is given.
pub(super) async fn read_table(
    args: &StatusArgs,
    cluster: &Cluster,
    session: &mut Session<'_>,
) -> Result<Table, Error> {
    let hidden_columns = skipped_namespace_columns(args.all_namespaces);
    let mut table =
        Table::new(&["NAMESPACE", "PIPELINE", "STATUS", "REVISION", "RELEASE"][hidden_columns..]);
    if args.no_headers || args.output.machine_format().is_some() || args.is_narrowed() {
        return Ok(table);
    }

    let prefix = session.global.annotation_prefix.clone().unwrap_or_default();
    let scope = cluster.scope(args.all_namespaces);
    let listed = cluster.list_pipelines(scope, &prefix).await;
    if let Err(error) = &listed {
        session
            .out
            .print_note(format!("note: targets of pipelines are unknown: {}", error.message))?;
    }

    for ListedPipeline { target, active, assessment, .. } in listed.into_iter().flatten() {
        let status = Line::styled(assessment.state.icon().paint(), active.status);
        let NamespacedName { namespace, name } = target;
        let cells = [namespace.into(), name.into(), status, active.tag.into(), active.name.into()];
        table.push_row(cells.into_iter().skip(hidden_columns));
    }
    Ok(table)
}
