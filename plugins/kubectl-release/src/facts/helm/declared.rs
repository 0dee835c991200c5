//! The image that a chart and its values declare, which a rebuilt cluster would start.

use belay_api::AnnotationPrefix;
use belay_render_rules::{chart::Workload, history::Change};
use serde_json::{Value, json};

use super::{Record, Source, chart::history};
use crate::facts::live::{Live, LiveContainer, tag};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Declared {
    /// The name of the Helm release.
    pub release: String,
    /// The image, or why it is unknown.
    pub image: Result<String, String>,
}

impl Declared {
    /// `None` if Helm did not install the workload.
    pub fn of(
        source: &Source,
        live: &Live,
        container: &LiveContainer,
        prefix: &AnnotationPrefix,
    ) -> Option<Self> {
        match source {
            Source::NotHelm => None,
            Source::Unread { name, why } => {
                Some(Self { release: name.clone(), image: Err(why.clone()) })
            }
            Source::Release(record) => Some(Self {
                release: record.name.clone(),
                image: image(record, live, container, prefix),
            }),
        }
    }

    /// The field `status.chart` of machine-readable output.
    pub fn to_json(&self) -> Value {
        match &self.image {
            Ok(image) => json!({ "release": self.release, "image": image, "tag": tag(image) }),
            Err(why) => json!({ "release": self.release, "unknown": why }),
        }
    }
}

fn image(
    record: &Record,
    live: &Live,
    container: &LiveContainer,
    prefix: &AnnotationPrefix,
) -> Result<String, String> {
    let unrecorded = || format!("the release {} does not record the chart's image", record.name);
    let history = history(&record.namespace, Some(record));
    let stored = history.current().find(|stored| {
        let object = stored.object();
        object["kind"] == *live.kind && object["metadata"]["name"] == *live.name
    });
    let stored = stored.ok_or_else(unrecorded)?;
    let workload = Workload::of_revision(stored, None, prefix).ok_or_else(unrecorded)?;
    let found = workload.containers.into_iter().find(|found| found.name == container.name);
    let image = found.ok_or_else(unrecorded)?.image;
    // Without a readable comment, this may be the live image that the post-renderer kept.
    match stored.change_of(&live.layout().image_path(&container.name), &image) {
        Change::No if !record.looks_up() || record.mentions(&tag(&image)) => Ok(image),
        _ => Err(unrecorded()),
    }
}
