//! Refuses a `helm upgrade --force` that would remove settings that were made with `kubectl`.
//!
//! With that flag, Helm replaces the whole workload, so only the chart's annotations remain.

use belay_api::{annotations::AnnotationKey, shell::quote};
use belay_render_rules::{ApplyMode, refusal::Refusal};

use crate::program::read::{Run, Workload};

/// Losing these is harmless: the operator restores a hold, and the other two count only once.
const DISPENSABLE: [AnnotationKey; 3] =
    [AnnotationKey::Hold, AnnotationKey::Allow, AnnotationKey::Adopt];

pub(super) fn find_refusals(run: &Run<'_>) -> Vec<Refusal> {
    // Helm itself refuses this flag under server-side apply, so nothing is lost there.
    if !run.settings.force_replace || run.settings.apply == ApplyMode::ServerSide {
        return Vec::new();
    }
    run.non_hook_workloads().filter_map(|workload| describe_lost_settings(run, workload)).collect()
}

fn describe_lost_settings(
    Run { context, settings, .. }: &Run<'_>,
    workload: &Workload<'_>,
) -> Option<Refusal> {
    let lost: Vec<_> = workload
        .set_by_hand()
        .filter(|(key, _)| !DISPENSABLE.contains(key))
        .map(|(key, value)| (context.cli.annotation_prefix.key(key), value))
        .collect();
    if lost.is_empty() {
        return None;
    }

    let workload = workload.key.as_ref()?;
    let lines: Vec<_> = lost.iter().map(|(key, value)| format!("`{key}: {value:?}`")).collect();
    let removals: Vec<_> = lost.iter().map(|(key, _)| format!("{key}-")).collect();
    let command = settings.cluster_flags.kubectl(format!(
        "annotate {} {} -n {}",
        quote(&format!("{}/{}", workload.kind.as_str().to_lowercase(), workload.name)),
        removals.join(" "),
        quote(&workload.namespace),
    ));
    Some(Refusal {
        object: workload.to_string(),
        problem: "--force (--force-replace) would remove settings that are not in the chart"
            .to_owned(),
        fix: format!(
            "Leave that flag out, or add {} to the chart's values. To drop them, run `{command}`",
            lines.join(" and ")
        ),
    })
}
