//! Finds the values for the upgrade with which Belay starts to follow a workload.
//!
//! Until Belay owns an image, the post-renderer lets the chart's tag through. Helm does not record
//! whether a value came from a file or from `--set`, so the user's file may have any older tag.

use serde_json::Value;

use super::{
    chart::{Chart, ChartContainer, subcharts},
    healthy::HealthyVersion,
    search::{Certainty, Search},
    slot::{Setting, Slot},
};
use crate::facts::outdated::ImageUse;

/// Returns the `KEY=VALUE` for `--set-string` with which the chart renders the images in `running`,
/// and with which the release's other containers keep the tags that Helm was given. It returns
/// `None` if the key of one of those images is in doubt.
pub fn values_that_keep(
    running: &[&ImageUse],
    chart: &Chart,
    containers: &[ChartContainer],
) -> Option<Vec<String>> {
    let mut settings: Vec<Setting> = Vec::new();
    for used in running {
        for slot in sure_slots(find_container(used, containers)?, chart, containers)? {
            let version = HealthyVersion { image: used.image.parse().ok()?, is_fixed_tag: false };
            let mut own = slot.settings(&version, &Value::Null, &chart.values).ok()?;
            own.retain(|setting| settings.iter().all(|earlier| earlier.key != setting.key));
            settings.extend(own);
        }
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

/// Returns the key of the values that gives a workload its pod annotations, such as
/// `worker.podAnnotations`, if its template shows that.
pub fn pod_annotations_key(
    used: &ImageUse,
    chart: &Chart,
    containers: &[ChartContainer],
) -> Option<String> {
    let container = find_container(used, containers).filter(|found| !found.is_in_subchart())?;
    Some(chart.templates.pod_annotations_key(&container.template)?.to_string())
}

fn find_container<'c>(
    used: &ImageUse,
    containers: &'c [ChartContainer],
) -> Option<&'c ChartContainer> {
    containers.iter().find(|container| {
        container.kind == used.kind.as_str()
            && container.workload == used.name
            && container.name == used.container
    })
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
