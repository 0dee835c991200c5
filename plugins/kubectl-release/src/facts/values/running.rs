//! Finds the values with which an upgrade keeps the versions that run, before Belay owns an image.
//!
//! Until then, the post-renderer lets the chart's tag through. Helm does not record whether a value
//! came from a file or from `--set`, so the user's values file may have any older tag.

use serde_json::Value;

use super::{
    chart::{Chart, ChartContainer, subcharts},
    healthy::HealthyVersion,
    search::{Certainty, Search},
    slot::{Setting, Slot},
};
use crate::facts::outdated::ImageUse;

/// Returns the `KEY=VALUE` for `--set-string` with which the chart renders the image of `running`,
/// and with which the release's other containers keep the tags that Helm was given. It returns
/// `None` if the key of `running` is in doubt.
pub fn values_that_keep(
    running: &ImageUse,
    chart: &Chart,
    containers: &[ChartContainer],
) -> Option<Vec<String>> {
    let own = containers.iter().find(|container| {
        container.kind == running.kind.as_str()
            && container.workload == running.name
            && container.name == running.container
    })?;

    let mut settings = Vec::new();
    for slot in sure_slots(own, chart, containers)? {
        let version = HealthyVersion { image: running.image.parse().ok()?, is_fixed_tag: false };
        settings.extend(slot.settings(&version, &Value::Null, &chart.values).ok()?);
    }
    // An empty key for a digest needs no value.
    settings.retain(|Setting { key, value }| {
        !(value.is_empty() && key.text_in(&chart.values).is_empty())
    });

    let slots = containers.iter().filter_map(|other| sure_slots(other, chart, containers));
    for Slot { key, .. } in slots.flatten() {
        let value = key.text_in(&chart.supplied);
        if !value.is_empty() && settings.iter().all(|setting| setting.key != key) {
            settings.push(Setting { key, value });
        }
    }
    Some(settings.iter().map(Setting::for_helm).collect())
}

fn sure_slots(
    container: &ChartContainer,
    chart: &Chart,
    containers: &[ChartContainer],
) -> Option<Vec<Slot>> {
    let rendered = container.rendered.as_ref()?;
    let search = Search::new(chart, container, rendered.repository());
    let candidates = search.find_candidates(&subcharts(containers.iter()));
    if candidates.certainty == Certainty::Guessed { None } else { Some(candidates.slots) }
}
