//! `history` without a name, or with `-A`: one timeline of many targets.

use std::collections::BTreeMap;

use belay_api::{AnnotationPrefix, annotations::AnnotationKey, conditions::find};
use belay_engine::{annotations::annotation, hold::HoldRecord};
use futures::{future::join_all, join};
use k8s_openapi::api::core::v1::Namespace;
use kube::{Resource, ResourceExt as _};
use serde::de::DeserializeOwned;
use serde_json::json;

use super::args::HistoryArgs;
use crate::{
    Cluster, Error, Exit, Session,
    facts::{
        age,
        history::actor,
        timeline::{Change, timeline},
    },
    print::{Line, Table, object},
    read::{
        Object, Why,
        api::kind_of,
        fleet::{Depth, Fleet, prefix_of},
        snapshot::installed,
    },
    verbs::{owners::REPORT_VERSION, status::seconds},
};

const COLUMNS: &[&str] = &["NAMESPACE", "WHEN", "NAME", "EVENT", "VERSION", "BY", "NOTE"];
const WIDE_COLUMNS: &[&str] = &["OBJECT", "URL"];

pub(super) async fn run(args: &HistoryArgs, session: &mut Session<'_>) -> Result<Exit, Error> {
    let cluster = session.cluster()?;
    let scope = cluster.scope(args.all_namespaces);
    let prefix_flag = session.global.annotation_prefix.clone();
    let (fleet, releases, rollbacks) = join!(
        cluster.fleet(scope, None, Depth::Workload, prefix_flag.as_ref()),
        records(&cluster, scope),
        records(&cluster, scope),
    );

    let fleet = fleet.map_err(installed)?;
    let (releases, unread_releases) = releases?;
    let (rollbacks, unread_rollbacks) = rollbacks?;
    let (holds, unknown) = holds(&cluster, &fleet, prefix_flag.as_ref()).await;

    let mut prefixes = BTreeMap::new();
    for member in &fleet.members {
        let target = &member.target.value;
        let key = (target.namespace().unwrap_or_default(), target.name_any());
        prefixes.insert(key, prefix_of(target, prefix_flag.as_ref()));
    }
    let mut changes = timeline(&releases, &rollbacks, holds, |namespace, target| {
        let own = prefixes.get(&(namespace.to_owned(), target.to_owned()));
        own.or(prefix_flag.as_ref()).cloned().unwrap_or_default()
    });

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
        session.out.note("No changes found.")?;
    } else {
        print_table(args, &changes, session)?;
    }

    for why in unknown {
        session.out.note(format!("note: {why}"))?;
    }
    for why in fleet.unread.iter().chain(&unread_releases).chain(&unread_rollbacks) {
        session.out.note(format!("note: skipped an object that cannot be parsed: {why}"))?;
    }
    if changes.len() < count {
        session.out.note(format!("note: {} of {count} changes (--limit)", changes.len()))?;
    }
    Ok(Exit::Done)
}

/// Lists a kind. Also returns an error for each object that this version cannot parse.
async fn records<K: Resource<DynamicType = ()> + DeserializeOwned>(
    cluster: &Cluster,
    namespace: Option<&str>,
) -> Result<(Vec<K>, Vec<String>), Error> {
    let mut parsed = Vec::new();
    let mut unread = Vec::new();
    for object in cluster.pages(&kind_of::<K>(), namespace, None).await? {
        let name = object.name_any();
        match Object::<K>::read(object) {
            Ok(object) => parsed.push(object.value),
            Err(error) => unread.push(format!("{} {name}: {}", K::kind(&()), error.message)),
        }
    }
    Ok((parsed, unread))
}

/// The holds and freezes in force, and why some are unknown.
async fn holds(
    cluster: &Cluster,
    fleet: &Fleet,
    prefix_flag: Option<&AnnotationPrefix>,
) -> (Vec<Change>, Vec<String>) {
    let mut holds = Vec::new();
    let mut unknown = Vec::new();

    // A freeze shows as a hold on every target, so only namespaces with a held target need a read.
    let mut namespaces = BTreeMap::new();
    for member in &fleet.members {
        let Some(status) = member.status() else { continue };
        let Some(held) = find(&status.conditions, "Held") else { continue };
        let target = &member.target.value;
        let namespace = target.namespace().unwrap_or_default();
        let prefix = prefix_of(target, prefix_flag);
        let since = held.last_transition_time.0;
        if status.hold.is_some() {
            let record = member.live().and_then(|live| live.hold_record(&prefix));
            let hold = Change::of_hold(namespace.clone(), Some(target.name_any()), record, since);
            let version = status.current.as_ref().and_then(|current| current.tag.clone());
            holds.push(Change { version, ..hold });
            let why = member.live.why().map(Why::describe);
            unknown.extend(why.map(|why| format!("who set a hold is unknown: {why}")));
        }
        namespaces.insert(namespace, (prefix, since));
    }

    let kind = kind_of::<Namespace>();
    let reads = join_all(namespaces.keys().map(|name| cluster.get(&kind, None, name))).await;
    for ((name, (prefix, since)), read) in namespaces.into_iter().zip(reads) {
        match read {
            Ok(Some(namespace)) => {
                let hold = annotation(&namespace.metadata, &prefix, AnnotationKey::Hold);
                if hold.is_some_and(|hold| hold != "false") {
                    let record = HoldRecord::of_namespace(&namespace.metadata, &prefix);
                    holds.push(Change::of_hold(name, None, record, since));
                }
            }
            Ok(None) => {}
            Err(error) => unknown.push(format!("a freeze is unknown: {}", error.message)),
        }
    }
    unknown.dedup();
    (holds, unknown)
}

fn print_table(
    args: &HistoryArgs,
    changes: &[Change],
    session: &mut Session<'_>,
) -> Result<(), Error> {
    let now = session.out.now();
    let is_absolute = session.global.style.absolute_time;
    let skip = usize::from(!args.all_namespaces);
    let wide = if args.output.is_wide() { WIDE_COLUMNS } else { &[] };
    let mut table = Table::of(&[&COLUMNS[skip..], wide].concat());
    let cell = |text: &Option<String>| Line::from(text.clone().unwrap_or_default());

    for change in changes {
        let when = if is_absolute { seconds(change.time) } else { age::between(change.time, now) };
        let version = change.version.as_deref().unwrap_or_default();
        let by = change.by.as_ref().map(|by| actor(by, version));
        let ended =
            change.until.map(|end| format!("ended after {}", age::between(change.time, end)));
        let notes: Vec<_> = change.note.iter().cloned().chain(ended).collect();

        let cells = [
            change.namespace.clone().into(),
            when.into(),
            cell(&change.target),
            Line::new().with(change.paint(), change.event),
            cell(&change.version),
            cell(&by),
            notes.join("; ").into(),
            change.object.clone().into(),
            cell(&change.url),
        ];
        table.row(cells.into_iter().skip(skip));
    }
    Ok(table.print(session.out, !args.no_headers)?)
}
