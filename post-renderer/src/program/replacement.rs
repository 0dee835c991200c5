//! Warns of the settings that a replacing upgrade removes, because they are not in the chart.

use belay_api::{annotations::AnnotationKey, shell::quote};
use belay_render_rules::Apply;

use crate::{
    program::{Context, decide::Decisions},
    scan::{Manifest, Target},
};

/// The operator restores a hold, and the other two count only once.
const DISPENSABLE: [AnnotationKey; 3] =
    [AnnotationKey::Hold, AnnotationKey::Allow, AnnotationKey::Adopt];

pub(super) fn warnings(
    context: &Context,
    manifest: &Manifest<'_>,
    Decisions { observed, settings, .. }: &Decisions,
) -> Vec<String> {
    if !settings.force || settings.apply == Apply::ServerSide {
        return Vec::new();
    }
    let warning = |target: &Target| {
        let lost: Vec<_> = observed.set_by_hand(context, target).collect();
        if lost.iter().all(|(key, _)| DISPENSABLE.contains(key)) {
            return None;
        }
        let workload = observed.key(target)?;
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
    manifest.targets.iter().filter(|target| !target.hook).filter_map(warning).collect()
}
