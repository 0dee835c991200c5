//! `status`: shows one target in detail, or a list of targets.

mod advice;
pub mod args;
mod awaited;
mod follow;
mod group;
mod helm;
mod line;
pub(super) mod list;
mod page;
mod pipelines;
pub(super) mod refresh;
mod resumed;
mod screen;
mod tree;
mod view;
pub(super) mod watch;

pub use self::view::{Options, TargetView, seconds};

use std::collections::BTreeSet;

use self::args::StatusArgs;
use super::rows;
use crate::{
    Error, Exit, Session,
    facts::{automation, helm::Declared, version::of_operator},
    print::object,
    read::{
        Parts, Snapshot, Why,
        fleet::{Fleet, Member},
        lease::{Operators, Outage},
        snapshot::installed,
    },
};

/// The parts to read for one target.
pub const PARTS: Parts = Parts {
    releases: true,
    rollbacks: false,
    policies: false,
    replica_sets: true,
    pods: true,
    helm: true,
    operator: false,
    group: true,
    members: false,
    surroundings: false,
    lease: true,
};

pub async fn run(args: &StatusArgs, session: &mut Session<'_>) -> Result<Exit, Error> {
    let follows = args.watch || args.until.is_some();
    if args.timeout.is_some() && !follows {
        return Err(Error::usage("--timeout ends a watch: it needs --watch or --until"));
    }

    match &args.name {
        Some(name) if follows => Box::pin(watch::run(args, name, session)).await,
        Some(name) if args.others.is_empty() => Box::pin(show_target(args, name, session)).await,
        None if follows => Box::pin(follow::run(args, session)).await,
        _ => Box::pin(show_list(args, session)).await,
    }
}

/// Returns the display options for these arguments.
pub fn options(args: &StatusArgs, session: &Session<'_>) -> Options {
    Options {
        now: session.out.now(),
        absolute_time: session.global.style.absolute_time,
        all_revisions: args.all_revisions || args.output.is_wide(),
        wide: args.output.is_wide(),
        namespace: session.global.cluster.namespace.clone().filter(|name| !name.is_empty()),
        prefix: session.global.annotation_prefix.clone(),
        style: session.out.style,
        columns: session
            .out
            .terminal
            .width
            .filter(|_| session.out.terminal.stdout)
            .map(usize::from),
    }
}

async fn show_target(
    args: &StatusArgs,
    name: &str,
    session: &mut Session<'_>,
) -> Result<Exit, Error> {
    let cluster = session.cluster()?;
    let parts = if args.output.machine_format().is_some() {
        Parts { lease: true, helm: args.shows_chart(), ..Parts::default() }
    } else {
        Parts {
            operator: true,
            rollbacks: true,
            policies: true,
            members: true,
            surroundings: true,
            ..PARTS
        }
    };

    let snapshot = cluster.snapshot(&cluster.namespace, name, parts).await;
    if snapshot.is_from_pipeline(session.global.annotation_prefix.as_ref()) {
        return pipelines::show_target(args, &snapshot, session);
    }
    cluster.require_target(&snapshot, session.global.annotation_prefix.as_ref()).await?;

    let view = TargetView::of(&snapshot, session.global.annotation_prefix.as_ref());
    if let Some(format) = args.output.machine_format() {
        let mut notes = snapshot.outage().into_iter().flat_map(Outage::notes);
        notes.try_for_each(|line| session.out.note(line))?;
        let target = with_chart(raw_target(&snapshot), view.declared().as_ref());
        object::print_one(target, format, session.out)?;
    } else {
        for line in view.lines(&options(args, session)) {
            session.out.line(line)?;
        }
        rows::print(&automation::rows(&snapshot), &snapshot, session)?;
    }

    for why in &snapshot.unread {
        session.out.note(format!("note: skipped an object that cannot be parsed: {why}"))?;
    }
    warn_of_skew(&snapshot, session)?;
    warn_unchecked(&snapshot.lease, args, session)?;

    let is_ready = view.summary.is_ready() && snapshot.outage().is_none();
    let is_bad = view.summary.is_bad() || (args.exit_code && !is_ready);
    Ok(if is_bad { Exit::Bad } else { Exit::Done })
}

async fn show_list(args: &StatusArgs, session: &mut Session<'_>) -> Result<Exit, Error> {
    let cluster = session.cluster()?;
    let scope = cluster.scope(args.all_namespaces);
    let options = options(args, session);
    let prefix = session.global.annotation_prefix.clone();
    let labels = args.selector.as_deref();

    let mut fleet =
        cluster.fleet(scope, labels, args.depth(), prefix.as_ref()).await.map_err(installed)?;
    let outages = cluster.check_operators(&mut fleet).await;
    outages.into_iter().try_for_each(|line| session.out.note(line))?;
    // Check this before selecting, because a selector must not turn an outage into success.
    let is_down = fleet.operators.outages().next().is_some();

    list::select(&mut fleet, args, &options);
    // A name that is not in the list may be filtered out or missing. Only the latter is an error.
    let is_listed = |name: &&String| {
        fleet.members.iter().any(|member| member.target.value.metadata.name.as_ref() == Some(name))
    };
    if let Some(name) = args.names().find(|name| !is_listed(name)) {
        cluster.snapshot(&cluster.namespace, name, Parts::default()).await.required_target()?;
    }

    let pipelines = pipelines::table(args, &cluster, session).await?;
    if let Some(format) = args.output.machine_format() {
        let item = |member: &Member| with_chart(member.target.raw.clone(), member.chart.as_ref());
        let items: Vec<_> = fleet.members.iter().map(item).collect();
        object::print_list(&items.iter().collect::<Vec<_>>(), format, session.out)?;
    } else if fleet.members.is_empty() && pipelines.is_empty() {
        session.out.note(empty_list_message(args, scope))?;
    } else if !fleet.members.is_empty() {
        list::table(&fleet, args.all_namespaces, &options).print(session.out, !args.no_headers)?;
        list::notes(&fleet, &options).into_iter().try_for_each(|line| session.out.note(line))?;
    }
    if !pipelines.is_empty() {
        if !fleet.members.is_empty() {
            session.out.line("")?;
        }
        pipelines.print(session.out, true)?;
    }

    note_unreadable(&fleet, session)?;
    if args.output.machine_format().is_none() && !args.is_narrowed() {
        // `doctor` reports the kinds that cannot be listed.
        let prefix = prefix.unwrap_or_default();
        let (unsupported, _) = cluster.unsupported(scope, None, &prefix).await;
        for workload in unsupported {
            session.out.note(format!(
                "note: {}/{}: {}",
                workload.namespace, workload.name, workload.message
            ))?;
        }
        if let Some(namespace) = scope {
            for workload in cluster.left_behind(namespace, &prefix).await {
                session.out.note(format!("note: {workload}"))?;
            }
        }
    }

    warn_unchecked(&fleet.operators, args, session)?;
    let is_ready = !is_down && fleet.members.iter().all(|member| fleet.summary(member).is_ready());
    Ok(if args.exit_code && !is_ready { Exit::Bad } else { Exit::Done })
}

/// Warns if the exit code depends on a status that may be old, because the operator's Lease could
/// not be read.
fn warn_unchecked(
    operators: &Operators,
    args: &StatusArgs,
    session: &mut Session<'_>,
) -> Result<(), Error> {
    if args.exit_code || args.until.is_some() {
        for line in operators.unchecked() {
            session.out.note(line)?;
        }
    }
    Ok(())
}

/// Returns the message for an empty list.
fn empty_list_message(args: &StatusArgs, namespace: Option<&str>) -> String {
    match namespace {
        _ if args.behind => "No target is behind or needs a person.".to_owned(),
        Some(namespace) => format!("No targets found in {namespace} namespace."),
        None => "No targets found.".to_owned(),
    }
}

/// Prints what could not be read, each cause once.
fn note_unreadable(fleet: &Fleet, session: &mut Session<'_>) -> Result<(), Error> {
    let whys = fleet.members.iter().filter_map(|member| member.live.why());
    let whys: BTreeSet<&str> = whys.filter(|why| why.should_report()).map(Why::describe).collect();
    for why in whys {
        session.out.note(format!("note: READY and OWNER are unknown (?): {why}"))?;
    }
    let charts = fleet.members.iter().filter_map(|member| member.chart.as_ref());
    for why in charts.filter_map(|chart| chart.image.as_ref().err()).collect::<BTreeSet<_>>() {
        session.out.note(format!("note: a chart's tag is unknown: {why}"))?;
    }
    for why in &fleet.unread {
        session.out.note(format!("note: skipped an object that cannot be parsed: {why}"))?;
    }
    Ok(())
}

/// Warns about version skew between the plugin and the target's operator.
fn warn_of_skew(snapshot: &Snapshot, session: &mut Session<'_>) -> Result<(), Error> {
    let instance = snapshot.status().and_then(|status| status.instance.clone());
    let Some(instance) = instance else { return Ok(()) };
    let namespace = instance.split_once('/').map(|(namespace, _)| namespace);
    let operators = snapshot.operator.items();
    let own = operators.iter().find(|operator| operator.metadata.namespace.as_deref() == namespace);
    let version = own.and_then(of_operator);
    super::version::warn(version.as_deref(), session)
}

/// Adds what only Helm's record knows to a ReleaseTarget.
fn with_chart(mut target: serde_json::Value, chart: Option<&Declared>) -> serde_json::Value {
    let status = target.get_mut("status").and_then(serde_json::Value::as_object_mut);
    if let (Some(status), Some(chart)) = (status, chart) {
        status.insert("chart".to_owned(), chart.to_json());
    }
    target
}

/// Returns the ReleaseTarget as raw JSON.
pub fn raw_target(snapshot: &Snapshot) -> serde_json::Value {
    let target = snapshot.target.value().and_then(Option::as_ref);
    target.map(|target| target.raw.clone()).unwrap_or_default()
}
