//! What `deploy` and `rollback` say if the workload already has the requested version. That does
//! not mean that the version runs: its pods may be crashing while those of the last version serve.

use super::target::Target;
use crate::{
    facts::{history::has_never_started, serving::serving_instead, summary::TargetSummary},
    read::SnapshotParts,
};

pub(super) fn already_runs(name: &str, tag: &str) -> String {
    format!("unchanged: {name} already runs {tag}")
}

/// Reads the target's pods, if its status leaves open whether `tag` runs.
pub(super) async fn describe(target: &Target, tag: &str) -> String {
    let Target { cluster, snapshot, prefix, .. } = target;
    let name = &snapshot.name;
    let already_set = format!("unchanged: {name} is already set to {tag}");
    if has_never_started(snapshot.active_release()) {
        return already_set;
    }
    if !TargetSummary::from_status(snapshot.status()).is_unsettled() {
        return already_runs(name, tag);
    }

    let parts = SnapshotParts { pods: true, ..SnapshotParts::default() };
    let with_pods = cluster.read_snapshot(&snapshot.namespace, name, parts).await;
    if with_pods.pods.value().is_none() {
        return already_set;
    }

    match serving_instead(&with_pods, prefix).as_deref() {
        None => already_runs(name, tag),
        Some([]) => format!("{already_set}, but no pod is ready"),
        Some(serving) => {
            format!("{already_set}, but only pods of {} are ready", serving.join(" and "))
        }
    }
}
