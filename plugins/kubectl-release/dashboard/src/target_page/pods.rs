//! A target's pods, grouped by the version that they run.

use belay_plugin_core::facts::{
    pods::{PodLine, followed_names},
    serving::pods_by_version,
};

use super::{badge::Badge, inputs::PageInputs};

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

        let names = followed_names(self.snapshot);
        let mut groups = Vec::new();
        for (version, pods) in pods_by_version(self.snapshot, &self.prefix).unwrap_or_default() {
            let rows =
                pods.into_iter().map(|pod| PodLine::from_pod(pod, &names)).map(|line| PodRow {
                    name: line.name,
                    state: Badge::new(line.icon, line.status),
                    info: line.info,
                });
            groups.push(PodGroup { version, pods: rows.collect() });
        }
        groups.sort_by_key(|group| group.version != followed.version());
        groups
    }
}
