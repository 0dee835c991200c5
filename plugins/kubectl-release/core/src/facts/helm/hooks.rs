//! Asks `belay`'s rule about the hooks in the record of an installed Helm release.

use belay_api::AnnotationPrefix;
use belay_engine::{image::ImageRef, order::Order};
use belay_render_rules::{chart::ChartWorkload, hook_risk::Surroundings};

use super::{ParsedRecord, chart::is_from_chart, record::Record, review::chart_workloads};
use crate::facts::live::LiveWorkload;

/// Whether a hook keeps `belay` from stripping in the next upgrade, if the chart stays the same.
pub(super) fn has_risky_hook(
    record: &ParsedRecord,
    live: &LiveWorkload,
    prefix: &AnnotationPrefix,
) -> bool {
    if record.upgrade_hooks.is_empty() {
        return false;
    }

    let workloads = chart_workloads(record, &[live], prefix);
    let is_followed = &|namespace: &str, stored: &str| {
        let neighbours = workloads.iter().filter(|workload| workload.namespace == namespace);
        let mut followed = neighbours.flat_map(ChartWorkload::followed);
        followed.any(|container| stands_for(record, stored, &container.image))
    };

    let is_upgrade = Some(true);
    let surroundings =
        Surroundings { namespace: &record.namespace, objects: record.all_objects(), is_followed };
    surroundings.find_risk_before_apply(is_upgrade).is_some()
}

/// Whether a hook's stored image is the chart's `followed` one. Helm 4 stores a hook with the
/// version that `belay` gave it, which shows in a tag or digest that is nowhere in the chart.
fn stands_for(record: &Record, stored: &str, followed: &str) -> bool {
    if stored == followed {
        return true;
    }

    let Ok(in_hook) = stored.parse::<ImageRef>() else { return false };
    let Ok(in_chart) = followed.parse::<ImageRef>() else { return false };
    let is_pinned = in_hook.digest().is_some() && in_hook.tag() == in_chart.tag();
    in_hook.repository().is_mirror_ignoring_prefix(in_chart.repository())
        && !in_hook.is_other_variant(&in_chart, &Order::default())
        && (is_pinned || !is_from_chart(record, stored))
}
