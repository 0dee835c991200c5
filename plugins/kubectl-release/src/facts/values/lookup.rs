//! Finds the keys of a chart's values for the steps and commands that the plugin prints.
//!
//! Helm does not record whether a value came from a file or from `--set`. So the user's file may
//! have any older tag than the one that runs.

use std::collections::{BTreeMap, BTreeSet};

use belay_engine::image::ImageRef;
use serde_json::Value;

use super::{
    chart::{Chart, ChartContainer, subcharts},
    healthy::HealthyVersion,
    key::Key,
    search::{Certainty, Search},
    slot::{Setting, Slot},
};
use crate::facts::helm::chart::ContainerId;

/// One revision of a chart, with its containers.
pub struct KeyLookup<'a> {
    chart: &'a Chart,
    containers: BTreeMap<ContainerId<'a>, &'a ChartContainer>,
    subcharts: BTreeSet<Key>,
}

impl<'a> KeyLookup<'a> {
    pub fn new(chart: &'a Chart, containers: &'a [ChartContainer]) -> Self {
        Self {
            chart,
            containers: containers.iter().map(|container| (container.id(), container)).collect(),
            subcharts: subcharts(containers.iter()),
        }
    }

    /// Returns the values with which the chart renders these images, or `None` if the key of one of
    /// them is in doubt. With `is_fixed_tag`, the values also name the digests.
    pub fn values_for(
        &self,
        images: &[(ContainerId<'_>, &str)],
        is_fixed_tag: bool,
    ) -> Option<Vec<Setting>> {
        let mut values = BTreeMap::new();
        let mut searched = BTreeSet::new();
        for &(id, image) in images {
            let container = *self.containers.get(&id)?;
            let rendered = container.rendered.as_ref()?;
            // A template may render hundreds of workloads, and each search reads all values.
            let ChartContainer { subchart, template, version_label, .. } = container;
            if !searched.insert((subchart, template, version_label, rendered.to_string(), image)) {
                continue;
            }

            let version = HealthyVersion { image: image.parse().ok()?, is_fixed_tag };
            for slot in self.sure_slots(container, rendered)? {
                // A tag that is left to the chart should go on rising with the chart's version.
                if *rendered == version.image && slot.key.text_in(&self.chart.supplied).is_empty() {
                    continue;
                }
                for setting in slot.settings(&version, &Value::Null, &self.chart.values).ok()? {
                    values.entry(setting.key).or_insert(setting.value);
                }
            }
        }

        // An empty key for a digest needs no value.
        values
            .retain(|key, value| !value.is_empty() || !key.text_in(&self.chart.values).is_empty());
        Some(values.into_iter().map(|(key, value)| Setting { key, value }).collect())
    }

    /// Returns the key that gives each container's workload its pod annotations, such as
    /// `worker.podAnnotations`, if its template shows that.
    pub fn pod_annotations_keys(&self, ids: &[ContainerId<'_>]) -> Vec<Option<Key>> {
        let mut by_template = BTreeMap::new();
        let keys = ids.iter().map(|id| {
            let container = self.containers.get(id).filter(|found| !found.is_in_subchart())?;
            let find = || self.chart.templates.pod_annotations_key(&container.template);
            by_template.entry(container.template.clone()).or_insert_with(find).clone()
        });
        keys.collect()
    }

    fn sure_slots(&self, container: &ChartContainer, rendered: &ImageRef) -> Option<Vec<Slot>> {
        let search = Search::new(self.chart, container, rendered.repository());
        let candidates = search.find_candidates(&self.subcharts);
        if candidates.certainty == Certainty::Guessed { None } else { Some(candidates.slots) }
    }
}
