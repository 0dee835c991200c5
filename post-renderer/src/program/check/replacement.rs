//! Warns if `helm upgrade --force` is about to remove settings that were made with `kubectl`.
//!
//! With that flag, Helm replaces the whole workload, so only the chart's annotations remain.

use belay_api::{annotations::AnnotationKey, shell::quote};
use belay_render_rules::ApplyMode;

use crate::program::read::{Run, Workload};

/// Losing these is harmless: the operator restores a hold, and the other two count only once.
const DISPENSABLE: [AnnotationKey; 3] =
    [AnnotationKey::Hold, AnnotationKey::Allow, AnnotationKey::Adopt];

pub(super) fn find_warnings(run: &Run<'_>) -> Vec<String> {
    // Helm itself refuses this flag under server-side apply, so nothing is lost there.
    if !run.settings.force_replace || run.settings.apply == ApplyMode::ServerSide {
        return Vec::new();
    }
    run.non_hook_workloads().filter_map(|workload| describe_lost_settings(run, workload)).collect()
}

fn describe_lost_settings(
    Run { context, settings, .. }: &Run<'_>,
    workload: &Workload<'_>,
) -> Option<String> {
    let lost: Vec<_> = workload.set_by_hand().collect();
    if lost.iter().all(|(key, _)| DISPENSABLE.contains(key)) {
        return None;
    }

    let workload = workload.key.as_ref()?;
    let assignments = lost.iter().map(|(key, value)| {
        quote(&format!("{}={value}", context.cli.annotation_prefix.key(*key))).into_owned()
    });
    Some(format!(
        "{workload}: --force (--force-replace) removes settings that are not in the chart. Put \
         them there, or afterwards run `kubectl annotate --overwrite {} {} -n {}{}`",
        quote(&format!("{}/{}", workload.kind.as_str().to_lowercase(), workload.name)),
        assignments.collect::<Vec<_>>().join(" "),
        quote(&workload.namespace),
        settings.cluster_flags.for_kubectl(),
    ))
}
