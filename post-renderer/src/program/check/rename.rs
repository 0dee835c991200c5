//! Warns if a renamed workload is about to start on the chart's older version.
//!
//! To Helm, a rename deletes one workload and creates another. The new one has no live image that
//! `belay` could keep, and no Releases.

use belay_api::{annotations::AnnotationKey, shell::quote};
use belay_render_rules::{
    history::PreviousObject,
    jobs,
    kept::{Following, is_higher, is_same_product, is_same_version},
    review::skew::Advice,
};
use belay_workload::{WorkloadKind, image::ImageRef};
use serde_json::Value;

use crate::{
    cluster::ObjectRef,
    program::{
        decide::{Decisions, PodVerdicts},
        read::{Reader, Run},
    },
    report::Report,
};

pub(super) fn check(
    run: &Run<'_>,
    reader: &Reader,
    decisions: &Decisions<'_>,
    report: &mut Report,
) {
    let Ok(history) = &run.revisions.history else { return };
    let created: Vec<_> = decisions.pods.iter().filter(|pod| pod.workload.is_missing()).collect();
    if created.is_empty() {
        return;
    }

    let (deleted, references): (Vec<_>, Vec<_>) = history
        .current_objects()
        .map(|stored| (stored, ObjectRef::from_object(stored.object(), &run.observed.namespace)))
        .filter(|(_, reference)| is_deleted_workload(run, *reference))
        .unzip();
    let release_key = run.context.cli.annotation_prefix.key(AnnotationKey::Release);

    for (stored, read) in deleted.into_iter().zip(reader.read_objects(run.observed, &references)) {
        match read {
            // The operator sets this annotation with its first update.
            Ok(Some(live)) if live.value["metadata"]["annotations"][&release_key].is_string() => {
                for pod in &created {
                    if let Some(advice) = compare(run, pod, stored, &live.value) {
                        report.advise(advice);
                    }
                }
            }
            Ok(_) => {}
            Err(why) => report.hint([format!(
                "whether a renamed workload goes back to an older version is unknown: {why}"
            )]),
        }
    }
}

fn is_deleted_workload(run: &Run<'_>, stored: ObjectRef<'_>) -> bool {
    WorkloadKind::from_type_meta(stored.api_version, stored.kind).is_some()
        && !run.non_hook_workloads().any(|workload| workload.is(stored))
}

/// Compares the images of a workload that Helm creates with those of a `live` one that it deletes.
fn compare(
    run: &Run<'_>,
    created: &PodVerdicts<'_>,
    stored: PreviousObject<'_>,
    live: &Value,
) -> Option<Advice> {
    let PodVerdicts { workload, order, .. } = created;
    let (chart, running) = created.containers().find_map(|(container, verdict)| {
        let chart = verdict.decision.image().or(container.image.as_deref())?.trim();
        let running = jobs::images(live).into_iter().find(|running| {
            // The chart may do what it likes with a sidecar.
            let is_belays = workload.following(container) != Following::No
                || !stored.has_rendered(&running.path, &running.image.into());
            is_belays
                && is_same_product(order, running.image, chart)
                && !is_same_version(running.image, chart)
                && !is_higher(order, chart, running.image)
        })?;
        Some((chart, running.image))
    })?;

    let ObjectRef { kind, name, .. } = ObjectRef::from_object(live, "");
    let parsed: ImageRef = running.parse().ok()?;
    let sentence = format!(
        "{workload} starts with the chart's {chart}, but {kind} {name}, which the chart \
         drops, runs {running}. To keep that version, set the image's tag to {} in your values",
        quote(parsed.tag()?)
    );
    // With `--accept-image`, the user has asked for the chart's version.
    let is_accepted =
        run.settings.accept_image.covers(workload.scanned.kind.as_str(), workload.name());
    Some(Advice { is_harmful: !is_accepted, sentence })
}
