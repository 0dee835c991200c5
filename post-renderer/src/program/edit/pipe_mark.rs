//! Marks the workloads whose image `belay` has read from the cluster in a pipe.
//!
//! The operator may change an image after `belay` has read it, and before kubectl writes it. Without
//! the mark, the older image would look like a person's rollback. A plain `kubectl apply` removes the
//! mark by itself. Its value never changes, so that `kubectl diff` stays empty.

use belay_api::annotations::AnnotationKey;
use serde_json::Map;

use super::{annotations::build_edits, apply_and_verify};
use crate::{
    program::{
        decide::{Decisions, PodVerdicts},
        read::Run,
    },
    report::Report,
    scan,
};

/// Returns the marked `output`, or `None` if no workload gets the mark.
pub(super) fn add(
    run: &Run<'_>,
    decisions: &Decisions<'_>,
    output: &[u8],
    report: &mut Report,
) -> Option<Vec<u8>> {
    // The images in the file of `--live` may be of any age, so they did not just run.
    if !run.is_pipe || run.context.cli.live.is_some() {
        return None;
    }
    let pods: Vec<_> = decisions.pods.iter().filter(|pod| keeps_operators_images(pod)).collect();
    if pods.is_empty() {
        return None;
    }
    if let Some(marked) = mark(run, &pods, output) {
        return Some(marked);
    }

    // The mark only guards against a rare race, so YAML that cannot take it fails no run.
    let (markable, others): (Vec<_>, Vec<_>) =
        pods.into_iter().partition(|pod| mark(run, &[pod], output).is_some());
    let key = run.context.cli.annotation_prefix.key(AnnotationKey::Piped);
    report.hint(others.iter().map(|pod| {
        format!(
            "{}: belay cannot add {key} to its annotations, so an update during this apply would \
             count as rolled back. Write its metadata without YAML anchors and aliases",
            pod.workload
        )
    }));
    mark(run, &markable, output)
}

/// Whether `belay` keeps every followed image, and the operator has applied them. Marking another
/// image would turn a person's choice of it into an accident.
fn keeps_operators_images(pod: &PodVerdicts<'_>) -> bool {
    let workload = pod.workload;
    let Some(live) = workload.live() else { return false };
    let applied = live.applied().owned;

    let mut followed = pod
        .containers()
        .filter(|(container, _)| workload.followed_now.contains(&container.full_name()))
        .peekable();
    followed.peek().is_some()
        && followed.all(|(container, verdict)| {
            applied.contains(&container.full_name())
                && verdict.decision.image() == workload.live_image(container)
        })
}

/// The earlier edits have moved the byte offsets, so this scans `output` again.
fn mark(run: &Run<'_>, pods: &[&PodVerdicts<'_>], output: &[u8]) -> Option<Vec<u8>> {
    let prefix = &run.context.cli.annotation_prefix;
    let manifest = scan::read(output, prefix.as_str().to_owned()).ok()?;
    let annotations = Map::from_iter([(prefix.key(AnnotationKey::Piped), "true".into())]);

    let mut edits = Vec::new();
    for scanned in &manifest.workloads {
        let key = run.observed.workload_key(scanned);
        if !scanned.is_hook && pods.iter().any(|pod| pod.workload.key == key) {
            edits.extend(build_edits(&manifest, scanned, annotations.clone()));
        }
    }
    let advice = "";
    Some(apply_and_verify(&manifest, &edits, advice).ok()?.bytes.into_owned())
}
