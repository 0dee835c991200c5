//! Finds the keys of a chart's values for the steps and commands that the plugin prints.
//!
//! Helm does not record whether a value came from a file or from `--set`. So the user's file may
//! have any older tag than the one that runs.

use std::collections::{BTreeMap, BTreeSet};

use belay_engine::image::ImageRef;
use serde_json::Value;

use super::{
    chart::{Chart, ChartContainer, may_be_about_image, subcharts},
    key::Key,
    search::{Certainty, Search},
    slot::{Affixes, HealthyVersion, Setting, Slot},
};
use crate::facts::helm::chart::ContainerId;

/// A key that gives workloads their pod annotations, such as `worker.podAnnotations`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PodAnnotationsKey {
    pub key: Key,
    /// Whether it reaches more than one workload.
    pub is_shared: bool,
}

/// What becomes of a tag that the chart renders without any value of the user's.
#[derive(Clone, Copy, PartialEq, Eq)]
enum DefaultTag {
    /// It goes on rising with the chart's version.
    Leave,
    Write,
}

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
    /// them is in doubt. With `is_mutable_tag`, the values also name the digests.
    pub fn values_for(
        &self,
        images: &[(ContainerId<'_>, &str)],
        is_mutable_tag: bool,
    ) -> Option<Vec<Setting>> {
        self.find_values(images, is_mutable_tag, DefaultTag::Leave)
    }

    /// Like [`Self::values_for`], but a later version of the chart renders these tags too.
    pub fn values_to_keep(&self, images: &[(ContainerId<'_>, &str)]) -> Option<Vec<Setting>> {
        let is_mutable_tag = false;
        self.find_values(images, is_mutable_tag, DefaultTag::Write)
    }

    fn find_values(
        &self,
        images: &[(ContainerId<'_>, &str)],
        is_mutable_tag: bool,
        default_tag: DefaultTag,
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

            let version = HealthyVersion { image: image.parse().ok()?, is_mutable_tag };
            for slot in self.sure_slots(container, rendered)? {
                let is_default =
                    *rendered == version.image && slot.key.text_in(&self.chart.supplied).is_empty();
                if is_default && default_tag == DefaultTag::Leave {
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

    /// Whether the container's tag is its chart's version, and not a value of the user's.
    pub fn has_tag_of_chart(&self, id: ContainerId<'_>) -> bool {
        let Some(container) = self.containers.get(&id) else { return false };
        let Some(tag) = container.rendered.as_ref().and_then(ImageRef::tag) else { return false };
        let versions = if container.is_in_subchart() {
            Vec::from_iter(&container.version_label)
        } else {
            vec![&self.chart.app_version, &self.chart.version]
        };

        let supplied = &self.chart.supplied;
        let mut keys = Key::default().leaves(supplied);
        keys.retain(may_be_about_image);
        versions.into_iter().map(|version| version.trim_start_matches('v')).any(|version| {
            !version.is_empty()
                && Affixes::between(version, tag).is_some()
                && !keys.iter().any(|key| key.text_in(supplied).contains(version))
        })
    }

    /// Returns the key that gives each container's workload its pod annotations, if its template
    /// shows that. A key that also reaches any other workload than these does not count.
    pub fn pod_annotations_keys(&self, ids: &[ContainerId<'_>]) -> Vec<Option<PodAnnotationsKey>> {
        // Belay reads no annotations of a Job or a Pod.
        let lasting =
            self.containers.values().filter(|found| !["Job", "Pod"].contains(&&*found.kind));
        let (in_subcharts, own): (Vec<&ChartContainer>, Vec<_>) =
            lasting.partition(|found| found.is_in_subchart());
        let mut by_template = BTreeMap::<_, BTreeSet<_>>::new();
        for ChartContainer { template, kind, workload, .. } in own {
            by_template.entry(template).or_default().insert((kind.as_str(), workload.as_str()));
        }

        let wanted: BTreeSet<_> = ids.iter().map(|id| (id.kind, id.workload)).collect();
        let mut only_keys = BTreeMap::new();
        let mut workload_counts = BTreeMap::<_, usize>::new();
        let mut reach_others = BTreeSet::new();
        for (template, workloads) in by_template {
            let keys = self.chart.templates.pod_annotations_keys(template);
            let has_others = !workloads.is_subset(&wanted);
            for key in keys.iter().flatten() {
                *workload_counts.entry(key.clone()).or_default() += workloads.len();
                if has_others || (key.is_global() && !in_subcharts.is_empty()) {
                    reach_others.insert(key.clone());
                }
            }
            if let Ok([Some(key)]) = <[_; 1]>::try_from(Vec::from_iter(keys)) {
                only_keys.insert(template, key);
            }
        }

        let keys = ids.iter().map(|id| {
            let container = self.containers.get(id).filter(|found| !found.is_in_subchart())?;
            let key =
                only_keys.get(&container.template).filter(|key| !reach_others.contains(key))?;
            Some(PodAnnotationsKey { key: key.clone(), is_shared: *workload_counts.get(key)? > 1 })
        });
        keys.collect()
    }

    fn sure_slots(&self, container: &ChartContainer, rendered: &ImageRef) -> Option<Vec<Slot>> {
        let search = Search::new(self.chart, container, rendered.repository());
        let candidates = search.find_candidates(&self.subcharts);
        if candidates.certainty == Certainty::Guessed { None } else { Some(candidates.slots) }
    }
}
