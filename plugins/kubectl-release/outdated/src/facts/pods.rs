//! Tells the pods of the workloads that were checked from all others, such as those of an operator
//! that creates its pods itself.

use std::collections::BTreeSet;

use belay_engine::workload::WorkloadKind;
use kube::api::ObjectMeta;

use super::ImageUse;

/// The pods that belong to none of the listed workloads, or why they are unknown.
pub(crate) type UncheckedPods = Result<Vec<String>, String>;

/// The namespace, kind and name of each workload.
pub(crate) struct CheckedWorkloads<'a>(BTreeSet<(&'a str, &'a str, &'a str)>);

impl<'a> CheckedWorkloads<'a> {
    pub(crate) fn new(uses: &'a [ImageUse]) -> Self {
        let keys = uses.iter().map(|used| (&*used.namespace, used.kind.as_str(), &*used.name));
        Self(keys.collect())
    }

    pub(crate) fn has_pod(&self, pod: &ObjectMeta) -> bool {
        let mut owners = pod.owner_references.iter().flatten();
        let Some(owner) = owners.find(|owner| owner.controller == Some(true)) else { return false };

        // A ReplicaSet or a Job has the name of its workload, and then a hash or a time.
        let without_ending = owner.name.rsplit_once('-').map_or("", |(name, _)| name);
        let (kind, name) = match owner.kind.as_str() {
            "ReplicaSet" => (WorkloadKind::Deployment.as_str(), without_ending),
            "Job" => (WorkloadKind::CronJob.as_str(), without_ending),
            kind => (kind, owner.name.as_str()),
        };
        self.0.contains(&(pod.namespace.as_deref().unwrap_or_default(), kind, name))
    }
}
