//! The key facts of a target, such as its version and its source.

use belay_api::annotations::{AnnotationKey, Mode};
use belay_engine::{annotations::Source, support::commits};
use belay_plugin_core::facts::{live::LiveContainer, serving::serving_versions};

use super::inputs::PageInputs;
use crate::words::list_versions;

pub(super) struct KeyFact {
    pub(super) label: &'static str,
    pub(super) value: String,
    pub(super) note: String,
}

impl KeyFact {
    fn new(label: &'static str, value: String, note: String) -> Self {
        Self { label, value, note }
    }
}

impl PageInputs<'_> {
    fn version_fact(&self, container: &LiveContainer) -> KeyFact {
        let wanted = container.version();
        let Some(serving) = serving_versions(self.snapshot, &self.prefix) else {
            return KeyFact::new("Version in the workload", wanted, container.image.clone());
        };

        let note = if serving.contains(&wanted) {
            container.image.clone()
        } else {
            format!("No pod of {} serves.", commits::shorten(&wanted))
        };
        KeyFact::new("Serving", list_versions(&serving), note)
    }

    pub(super) fn details(&self) -> Vec<KeyFact> {
        let mut details = Vec::new();

        let current = self.snapshot.status().and_then(|status| status.current.clone());
        if let Some(container) = self.first_container() {
            details.push(self.version_fact(container));
        } else if let Some(current) = current {
            let tag = current.tag.unwrap_or_default();
            details.push(KeyFact::new(
                "Version in the workload",
                tag,
                current.image.unwrap_or_default(),
            ));
        }

        if let Some(live) = &self.view.live {
            let value = if live.has_replicas() {
                format!("{} of {} available", live.replicas.available, live.replicas.wanted)
            } else {
                live.kind.clone()
            };
            details.push(KeyFact::new("Workload", value, live.resource.clone()));
        }

        if self.view.annotation(AnnotationKey::Mode) == Some(Mode::MANUAL) {
            let note = "only a person or a CI job names a version".to_owned();
            details.push(KeyFact::new("Source", "manual mode".to_owned(), note));
        } else if let Some(repository) = self.view.annotation(AnnotationKey::Repo) {
            let range =
                self.view.annotation(AnnotationKey::Range).map(|range| format!("range {range}"));
            let source = Source::describe(repository);
            details.push(KeyFact::new("Source", source, range.unwrap_or_default()));
        }

        if let Some(container) = self.first_container() {
            let managers = container.managers().join(", ");
            let value = if managers.is_empty() { "nobody".to_owned() } else { managers };
            let note = format!("container {}", container.name);
            details.push(KeyFact::new("Owner of the image", value, note));
        }

        if let Some(group) = &self.snapshot.group {
            let others = group.list_others(&self.snapshot.name).unwrap_or_default();
            details.push(KeyFact::new("Group", group.name.clone(), others));
        }
        details
    }
}
