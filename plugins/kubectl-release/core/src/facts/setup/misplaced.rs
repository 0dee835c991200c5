//! Finds Belay's annotations on a pod template.
//!
//! Many charts offer only `podAnnotations`, but the operator reads only the annotations of the
//! workload itself. It then ignores the workload without any error.

use belay_api::{AnnotationPrefix, NextStep, annotations::AnnotationKey, shell::quote};
use belay_engine::advice::Suggestion;
use kube::{ResourceExt as _, api::DynamicObject};

use super::problem::SetupProblem;
use crate::facts::live::{parse_workload, pod_metadata};

/// Reports the annotations that are on the pod template, but not on the workload.
pub fn misplaced_annotations(
    object: &DynamicObject,
    prefix: &AnnotationPrefix,
) -> Option<SetupProblem> {
    let kind = parse_workload(object).kind;
    let annotations = &pod_metadata(object)?["annotations"];

    let mut keys = Vec::new();
    let mut assignments = Vec::new();
    for key in AnnotationKey::of_workloads().map(|key| prefix.key(key)) {
        if !object.annotations().contains_key(&key)
            && let Some(value) = annotations[&key].as_str()
        {
            assignments.push(quote(&format!("{key}={value}")).into_owned());
            keys.push(key);
        }
    }

    let subject = match keys.as_slice() {
        [] => return None,
        [key] => format!("{key} is"),
        _ => format!("{} are", keys.join(", ")),
    };
    let message = format!(
        "{subject} in the wrong place: only on the pod template, not on the {}; correct the chart, \
         or run Helm with --post-renderer belay, which copies such annotations",
        kind.as_str()
    );
    // Belay has updated it, so the post-renderer had copied the settings until Helm ran without it.
    let has = |key: &str| object.annotations().contains_key(key);
    if has(&prefix.key(AnnotationKey::Release)) && has("meta.helm.sh/release-name") {
        let advice = NextStep::Advice("upgrade again with --post-renderer belay");
        return Some(SetupProblem::certain(message, vec![advice.into()]));
    }

    let fix = format!(
        "kubectl annotate {} {} -n {} {}",
        kind.singular(),
        object.name_any(),
        object.namespace()?,
        assignments.join(" ")
    );
    Some(SetupProblem::certain(message, vec![Suggestion::Kubectl(fix)]))
}
