//! What Helm's record of a release says about the chart's values, and about the containers that the
//! chart rendered from them.

use std::collections::{BTreeMap, BTreeSet};

use belay_api::AnnotationPrefix;
use belay_connect::helm_record::InvalidRecord;
use belay_engine::{annotations::ContainerName, image::ImageRef};
use belay_render_rules::{chart::ChartWorkload, jobs};
use k8s_openapi::{ByteString, api::core::v1::Secret};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{
    key::{Key, merge},
    templates::Templates,
};
use crate::facts::helm::{
    Record,
    chart::{ContainerId, history_of, readable_objects, workload_as_rendered},
    record,
};

/// The values and templates of one revision. The values may be secret and must not be printed.
#[derive(Debug, Clone, Deserialize)]
#[serde(from = "StoredRelease")]
pub struct Chart {
    /// The chart's own values. Helm adds those of each subchart that `Chart.yaml` lists, under its
    /// alias.
    pub defaults: Value,
    /// What Helm got from files and `--set`.
    pub supplied: Value,
    /// Both together, as the templates saw them.
    pub values: Value,
    /// The outermost lists among those that may hold an image.
    pub lists: BTreeSet<Key>,
    pub version: String,
    pub app_version: String,
    /// The main chart's templates. Helm does not store those of subcharts.
    pub templates: Templates,
    hooks: Vec<StoredHook>,
}

impl Chart {
    /// Decodes the deployed revision, because a failed one may have other values. If no revision is
    /// deployed, it takes the newest. `secrets` are Helm's records, newest first.
    pub fn decode(secrets: &[Secret]) -> Option<Result<(Record, Self), InvalidRecord>> {
        let secret = secrets.last()?;
        // The record is decoded twice, because `Record` does not keep the structure of the values.
        Some(record::decode(secret).and_then(|record| Ok((record, record::decode(secret)?))))
    }

    /// Whether `key` is empty, and a template may take `other` in its place.
    pub fn falls_back(&self, key: &Key, other: &Key) -> bool {
        key.text_in(&self.values).is_empty() && self.templates.reads_together(key, other)
    }

    /// Whether the release's values have this key, or a template names it.
    pub fn has_key(&self, key: &Key) -> bool {
        key.value_in(&self.values).is_some() || self.templates.mentions(key)
    }

    /// Whether the chart is known to use anything under this top-level key.
    pub fn uses_top_level_key(&self, key: &Key) -> bool {
        key.is_global() || key.value_in(&self.defaults).is_some() || self.templates.mentions(key)
    }
}

/// A container in the release's manifest.
#[derive(Debug, Clone)]
pub struct ChartContainer {
    pub kind: String,
    pub namespace: String,
    pub workload: String,
    pub name: ContainerName,
    /// The image that the chart rendered, if the record shows it.
    pub rendered: Option<ImageRef>,
    /// The key under which its subchart's values are. It is empty for the main chart.
    pub subchart: Key,
    /// Its template's path in its chart, such as `templates/web.yaml`.
    pub template: String,
    /// The label `app.kubernetes.io/version`, the only trace of a subchart's `appVersion`.
    pub version_label: Option<String>,
    /// Whether it is in a hook, Job or CronJob, to which the post-renderer gives a workload's
    /// image.
    pub is_job: bool,
}

impl ChartContainer {
    pub fn id(&self) -> ContainerId<'_> {
        let Self { kind, workload, name, .. } = self;
        ContainerId { kind, workload, list: name.list_field(), name: &name.name }
    }

    pub fn is_in_subchart(&self) -> bool {
        self.subchart != Key::default()
    }
}

/// The containers of a revision's manifest, with the images from before the post-renderer.
pub fn containers(record: &Record) -> Vec<ChartContainer> {
    let template_paths = template_paths(&record.manifest);
    let history = history_of(record);

    let mut containers = Vec::new();
    for stored in history.current_objects() {
        // The prefix affects only the workload's settings, which are not used here.
        let Some(workload) = workload_as_rendered(stored, &AnnotationPrefix::default()) else {
            continue;
        };

        let path = template_paths.get(&object_key(stored.object())).copied().unwrap_or_default();
        containers.extend(containers_of(workload, stored.object(), path));
    }
    containers
}

/// The containers of a revision's hooks. Helm 4 stores hooks as the post-renderer has left them, so
/// an image may be one that a workload ran, and not the chart's.
pub fn hook_containers(chart: &Chart, namespace: &str) -> Vec<ChartContainer> {
    let mut containers = Vec::new();
    for hook in &chart.hooks {
        for object in readable_objects(&hook.manifest) {
            if let Some(workload) =
                ChartWorkload::from_object(&object, namespace, &AnnotationPrefix::default())
            {
                containers.extend(containers_of(workload, &object, &hook.path));
            }
        }
    }
    containers
}

fn containers_of(workload: ChartWorkload, object: &Value, path: &str) -> Vec<ChartContainer> {
    // In `shop/charts/api/templates/web.yaml`, the part before `/templates/` names the main chart
    // `shop`, and then each subchart after a `/charts/`.
    let (charts, template) = path.split_at(path.find("/templates/").unwrap_or(0));
    let label = &object["metadata"]["labels"]["app.kubernetes.io/version"];

    let containers = workload.containers.into_iter().map(|container| ChartContainer {
        kind: workload.kind.clone(),
        namespace: workload.namespace.clone(),
        workload: workload.name.clone(),
        name: container.name,
        rendered: container.image.parse().ok(),
        subchart: Key::from_names(charts.split("/charts/").skip(1)),
        template: template.trim_start_matches('/').to_owned(),
        version_label: label.as_str().map(str::to_owned),
        is_job: jobs::takes_image_from_workload(object),
    });
    containers.collect()
}

/// The keys of the subcharts that have containers.
pub fn subcharts<'c>(containers: impl Iterator<Item = &'c ChartContainer>) -> BTreeSet<Key> {
    containers.map(|container| container.subchart.clone()).collect()
}

/// Returns the template of each object, such as `shop/charts/api/templates/web.yaml`, by the
/// object's [`object_key`].
fn template_paths(manifest: &str) -> BTreeMap<String, &str> {
    let mut paths = BTreeMap::new();
    for document in manifest.split("\n---") {
        if let Some(path) = document.lines().find_map(|line| line.strip_prefix("# Source: ")) {
            paths
                .extend(readable_objects(document).iter().map(|object| (object_key(object), path)));
        }
    }
    paths
}

/// Identifies an object within a manifest.
fn object_key(object: &Value) -> String {
    let metadata = &object["metadata"];
    format!("{} {} {}", object["kind"], metadata["namespace"], metadata["name"])
}

#[derive(Deserialize)]
struct StoredRelease {
    chart: StoredChart,
    #[serde(default)]
    config: Value,
    hooks: Option<Vec<StoredHook>>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
struct StoredHook {
    path: String,
    manifest: String,
}

#[derive(Deserialize)]
struct StoredChart {
    #[serde(default)]
    metadata: Value,
    #[serde(default)]
    values: Value,
    templates: Option<Vec<StoredTemplate>>,
}

#[derive(Deserialize)]
struct StoredTemplate {
    name: String,
    data: Option<ByteString>,
}

impl From<StoredRelease> for Chart {
    fn from(release: StoredRelease) -> Self {
        let defaults = mapping_or_empty(release.chart.values);
        let supplied = mapping_or_empty(release.config);
        let mut values = defaults.clone();
        merge(&mut values, &supplied);

        let mut leaves = Key::default().leaves(&values);
        leaves.retain(may_be_about_image);

        let files = release.chart.templates.into_iter().flatten().map(|template| {
            let text = String::from_utf8_lossy(&template.data.unwrap_or_default().0).into_owned();
            (template.name, text)
        });
        let app_version = release.chart.metadata["appVersion"].as_str().unwrap_or_default();
        Self {
            defaults,
            supplied,
            values,
            lists: leaves.iter().filter_map(Key::enclosing_list).collect(),
            version: release.chart.metadata["version"].as_str().unwrap_or_default().to_owned(),
            app_version: app_version.to_owned(),
            templates: Templates::new(files.collect()),
            hooks: release.hooks.unwrap_or_default(),
        }
    }
}

/// Whether a key has one of the words by which the search recognises an image or its version.
pub(super) fn may_be_about_image(key: &Key) -> bool {
    let text = key.to_string().to_lowercase();
    let words = ["image", "repo", "tag", "version", "digest", "sha"];
    words.iter().any(|word| text.contains(word))
}

fn mapping_or_empty(values: Value) -> Value {
    if values.is_object() { values } else { json!({}) }
}
