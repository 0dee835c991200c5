//! `history` without a name, or with `-A`: one timeline of many targets.

use std::collections::BTreeMap;

use belay_api::{AnnotationPrefix, NamedValue as _, Release, Rollback, annotations::AnnotationKey};
use kube::{
    Resource, ResourceExt as _,
    api::{DynamicObject, ListParams},
};
use serde::de::DeserializeOwned;
use serde_json::json;

use super::{
    args::HistoryArgs,
    holds::{CurrentHolds, held_since},
};
use crate::{
    Cluster, Error, Exit, Session,
    facts::{
        history::describe_initiator,
        snapshot::{NamespacedName, Object, prefix_of},
        state::outages,
        timeline::{Timeline, TimelineRow},
    },
    print::{
        Line, Table,
        object::{self, REPORT_VERSION},
        table::Shrink,
    },
    read::{api::api_resource, fleet::Depth},
    verbs::display::{DisplayOptions, note_unparsed, skipped_namespace_columns},
};

const COLUMNS: &[&str] = &["NAMESPACE", "WHEN", "NAME", "EVENT", "VERSION", "BY", "NOTE"];
const WIDE_COLUMNS: &[&str] = &["OBJECT", "URL"];

/// A page of Releases is most of what this command has in memory, so its pages are small.
const PAGE_SIZE: u32 = 200;

pub(super) async fn run(args: &HistoryArgs, session: &mut Session<'_>) -> Result<Exit, Error> {
    let cluster = session.cluster()?;
    let scope = cluster.scope(args.all_namespaces);
    let prefix_flag = session.global.annotation_prefix.clone();
    let Changes { rows: mut changes, read_failures, unparsed } =
        read_changes(&cluster, scope, prefix_flag.as_ref()).await?;

    // With `-A`, a name selects the targets of that name in all namespaces.
    if args.name.is_some() {
        changes.retain(|change| change.target == args.name);
    }
    let count = changes.len();
    changes.truncate(args.limit.unwrap_or(count));

    if let Some(format) = args.output.machine_format() {
        let names: Vec<_> = changes.iter().map(|change| change.object.clone()).collect();
        let report = json!({ "apiVersion": REPORT_VERSION, "kind": "Timeline", "items": changes });
        object::print(&report, &names, format, session.out)?;
    } else if count == 0 {
        session.out.print_note("No changes found.")?;
    } else {
        print_table(args, &changes, session)?;
    }

    for why in read_failures {
        session.out.print_note(format!("note: {why}"))?;
    }
    note_unparsed(unparsed, session)?;
    if changes.len() < count {
        session.out.print_note(format!("note: {} of {count} changes (--limit)", changes.len()))?;
    }
    Ok(Exit::Done)
}

struct Changes {
    rows: Vec<TimelineRow>,
    /// What could not be read, and why.
    read_failures: Vec<String>,
    /// An error for each object that this version cannot parse.
    unparsed: Vec<String>,
}

async fn read_changes(
    cluster: &Cluster,
    scope: Option<&str>,
    prefix_flag: Option<&AnnotationPrefix>,
) -> Result<Changes, Error> {
    let selector = None;
    let mut fleet = cluster.read_fleet(scope, selector, Depth::Target, prefix_flag).await?;
    let mut unparsed: Vec<_> = fleet.parse_errors.values().cloned().collect();

    // Each target's operator may use another annotation prefix.
    let mut prefixes = BTreeMap::new();
    for listed in &fleet.targets {
        let target = &listed.target.value;
        prefixes.insert(NamespacedName::from_object(target), prefix_of(target, prefix_flag));
    }
    let other_prefix = prefix_flag.cloned().unwrap_or_default();

    let targets = fleet.targets.iter().map(|listed| &listed.target.value);
    let mut lasting: Vec<_> = targets.filter_map(outages::current_row).collect();

    // Workloads are large, and only say who has set a hold.
    fleet.targets.retain(|listed| listed.status().and_then(held_since).is_some());
    cluster.read_workloads(scope, &mut fleet.targets, prefix_flag).await;
    let holds = CurrentHolds::read(cluster, &fleet, prefix_flag).await;
    lasting.extend(holds.rows);
    drop(fleet);

    let mut rollbacks = Vec::new();
    for_each(cluster, scope, &mut unparsed, |rollback: Rollback| rollbacks.push(rollback)).await?;
    let mut timeline = Timeline::new(&rollbacks, lasting);
    for_each(cluster, scope, &mut unparsed, |release: Release| {
        let namespace = release.namespace().unwrap_or_default();
        let target = NamespacedName { namespace, name: release.spec.config.target_name.clone() };
        timeline.add_release(&release, prefixes.get(&target).unwrap_or(&other_prefix));
    })
    .await?;
    Ok(Changes { rows: timeline.into_rows(), read_failures: holds.read_failures, unparsed })
}

/// Hands over each object of a kind as its page arrives.
async fn for_each<K: Resource<DynamicType = ()> + DeserializeOwned>(
    cluster: &Cluster,
    namespace: Option<&str>,
    unparsed: &mut Vec<String>,
    mut take: impl FnMut(K),
) -> Result<(), Error> {
    let parse = |mut object: DynamicObject| {
        // No row needs these, and they are most of an object.
        let saved_status = AnnotationKey::SavedStatus.as_str();
        object.metadata.managed_fields = None;
        object.annotations_mut().retain(|key, _| !key.ends_with(saved_status));

        let name = object.name_any();
        match Object::<K>::parse(object) {
            Ok(parsed) => {
                take(parsed.value);
                None
            }
            Err(error) => Some(format!("{} {name}: {}", K::kind(&()), error.message)),
        }
    };
    let params = ListParams::default().limit(PAGE_SIZE);
    unparsed.extend(cluster.list_as(&api_resource::<K>(), namespace, params, parse).await?);
    Ok(())
}

fn print_table(
    args: &HistoryArgs,
    changes: &[TimelineRow],
    session: &mut Session<'_>,
) -> Result<(), Error> {
    let options = DisplayOptions::new(&session.global, session.out.now());
    let hidden_columns = skipped_namespace_columns(args.all_namespaces);
    let wide_columns = if args.output.is_wide() { WIDE_COLUMNS } else { &[] };
    let mut table = Table::new(&[&COLUMNS[hidden_columns..], wide_columns].concat())
        .with_headers(!args.no_headers)
        .with_whole_commits(args.output.is_wide());
    if let Some(columns) = session.out.columns() {
        table.fit(columns, &[Shrink::MoveBelow("NOTE")]);
    }

    let rows = changes.iter().map(|change| {
        let version = change.version.as_deref().unwrap_or_default();
        let by = change.by.as_ref().map(|by| describe_initiator(by, version, change.began));
        let notes: Vec<_> = change.note.iter().cloned().chain(change.describe_end()).collect();

        let cells = [
            change.namespace.clone().into(),
            options.format_age(change.time).into(),
            change.target.as_deref().unwrap_or_default().into(),
            Line::styled(change.paint(), change.event),
            version.into(),
            by.unwrap_or_default().into(),
            notes.join("; ").into(),
            change.object.clone().into(),
            change.url.as_deref().unwrap_or_default().into(),
        ];
        cells.into_iter().skip(hidden_columns)
    });
    Ok(table.print_rows(rows, session.out)?)
}
