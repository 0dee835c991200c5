//! The rows of a timeline for the holds and freezes that are still in force. Those that have ended
//! are logged in Releases, but these must be read from the workloads and the namespaces.

use std::collections::BTreeMap;

use belay_api::{
    AnnotationPrefix, annotations::AnnotationKey, conditions::find, target::TargetStatus,
};
use belay_engine::{
    annotations::{annotation, stops_updates},
    stored::held_by::HoldRecord,
};
use futures::future::join_all;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Namespace;
use kube::ResourceExt as _;

use crate::{
    Cluster,
    facts::{
        live::LiveWorkload,
        snapshot::{Fleet, Snapshot, prefix_of},
        state::outages,
        timeline::{Timeline, TimelineRow},
    },
    read::api::api_resource,
};

#[derive(Default)]
pub(super) struct CurrentHolds {
    pub(super) rows: Vec<TimelineRow>,
    /// What could not be read, and why.
    pub(super) read_failures: Vec<String>,
}

/// Returns the timeline of one target, including its own hold and its outage if they still last.
pub fn timeline_of(snapshot: &Snapshot, prefix: &AnnotationPrefix) -> Vec<TimelineRow> {
    let Snapshot { namespace, name, releases, rollbacks, .. } = snapshot;
    let live = snapshot.live(prefix);
    let status = snapshot.status();
    let hold =
        status.and_then(|status| own_hold_row(namespace, name, status, live.as_ref(), prefix));
    let outage = snapshot.target().and_then(outages::current_row);
    let mut timeline = Timeline::new(rollbacks.values(), hold.into_iter().chain(outage).collect());
    for release in releases.values() {
        timeline.add_release(release, prefix);
    }
    timeline.into_rows()
}

/// Returns the row for a target's own hold, if it has one.
fn own_hold_row(
    namespace: &str,
    name: &str,
    status: &TargetStatus,
    workload: Option<&LiveWorkload>,
    prefix: &AnnotationPrefix,
) -> Option<TimelineRow> {
    // A freeze also sets the condition `Held`, but only a target's own hold sets this field.
    let has_own_hold = status.hold.is_some();
    if !has_own_hold {
        return None;
    }

    let since = held_since(status)?;
    let record = workload.and_then(|workload| workload.hold_record(prefix));
    Some(TimelineRow::from_hold(namespace.to_owned(), Some(name.to_owned()), record, since))
}

pub(super) fn held_since(status: &TargetStatus) -> Option<Timestamp> {
    find(&status.conditions, "Held").map(|held| held.last_transition_time.0)
}

impl CurrentHolds {
    pub(super) async fn read(
        cluster: &Cluster,
        fleet: &Fleet,
        prefix_flag: Option<&AnnotationPrefix>,
    ) -> Self {
        let mut holds = Self::default();

        // A freeze shows as a hold on every target, so only a namespace with a held target can be
        // frozen. For each of those, keep the annotation prefix and since when a target is held.
        let mut namespaces = BTreeMap::new();
        for listed in &fleet.targets {
            let Some(status) = listed.status() else { continue };
            let Some(since) = held_since(status) else { continue };
            let target = &listed.target.value;
            let namespace = target.namespace().unwrap_or_default();
            let prefix = prefix_of(target, prefix_flag);

            if let Some(row) =
                own_hold_row(&namespace, &target.name_any(), status, listed.live(), &prefix)
            {
                let version = status.current.as_ref().and_then(|current| current.tag.clone());
                holds.rows.push(TimelineRow { version, ..row });
                if let Some(why) = listed.live.unknown_reason() {
                    holds
                        .read_failures
                        .push(format!("who set a hold is unknown: {}", why.describe()));
                }
            }
            namespaces.insert(namespace, (prefix, since));
        }

        let kind = api_resource::<Namespace>();
        let reads = join_all(namespaces.keys().map(|name| cluster.get(&kind, None, name))).await;
        for ((name, (prefix, since)), read) in namespaces.into_iter().zip(reads) {
            match read {
                Ok(Some(namespace)) => {
                    let hold = annotation(&namespace.metadata, &prefix, AnnotationKey::Hold);
                    if hold.is_some_and(stops_updates) {
                        let record = HoldRecord::from_namespace(&namespace.metadata, &prefix);
                        holds.rows.push(TimelineRow::from_freeze(name, record, since));
                    }
                }
                Ok(None) => {}
                Err(error) => {
                    holds.read_failures.push(format!("a freeze is unknown: {}", error.message));
                }
            }
        }

        holds.read_failures.dedup();
        holds
    }
}
