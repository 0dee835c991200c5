//! Asks the operator's status whether the chart's version waits for an approval.

use belay_api::{NamedValue as _, ReleaseTarget, target::Gate};
use belay_render_rules::{history::Change, kept::KeptImage};
use kube::Resource as _;

use crate::{cluster::Reference, program::observe::Observed};

/// The versions of a kept image's target that wait for an approval. They only refine a warning, so
/// there is no request without one, and a failed request counts as no such version.
pub(super) fn unapproved(observed: &Observed, kept: &KeptImage) -> Vec<String> {
    let Some(name) = &kept.target else { return Vec::new() };
    if kept.change == Change::No || !kept.is_behind_chart() {
        return Vec::new();
    }
    let target = Reference {
        api_version: &ReleaseTarget::api_version(&()),
        kind: &ReleaseTarget::kind(&()),
        namespace: &kept.namespace,
        name,
    };
    let Some(Ok(Some(target))) = observed.objects(&[target]).pop() else { return Vec::new() };
    let candidates = target.value["status"]["candidates"].as_array().into_iter().flatten();
    candidates
        .filter(|candidate| candidate["gate"] == Gate::Approval.as_str())
        .filter_map(|candidate| Some(candidate["tag"].as_str()?.to_owned()))
        .collect()
}
