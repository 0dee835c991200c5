//! Writes the annotation `piped`, which remembers what the file said.
//!
//! A pipe has no revisions as Helm has, and kubectl stores only `belay`'s output. The next pipe and
//! the operator both read the annotation. A plain `kubectl apply` removes it by itself.

use std::collections::BTreeMap;

use belay_api::annotations::AnnotationKey;
use belay_render_rules::replicas;
use belay_workload::stored::piped::Piped;
use memchr::memmem::Finder;
use serde_json::Map;

use super::{annotations::build_edits, apply_and_verify};
use crate::{
    cluster::WorkloadKey,
    program::{
        decide::{Decisions, PodVerdicts},
        read::{Run, Workload},
    },
    report::Report,
    scan::{self, Object},
};

/// The annotation's value for each workload that gets it.
type Marks<'a> = BTreeMap<&'a WorkloadKey, String>;

/// Returns the marked `output`, or `None` if no workload gets the mark.
pub(super) fn add(
    run: &Run<'_>,
    decisions: &Decisions<'_>,
    output: &[u8],
    report: &mut Report,
) -> Option<Vec<u8>> {
    // The operator takes a marked image for one that has just run, which needs the cluster.
    let cli = &run.context.cli;
    if !run.is_pipe || cli.offline || cli.live.is_some() {
        return None;
    }

    let word = Finder::new("scaleTargetRef");
    let autoscalers = run.manifest.parse_objects(|body| word.find(body).is_some()).objects;
    let mut marks = Marks::new();
    for workload in run.non_hook_workloads() {
        let Some(key) = &workload.key else { continue };
        let piped = describe_file(workload, decisions);
        if !piped.images.is_empty() || is_scaled(run, workload, decisions, &autoscalers) {
            marks.insert(key, piped.to_annotation());
        }
    }
    if marks.is_empty() {
        return None;
    }
    if let Some(marked) = mark(run, &marks, output) {
        return Some(marked);
    }

    // Without the mark `belay` still keeps the running image, so such YAML fails no run.
    let (markable, others): (Marks<'_>, Marks<'_>) = marks
        .into_iter()
        .partition(|(key, value)| mark(run, &[(*key, value.clone())].into(), output).is_some());
    let key = cli.annotation_prefix.key(AnnotationKey::Piped);
    report.hint(others.keys().map(|workload| {
        format!(
            "{workload}: belay cannot add {key} to its annotations, so the next pipe will not know \
             what this file said. Write its metadata without YAML anchors and aliases"
        )
    }));
    mark(run, &markable, output)
}

fn describe_file(workload: &Workload<'_>, decisions: &Decisions<'_>) -> Piped {
    let replicas = workload.scanned.replicas.as_ref().and_then(|text| text.parse().ok());
    let mut piped = Piped { replicas, ..Piped::default() };
    if workload.followed_containers().next().is_none() {
        return piped;
    }

    let pod = decisions.pods.iter().find(|pod| pod.workload.key == workload.key);
    for (container, verdict) in pod.into_iter().flat_map(PodVerdicts::containers) {
        let Some(image) = container.image.as_deref().map(str::trim) else { continue };
        piped.images.insert(container.full_name(), image.to_owned());
        if verdict.is_accepted {
            piped.accepted.insert(image.to_owned());
        }
    }
    piped
}

/// Whether the workload needs the mark for its replicas. It has it not only while `belay` replaces
/// the count, or else `kubectl diff` would show a change whenever the autoscaler passes the file's.
fn is_scaled(
    run: &Run<'_>,
    workload: &Workload<'_>,
    decisions: &Decisions<'_>,
    autoscalers: &[Object],
) -> bool {
    if decisions.fields.iter().any(|field| field.keeps_replicas_of(workload)) {
        return true;
    }
    if workload.scanned.replicas.is_none() {
        return false;
    }

    let in_namespace = autoscalers
        .iter()
        .filter(|object| run.observed.object_ref(object).namespace == workload.namespace)
        .map(|object| &object.value);
    let kind = workload.scanned.kind.as_str();
    replicas::find_autoscaler(in_namespace, kind, workload.name()).is_some()
        || workload.piped.as_ref().is_some_and(|earlier| earlier.images.is_empty())
}

/// The earlier edits have moved the byte offsets, so this scans `output` again.
fn mark(run: &Run<'_>, marks: &Marks<'_>, output: &[u8]) -> Option<Vec<u8>> {
    let prefix = &run.context.cli.annotation_prefix;
    let manifest = scan::read(output, prefix.as_str().to_owned()).ok()?;

    let mut edits = Vec::new();
    for scanned in manifest.workloads.iter().filter(|scanned| !scanned.is_hook) {
        if let Some(key) = run.observed.workload_key(scanned)
            && let Some(value) = marks.get(&key)
        {
            let annotation = (prefix.key(AnnotationKey::Piped), value.as_str().into());
            edits.extend(build_edits(&manifest, scanned, Map::from_iter([annotation])));
        }
    }
    let advice = "";
    Some(apply_and_verify(&manifest, &edits, advice).ok()?.bytes.into_owned())
}
