//! Step 5: `belay`'s own writes to the cluster. Neither restarts a pod.

use belay_api::annotations::AnnotationKey;
use belay_render_rules::{FetchError, handover};
use serde_json::Value;

use crate::{
    cluster::{Cluster, concurrently},
    program::{
        decide::Write,
        read::{Connection, Run},
    },
    report::Report,
};

/// A controller may reorder `managedFields` between the read and the patch, which then fails.
const HANDOVER_ATTEMPTS: usize = 3;

pub(super) fn carry_out(
    run: &Run<'_>,
    Connection { cluster, runtime }: &Connection,
    writes: &[Write<'_>],
    report: &mut Report,
) -> Result<(), String> {
    runtime.block_on(mark(run, cluster, writes, report))?;

    // If Helm 4 has called this process and is hidden, only its user knows whether it will write.
    let is_in_doubt =
        run.is_helm_4 && run.context.parent.helm().is_none() && !run.context.is_embedded();
    for write in writes.iter().filter(|write| !write.parts.is_empty()) {
        if run.context.is_writing() || is_in_doubt {
            runtime.block_on(hand_over(run, cluster, write, report))?;
        }
    }
    Ok(())
}

async fn mark(
    run: &Run<'_>,
    cluster: &Cluster,
    writes: &[Write<'_>],
    report: &mut Report,
) -> Result<(), String> {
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
            return Err(format!("--strict stops before Helm changes anything: {warning}"));
        }
        report.warn([warning]);
    }
    Ok(())
}

/// The error names a command that does the same, if `belay` cannot or may not.
async fn hand_over(
    run: &Run<'_>,
    cluster: &Cluster,
    Write { key, parts, .. }: &Write<'_>,
    report: &mut Report,
) -> Result<(), String> {
    let purposes: Vec<_> = parts.iter().map(ToString::to_string).collect();
    let purpose = purposes.join(" and ");
    let mut failure = String::new();

    for _ in 0..HANDOVER_ATTEMPTS {
        let found = cluster.workload(key, &run.context.cli.annotation_prefix).await;
        let found =
            found.map_err(|error| format!("read {key} again, so that {purpose}: {error}"))?;
        let Some(live) = found.and_then(|found| found.whole()) else { return Ok(()) };
        let operations = handover::patch(&live.value, key.kind, parts, &run.settings);
        if operations.is_empty() {
            return Ok(());
        }

        let patch = Value::from(operations);
        let written = if run.context.is_writing() {
            cluster.json_patch(key, &patch).await
        } else {
            Err(FetchError::Failed("belay sees no Helm, and so changes nothing".to_owned()))
        };
        let Err(error) = written else {
            report.notes.push(format!("{key}: belay edited its managedFields, so that {purpose}"));
            return Ok(());
        };
        failure = format!(
            "edit the managedFields of {key}, so that {purpose}: {error}. Run `{}`, which restarts \
             no pod, and upgrade again",
            key.patch_command("json", &patch, &run.settings)
        );
    }
    Err(failure)
}
