//! The field managers of a target's workload, with the fields that each one owns.

use belay_ownership::Ownership;
use belay_plugin_core::verbs::owners::{guess_tool, summarize_fields};
use kube::ResourceExt as _;

use super::inputs::PageInputs;

pub(super) struct OwnerRow {
    pub(super) manager: String,
    /// How it writes, and which tool it seems to be.
    pub(super) kind: String,
    pub(super) summary: String,
    pub(super) fields: Vec<String>,
}

impl PageInputs<'_> {
    pub(super) fn owners(&self) -> Vec<OwnerRow> {
        // A target that a pipeline deploys has no ReleaseTarget, and gets no such section.
        if self.snapshot.target().is_none() {
            return Vec::new();
        }
        let Some(workload) = self.snapshot.workload() else { return Vec::new() };
        let ownership = Ownership::decode(workload.managed_fields());

        let mut owners = Vec::new();
        for entry in ownership.entries() {
            let paths = entry.paths();
            let mut kind =
                vec![guess_tool(&entry), entry.operation().as_str(), entry.subresource()];
            kind.retain(|word| !word.is_empty());
            owners.push(OwnerRow {
                manager: entry.manager().to_owned(),
                kind: kind.join(" · "),
                summary: summarize_fields(&paths),
                fields: paths.iter().map(ToString::to_string).collect(),
            });
        }
        owners
    }
}
