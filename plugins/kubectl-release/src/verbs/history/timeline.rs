//! `history` without a name, or with `-A`: one timeline of many targets.

use std::collections::BTreeMap;

use belay_api::{NamedValue as _, Release, Rollback, annotations::AnnotationKey};
use futures::join;
use kube::{
    Resource, ResourceExt as _,
    api::{DynamicObject, ListParams},
};
use serde::de::DeserializeOwned;
use serde_json::json;

use super::{args::HistoryArgs, holds::CurrentHolds};
use crate::{
    Cluster, Error, Exit, Session,
    facts::{
        age,
        history::describe_initiator,
        snapshot::{Object, prefix_of},
        timeline::{TimelineRow, timeline},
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

pub(super) async fn run(args: &HistoryArgs, session: &mut Session<'_>) -> Result<Exit, Error> {
    let cluster = session.cluster()?;
    let scope = cluster.scope(args.all_namespaces);
    let prefix_flag = session.global.annotation_prefix.clone();
    let selector = None;
    let (fleet, releases, rollbacks) = join!(
        cluster.read_fleet(scope, selector, Depth::Workload, prefix_flag.as_ref()),
        list_and_parse::<Release>(&cluster, scope),
        list_and_parse::<Rollback>(&cluster, scope),
    );

    let fleet = fleet?;
    let releases = releases?;
    let rollbacks = rollbacks?;
    let holds = CurrentHolds::read(&cluster, &fleet, prefix_flag.as_ref()).await;

    // Each target's operator may use another annotation prefix.
    let mut prefixes = BTreeMap::new();
    for listed in &fleet.targets {
        let target = &listed.target.value;
        let key = (target.namespace().unwrap_or_default(), target.name_any());
        prefixes.insert(key, prefix_of(target, prefix_flag.as_ref()));
    }
    let mut changes =
        timeline(&releases.items, &rollbacks.items, holds.rows, |namespace, target| {
            let recorded = prefixes.get(&(namespace.to_owned(), target.to_owned()));
            recorded.or(prefix_flag.as_ref()).cloned().unwrap_or_default()
        });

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

    for why in holds.read_failures {
        session.out.print_note(format!("note: {why}"))?;
    }
    let unparsed = releases.unparsed.iter().chain(&rollbacks.unparsed);
    note_unparsed(fleet.parse_errors.values().chain(unparsed), session)?;
    if changes.len() < count {
        session.out.print_note(format!("note: {} of {count} changes (--limit)", changes.len()))?;
    }
    Ok(Exit::Done)
}

/// All objects of one kind.
struct Listed<K> {
    items: Vec<K>,
    /// An error for each object that this version cannot parse.
    unparsed: Vec<String>,
}

async fn list_and_parse<K: Resource<DynamicType = ()> + DeserializeOwned>(
    cluster: &Cluster,
    namespace: Option<&str>,
) -> Result<Listed<K>, Error> {
    let mut unparsed = Vec::new();
    let parse = |mut object: DynamicObject| {
        // No row needs these, and they are most of a Release.
        let saved_status = AnnotationKey::SavedStatus.as_str();
        object.metadata.managed_fields = None;
        object.annotations_mut().retain(|key, _| !key.ends_with(saved_status));

        let name = object.name_any();
        let parsed = Object::<K>::parse(object).map(|object| object.value);
        parsed.map_err(|error| unparsed.push(format!("{} {name}: {}", K::kind(&()), error.message)))
    };
    let kind = api_resource::<K>();
    let items = cluster.list_as(&kind, namespace, ListParams::default(), parse).await?;
    Ok(Listed { items, unparsed })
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

    for change in changes {
        let version = change.version.as_deref().unwrap_or_default();
        let by = change.by.as_ref().map(|by| describe_initiator(by, version));
        let ended = change
            .until
            .map(|end| format!("ended after {}", age::format_between(change.time, end)));
        let notes: Vec<_> = change.note.iter().cloned().chain(ended).collect();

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
        table.push_row(cells.into_iter().skip(hidden_columns));
    }
    Ok(table.print(session.out)?)
}
