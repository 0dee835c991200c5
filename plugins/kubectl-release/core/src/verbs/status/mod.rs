//! `status`: shows one target in detail, or a list of targets.

mod advice;
pub mod args;
mod awaited;
pub mod backlog;
mod group;
mod header;
mod helm;
mod image;
pub mod list;
mod log;
mod page;
mod pipelines;
pub mod refresh;
mod resumed;
mod screen;
mod selector;
mod tree;
mod view;
mod watch;
mod watch_list;

use std::collections::BTreeSet;

use belay_api::target::Note;
use belay_engine::notes::has_note;
use serde_json::Value;

use self::args::StatusArgs;
pub use self::view::TargetView;
use super::display::note_unparsed;
use crate::{
    Cluster, Error, Exit, Session,
    facts::{
        automation,
        helm::DeclaredImage,
        snapshot::{Fleet, ListedTarget, Operators, Outage, Snapshot, UnknownReason},
        version::operator_version,
    },
    print::object,
    read::SnapshotParts,
};

pub(crate) async fn run(args: &StatusArgs, session: &mut Session<'_>) -> Result<Exit, Error> {
    let is_watch = args.watch || args.until.is_some();
    if args.timeout.is_some() && !is_watch {
        return Err(Error::usage("--timeout ends a watch: it needs --watch or --until"));
    }

    // The futures are boxed because they are large.
    match &args.name {
        Some(name) if is_watch => Box::pin(watch::run(args, name, session)).await,
        Some(name) if args.others.is_empty() => Box::pin(show_target(args, name, session)).await,
        None if is_watch => Box::pin(watch_list::run(args, session)).await,
        _ => Box::pin(show_list(args, session)).await,
    }
}

async fn show_target(
    args: &StatusArgs,
    name: &str,
    session: &mut Session<'_>,
) -> Result<Exit, Error> {
    let cluster = session.cluster()?;
    let parts = if args.output.machine_format().is_some() {
        SnapshotParts { lease: true, helm_records: args.shows_chart(), ..SnapshotParts::default() }
    } else {
        SnapshotParts::ALL
    };

    let snapshot = cluster.read_snapshot(&cluster.namespace, name, parts).await;
    if snapshot.is_from_pipeline(session.global.annotation_prefix.as_ref()) {
        return pipelines::show_target(args, &snapshot, session);
    }
    cluster.require_target(&snapshot, session.global.annotation_prefix.as_ref()).await?;

    let view = TargetView::new(&snapshot, session.global.annotation_prefix.as_ref());
    if let Some(format) = args.output.machine_format() {
        session.out.print_notes(snapshot.outage().into_iter().flat_map(Outage::notes))?;
        let target = with_chart(raw_target(&snapshot), view.declared_image().as_ref());
        object::print_one(target, format, session.out)?;
    } else {
        session.out.print_lines(view.lines(&args.display_options(session)))?;
        super::automation::print(&automation::rows(&snapshot), &snapshot, session)?;
    }

    note_unparsed(&snapshot.parse_errors, session)?;
    warn_of_skew(&snapshot, session)?;
    warn_of_unread_leases(&snapshot.lease, args, session)?;

    let is_ready = view.summary.is_ready() && snapshot.outage().is_none();
    // Unlike a list, a single target that is stalled, failed, rolled back or down gives a bad exit
    // code even without `--exit-code`.
    let is_down = has_note(&view.status.conditions, Note::Outage);
    let is_bad = view.summary.is_bad() || is_down || (args.exit_code && !is_ready);
    Ok(if is_bad { Exit::Bad } else { Exit::Done })
}

async fn show_list(args: &StatusArgs, session: &mut Session<'_>) -> Result<Exit, Error> {
    let cluster = session.cluster()?;
    let scope = cluster.scope(args.all_namespaces);
    let options = args.display_options(session);
    let prefix = session.global.annotation_prefix.clone();

    let mut fleet = Fleet::default();
    list::read(&cluster, args, prefix.as_ref(), &mut fleet, None, options.now).await?;
    session.out.print_notes(cluster.check_operators(&mut fleet).await)?;
    // Check this before selecting, because a selector must not turn an outage into success.
    let is_down = fleet.operators.outages().next().is_some();

    list::retain_selected(&mut fleet, args, &options);
    // A name that is not in the list may be filtered out or missing. Only the latter is an error.
    for name in args.names().filter(|name| !is_listed(&fleet, name)) {
        cluster
            .read_snapshot(&cluster.namespace, name, SnapshotParts::default())
            .await
            .required_target()?;
    }

    let pipelines = pipelines::read_table(args, &cluster, session).await?;
    if let Some(format) = args.output.machine_format() {
        let items: Vec<_> = fleet.targets.iter().map(list_item).collect();
        object::print_list(&items.iter().collect::<Vec<_>>(), format, session.out)?;
    } else if fleet.targets.is_empty() && pipelines.is_empty() {
        session.out.print_note(empty_list_message(args, scope))?;
    } else if !fleet.targets.is_empty() {
        let table = list::build_table(&fleet, args, &options);
        table.print(session.out)?;
        session.out.print_notes(list::notes(&fleet, &table, &options))?;
    }
    if !pipelines.is_empty() {
        if !fleet.targets.is_empty() {
            session.out.print_line("")?;
        }
        pipelines.print(session.out)?;
    }

    note_unreadable(&fleet, session)?;
    if args.output.machine_format().is_none() && !args.is_narrowed() {
        note_unfollowed(&cluster, scope, session).await?;
    }

    warn_of_unread_leases(&fleet.operators, args, session)?;
    let is_ready = !is_down && fleet.targets.iter().all(|listed| fleet.summary(listed).is_ready());
    Ok(if args.exit_code && !is_ready { Exit::Bad } else { Exit::Done })
}

fn is_listed(fleet: &Fleet, name: &str) -> bool {
    fleet.targets.iter().any(|listed| listed.target.value.metadata.name.as_deref() == Some(name))
}

fn list_item(listed: &ListedTarget) -> Value {
    with_chart(listed.target.raw.clone(), listed.declared_image.as_ref())
}

/// Names the workloads that a user would expect in the list, but that Belay does not follow.
async fn note_unfollowed(
    cluster: &Cluster,
    scope: Option<&str>,
    session: &mut Session<'_>,
) -> Result<(), Error> {
    let prefix = session.global.annotation_prefix.clone().unwrap_or_default();
    let any_name = None;
    // `doctor` reports the kinds that cannot be listed.
    let unsupported = cluster.find_unsupported(scope, any_name, &prefix).await;
    for workload in unsupported.workloads {
        let name = format!("{}/{}", workload.namespace, workload.name);
        session.out.print_note(format!("note: {name}: {}", workload.message))?;
    }

    if let Some(namespace) = scope {
        for workload in cluster.find_left_behind(namespace, any_name, &prefix).await {
            session.out.print_note(format!("note: {workload}"))?;
        }
    }
    Ok(())
}

/// Warns if the exit code depends on a status that may be old, because the operator's Lease could
/// not be read.
fn warn_of_unread_leases(
    operators: &Operators,
    args: &StatusArgs,
    session: &mut Session<'_>,
) -> Result<(), Error> {
    if args.exit_code || args.until.is_some() {
        session.out.print_notes(operators.notes_on_failed_reads())?;
    }
    Ok(())
}

/// Returns the message for an empty list.
fn empty_list_message(args: &StatusArgs, namespace: Option<&str>) -> String {
    match namespace {
        _ if args.behind => "No target is behind or needs attention.".to_owned(),
        Some(namespace) => format!("No targets found in {namespace} namespace."),
        None => "No targets found.".to_owned(),
    }
}

/// Prints what could not be read, each cause once.
fn note_unreadable(fleet: &Fleet, session: &mut Session<'_>) -> Result<(), Error> {
    let reasons = fleet.targets.iter().filter_map(|listed| listed.live.unknown_reason());
    let reasons: BTreeSet<&str> =
        reasons.filter(|reason| reason.should_report()).map(UnknownReason::describe).collect();
    for reason in reasons {
        session.out.print_note(format!("note: READY and OWNER are unknown (?): {reason}"))?;
    }

    let charts = fleet.targets.iter().filter_map(|listed| listed.declared_image.as_ref());
    for why in charts.filter_map(|chart| chart.image.as_ref().err()).collect::<BTreeSet<_>>() {
        session.out.print_note(format!("note: a chart's tag is unknown: {why}"))?;
    }
    note_unparsed(fleet.parse_errors.values(), session)
}

/// Warns about version skew between the plugin and the target's operator.
fn warn_of_skew(snapshot: &Snapshot, session: &mut Session<'_>) -> Result<(), Error> {
    let Some(instance) = snapshot.status().and_then(|status| status.instance.as_ref()) else {
        return Ok(());
    };

    // The status names the operator's Lease as `NAMESPACE/NAME`. Look for its Deployment there.
    let namespace = instance.split_once('/').map(|(namespace, _)| namespace);
    let mut operators = snapshot.operator_deployments.items().iter();
    let operator = operators.find(|operator| operator.metadata.namespace.as_deref() == namespace);
    match operator.and_then(operator_version) {
        Some(version) => super::version::warn_of_skew(&version, session),
        None => Ok(()),
    }
}

/// Adds what only Helm's record knows to a ReleaseTarget.
fn with_chart(mut target: Value, chart: Option<&DeclaredImage>) -> Value {
    let status = target.get_mut("status").and_then(Value::as_object_mut);
    if let (Some(status), Some(chart)) = (status, chart) {
        status.insert("chart".to_owned(), chart.to_json());
    }
    target
}

/// Returns the ReleaseTarget as raw JSON.
fn raw_target(snapshot: &Snapshot) -> Value {
    let target = snapshot.target.value().and_then(Option::as_ref);
    target.map(|target| target.raw.clone()).unwrap_or_default()
}
