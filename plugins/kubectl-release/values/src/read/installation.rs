//! Reads a Helm release together with the targets among its workloads.

use std::collections::BTreeSet;

use belay_api::{AnnotationPrefix, shell::quote};
use belay_plugin_core::{
    Cluster, Error,
    facts::{chart_values::chart, snapshot::NamespacedName},
    read::{
        SnapshotParts,
        fleet::{WorkloadName, workload_of},
    },
};
use belay_render_rules::record::Record;
use futures::{StreamExt as _, stream};

use crate::facts::Installation;

/// How many targets are read at once.
const CONCURRENCY: usize = 8;

/// Reads a Helm release and its targets.
pub(crate) async fn read_installation(
    cluster: &Cluster,
    release: &str,
    prefix: Option<&AnnotationPrefix>,
) -> Result<Installation, Error> {
    let (record, chart) = read_chart(cluster, release).await?;
    let containers = chart::containers(&record);

    let namespaces: BTreeSet<_> =
        containers.iter().map(|container| container.namespace.clone()).collect();
    let mut targets = Vec::new();
    for namespace in namespaces {
        let selector = None;
        for target in cluster.list_targets(Some(&namespace), selector).await? {
            let is_in_release = containers.iter().any(|container| {
                let workload = WorkloadName { kind: &container.kind, name: &container.workload };
                container.namespace == namespace && workload_of(&target) == Some(workload)
            });
            if is_in_release {
                targets.push(NamespacedName::from_object(&target));
            }
        }
    }

    let parts = SnapshotParts { releases: true, lease: true, ..SnapshotParts::default() };
    let reads: Vec<_> = targets
        .iter()
        .map(|target| cluster.read_snapshot(&target.namespace, &target.name, parts))
        .collect();
    let snapshots: Vec<_> = stream::iter(reads).buffered(CONCURRENCY).collect().await;
    Installation::new(&record, chart, containers, &snapshots, prefix, &cluster.flags)
}

async fn read_chart(cluster: &Cluster, release: &str) -> Result<(Record, chart::Chart), Error> {
    let namespace = &cluster.namespace;
    let secrets = cluster.read_helm_records(namespace, release).await?;
    let Some(decoded) = chart::Chart::decode(&secrets) else {
        let message = format!("there is no Helm release {release} in namespace {namespace}");
        let hint = cluster.flags.helm(format!("list -n {}", quote(namespace)));
        return Err(Error::not_found(message).with_hint(hint));
    };
    decoded.map_err(|why| Error::other(format!("read the Helm release {release}: {why}")))
}
