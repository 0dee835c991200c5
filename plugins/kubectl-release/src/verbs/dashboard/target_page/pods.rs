//! A target's pods, grouped by the version that they run.

use std::collections::BTreeMap;

use belay_engine::slim::Pod;

use super::{Badge, PageInputs};
use crate::facts::{live, pods::PodLine};

/// The pods that run one version.
pub(super) struct PodGroup {
    pub(super) version: String,
    pub(super) pods: Vec<PodRow>,
}

pub(super) struct PodRow {
    pub(super) name: String,
    pub(super) state: Badge,
    pub(super) info: String,
}

impl PageInputs<'_> {
    /// Returns the pods by their version, with those of the workload's own version first.
    pub(super) fn pods(&self) -> Vec<PodGroup> {
        let Some(followed) = self.first_container() else { return Vec::new() };
        let source = self.source();

        let mut by_version = BTreeMap::<String, Vec<PodRow>>::new();
        for pod in self.snapshot.pods.items() {
            let line = PodLine::from_pod(pod);
            let state = Badge::new(line.icon, line.status);
            let row = PodRow { name: line.name, state, info: line.info };
            let image = image_of(pod, &followed.name.name);
            let version = image.map(|image| live::describe_version(image, source.as_ref()));
            by_version.entry(version.unwrap_or_default()).or_default().push(row);
        }

        let mut groups: Vec<_> =
            by_version.into_iter().map(|(version, pods)| PodGroup { version, pods }).collect();
        groups.sort_by_key(|group| group.version != followed.version());
        groups
    }
}

fn image_of<'p>(pod: &'p Pod, container_name: &str) -> Option<&'p str> {
    let spec = pod.spec.as_ref()?;
    let mut containers = spec.containers.iter().chain(spec.init_containers.iter().flatten());
    containers.find(|container| container.name == container_name)?.image.as_deref()
}
