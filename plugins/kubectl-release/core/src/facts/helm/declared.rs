//! Finds the image that a chart and its values declare.
//!
//! Belay updates the live image, but not the chart. A cluster that is rebuilt from the chart would
//! start the declared image, so users need to see how far behind it is.

use belay_api::AnnotationPrefix;
use belay_render_rules::history::ChartChange;
use serde_json::{Value, json};

use super::{
    ParsedRecord,
    chart::{UnknownChartImage, workload_as_rendered},
    release::HelmRelease,
};
use crate::facts::live::{LiveContainer, LiveWorkload, tag};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeclaredImage {
    /// The name of the Helm release.
    pub release: String,
    pub image: Result<String, UnknownChartImage>,
}

impl DeclaredImage {
    /// Finds the chart's image for a container, or `None` if Helm did not install the workload.
    pub fn find(
        helm_release: &HelmRelease,
        live: &LiveWorkload,
        container: &LiveContainer,
        prefix: &AnnotationPrefix,
    ) -> Option<Self> {
        match helm_release {
            HelmRelease::NotHelm => None,
            HelmRelease::Unreadable { name, why } => {
                Some(Self { release: name.clone(), image: Err(UnknownChartImage(why.clone())) })
            }
            HelmRelease::Release(record) => {
                let release = record.name.clone();
                let image = recorded_image(record, live, container, prefix).ok_or_else(|| {
                    let why = format!("the release {release} does not record the chart's image");
                    UnknownChartImage(why)
                });
                Some(Self { release, image })
            }
        }
    }

    /// The field `status.chart` of machine-readable output.
    pub fn to_json(&self) -> Value {
        match &self.image {
            Ok(image) => json!({ "release": self.release, "image": image, "tag": tag(image) }),
            Err(why) => json!({ "release": self.release, "unknown": why.to_string() }),
        }
    }
}

/// Returns the container's image in the chart, if Helm's record shows it for certain.
pub fn recorded_image(
    record: &ParsedRecord,
    live: &LiveWorkload,
    container: &LiveContainer,
    prefix: &AnnotationPrefix,
) -> Option<String> {
    let stored = record.history().current_objects().find(|stored| {
        let object = stored.object();
        object["kind"] == *live.kind && object["metadata"]["name"] == *live.name
    })?;
    let workload = workload_as_rendered(stored, prefix)?;
    let image =
        workload.containers.into_iter().find(|declared| declared.name == container.name)?.image;

    // The record may hold the live image instead of the chart's, because the post-renderer kept it
    // or because the chart reads it with `lookup`.
    let image_path = live.workload_kind().image_path(&container.name);
    if stored.change_of(&image_path, &image) != ChartChange::No {
        return None;
    }
    if record.looks_up_live_images() && !record.mentions(&tag(&image)) {
        return None;
    }
    Some(image)
}
