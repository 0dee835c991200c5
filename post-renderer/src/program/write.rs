//! Step 5: makes `belay`'s own writes to the cluster, which prepare the workloads for Helm's.
//!
//! There are two, and neither restarts a pod. The annotation `helm-upgrade` lets a rollback of this
//! upgrade keep the version that runs now. An edit of `managedFields` lets Helm change or remove
//! what another field manager owns.

use belay_api::annotations::AnnotationKey;
use belay_render_rules::{FetchError, handover};
use serde_json::Value;

use crate::{
    cluster::{Cluster, concurrently},
    program::{
        decide::WorkloadPatches,
        process::error::WriteError,
        read::{Connection, Run},
    },
    report::Report,
};

/// How often a failed edit of `managedFields` is tried again although the workload has not changed.
const HANDOVER_RETRIES: usize = 2;

pub(super) fn carry_out(
    run: &Run<'_>,
    Connection { cluster, runtime }: &Connection,
    writes: &[WorkloadPatches<'_>],
    report: &mut Report,
) -> Result<(), WriteError> {
    // The step `decide` builds a mark only if Helm will write, so this needs no check of its own.
    runtime.block_on(mark_upgrade(run, cluster, writes, report))?;

    // Helm 4 rendered the input, but `belay` cannot see its process, so it cannot tell whether Helm
    // will write. `hand_over` then changes nothing, and gives the user the command instead.
    let is_helm_hidden =
        run.is_helm_4 && run.context.parent.helm().is_none() && !run.context.parent.embeds_helm();
    if !run.context.is_writing() && !is_helm_hidden {
        return Ok(());
    }

    for write in writes.iter().filter(|write| !write.parts.is_empty()) {
        runtime.block_on(hand_over(run, cluster, write, report))?;
    }
    Ok(())
}

/// Writes the annotation `helm-upgrade`. A failure is only a warning, except with `--strict`.
async fn mark_upgrade(
    run: &Run<'_>,
    cluster: &Cluster,
    writes: &[WorkloadPatches<'_>],
    report: &mut Report,
) -> Result<(), WriteError> {
    let name = run.context.cli.annotation_prefix.key(AnnotationKey::HelmUpgrade);
    let marks = writes.iter().filter_map(|write| Some((write.key, write.mark.as_ref()?)));
    let requests = marks
        .map(async |(key, mark)| (key, cluster.annotate(key, &name, &mark.to_annotation()).await));

    for (workload, result) in concurrently(requests).await {
        let Err(error) = result else {
            report.notes.push(format!(
                "{workload}: belay wrote the annotation {name}, so that a rollback of this upgrade \
                 leaves the version that runs now"
            ));
            continue;
        };

        let warning = format!(
            "write the annotation {name} on {workload}: {error}. Without it, a rollback of this \
             upgrade may bring an old image back for good"
        );
        if run.context.cli.strict {
            return Err(WriteError::Strict { warning });
        }
        report.warn([warning]);
    }
    Ok(())
}

/// Gives parts of a workload to another field manager. If `belay` cannot or may not do so, the
/// error names a command that does the same.
async fn hand_over(
    run: &Run<'_>,
    cluster: &Cluster,
    WorkloadPatches { key, parts, .. }: &WorkloadPatches<'_>,
    report: &mut Report,
) -> Result<(), WriteError> {
    let purposes: Vec<_> = parts.iter().map(ToString::to_string).collect();
    let purpose = purposes.join(" and ");

    let mut last_version = None;
    let mut retries = 0;
    loop {
        let workload = match cluster.read_workload(key, &run.context.cli.annotation_prefix).await {
            Ok(workload) => workload,
            Err(cause) => {
                return Err(WriteError::Read { workload: key.to_string(), purpose, cause });
            }
        };
        let Some(live) = workload.and_then(|workload| workload.whole_object()) else {
            return Ok(());
        };
        let operations = handover::patch(&live.value, key.kind, parts, &run.settings);
        if operations.is_empty() {
            return Ok(());
        }

        let patch = Value::from(operations);
        let result = if run.context.is_writing() {
            cluster.json_patch(key, &patch).await
        } else {
            Err(FetchError::Failed("belay sees no Helm, and so changes nothing".to_owned()))
        };
        let Err(cause) = result else {
            report.notes.push(format!("{key}: belay edited its managedFields, so that {purpose}"));
            return Ok(());
        };

        // The API server sorts `managedFields` by time, so any other write can move the entries and
        // make the patch fail. A retry after such a write does not count. `--timeout` still ends
        // the run if the writes never stop.
        let version = Some(live.value["metadata"]["resourceVersion"].clone());
        if version == last_version {
            retries += 1;
        }
        last_version = version;

        if !run.context.is_writing() || retries == HANDOVER_RETRIES {
            let command = key.patch_command("json", &patch, &run.settings);
            return Err(WriteError::Patch { workload: key.to_string(), purpose, cause, command });
        }
    }
}
