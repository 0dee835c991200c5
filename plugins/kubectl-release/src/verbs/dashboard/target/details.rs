//! The key facts of a target, such as its version and its source.

use belay_api::annotations::AnnotationKey;
use belay_engine::annotations::Source;

use super::PageInputs;

pub(super) struct KeyFact {
    pub(super) label: &'static str,
    pub(super) value: String,
    pub(super) note: String,
}

impl PageInputs<'_> {
    pub(super) fn details(&self) -> Vec<KeyFact> {
        let mut details = Vec::new();
        let mut add = |label, value, note| details.push(KeyFact { label, value, note });

        let current = self.snapshot.status().and_then(|status| status.current.clone());
        if let Some(container) = self.first_container() {
            add("Version", container.tag(), container.image.clone());
        } else if let Some(current) = current {
            add("Version", current.tag.unwrap_or_default(), current.image.unwrap_or_default());
        }

        if let Some(live) = &self.live {
            let replicas = live.replicas;
            let value = if live.has_replicas() {
                format!("{} of {} available", replicas.available, replicas.wanted)
            } else {
                live.kind.clone()
            };
            add("Workload", value, live.resource.clone());
        }
        if let Some(repository) = self.annotation(AnnotationKey::Repo) {
            let range = self.annotation(AnnotationKey::Range).map(|range| format!("range {range}"));
            add("Source", Source::describe(repository), range.unwrap_or_default());
        }
        if let Some(container) = self.first_container() {
            let managers = container.managers().join(", ");
            let value = if managers.is_empty() { "nobody".to_owned() } else { managers };
            add("Owner of the image", value, format!("container {}", container.name));
        }
        if let Some(group) = &self.snapshot.group {
            add("Group", group.name.clone(), group.others(&self.snapshot.name).unwrap_or_default());
        }
        details
    }
}
