//! Asks the operator's status whether the chart's version waits for an approval.

use std::collections::{BTreeMap, BTreeSet};

use belay_api::{NamedValue as _, ReleaseTarget, target::Gate};
use belay_render_rules::{history::Change, kept::KeptImage};
use kube::Resource as _;
use serde_json::Value;

use crate::{cluster::Reference, program::observe::Observed};

/// The versions that wait for an approval, by namespace and name of their target.
pub(super) struct Unapproved<'k>(BTreeMap<(&'k str, &'k str), Vec<String>>);

impl<'k> Unapproved<'k> {
    /// The answer only refines a warning. So there is no request without one, and a target that
    /// cannot be read gets the advice that works in any case.
    pub(super) fn read(observed: &Observed, kept: &'k [KeptImage]) -> Self {
        let warned =
            kept.iter().filter(|image| image.change != Change::No && image.is_behind_chart());
        let targets: BTreeSet<_> = warned.filter_map(target).collect();
        let api_version = &ReleaseTarget::api_version(&());
        let kind = &ReleaseTarget::kind(&());
        let references: Vec<_> = targets
            .iter()
            .map(|(namespace, name)| Reference { api_version, kind, namespace, name })
            .collect();
        let found = targets.into_iter().zip(observed.objects(&references));
        Self(found.filter_map(|(key, read)| Some((key, tags(&read.ok()??.value)))).collect())
    }

    pub(super) fn of(&self, image: &'k KeptImage) -> &[String] {
        target(image).and_then(|key| self.0.get(&key)).map_or(&[], Vec::as_slice)
    }
}

fn target(image: &KeptImage) -> Option<(&str, &str)> {
    Some((&image.namespace, image.target.as_deref()?))
}

fn tags(target: &Value) -> Vec<String> {
    let candidates = target["status"]["candidates"].as_array().into_iter().flatten();
    candidates
        .filter(|candidate| candidate["gate"] == Gate::Approval.as_str())
        .filter_map(|candidate| Some(candidate["tag"].as_str()?.to_owned()))
        .collect()
}
