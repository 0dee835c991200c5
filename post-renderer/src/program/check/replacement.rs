//! Warns of the settings that a replacing upgrade removes, because they are not in the chart.

use belay_api::{annotations::AnnotationKey, shell::quote};
use belay_render_rules::Apply;

use crate::program::read::{Run, Workload};

/// The operator restores a hold, and the other two count only once.
const DISPENSABLE: [AnnotationKey; 3] =
    [AnnotationKey::Hold, AnnotationKey::Allow, AnnotationKey::Adopt];

pub(super) fn warnings(run: &Run<'_>) -> Vec<String> {
    let Run { context, settings, .. } = run;
    if !settings.force || settings.apply == Apply::ServerSide {
        return Vec::new();
    }
    let warning = |workload: &Workload<'_>| {
        let lost: Vec<_> = workload.set_by_hand().collect();
        if lost.iter().all(|(key, _)| DISPENSABLE.contains(key)) {
            return None;
        }
        let workload = workload.key.as_ref()?;
        let assignment = |(key, value): &(AnnotationKey, &str)| {
            quote(&format!("{}={value}", context.cli.annotation_prefix.key(*key))).into_owned()
        };
        Some(format!(
            "{workload}: --force (--force-replace) removes settings that are not in the chart. Put \
             them there, or afterwards run `kubectl annotate --overwrite {} {} -n {}{}`",
            quote(&format!("{}/{}", workload.kind.as_str().to_lowercase(), workload.name)),
            lost.iter().map(assignment).collect::<Vec<_>>().join(" "),
            quote(&workload.namespace),
            settings.cluster_flags,
        ))
    };
    run.lasting().filter_map(warning).collect()
}
