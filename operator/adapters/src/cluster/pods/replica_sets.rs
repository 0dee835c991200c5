//! Finds the ReplicaSet of a Deployment's current pod template.

use std::collections::BTreeMap;

use belay_engine::{
    annotations::ContainerName, observed::WorkloadFacts, slim::ReplicaSet,
    workload::REVISION_ANNOTATION,
};

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ReplicaSetFacts {
    pub(super) uid: String,
    pub(super) revision: i64,
    /// The image of each container, init containers included.
    pub(super) images: BTreeMap<ContainerName, String>,
}

impl ReplicaSetFacts {
    /// Returns the facts of a ReplicaSet, or `None` if the Deployment does not own it.
    pub(super) fn owned_by(set: &ReplicaSet, deployment_uid: &str) -> Option<Self> {
        let metadata = &set.metadata;
        let owners = metadata.owner_references.as_deref().unwrap_or_default();
        let is_owned = owners
            .iter()
            .any(|owner| owner.controller == Some(true) && owner.uid == deployment_uid);
        if !is_owned {
            return None;
        }

        let annotations = metadata.annotations.as_ref();
        let revision = annotations.and_then(|annotations| annotations.get(REVISION_ANNOTATION));
        let containers = set.spec.pod()?.containers().into_iter();
        Some(Self {
            uid: metadata.uid.clone()?,
            revision: revision.and_then(|text| text.parse().ok()).unwrap_or_default(),
            images: containers.map(|container| (container.name, container.image)).collect(),
        })
    }

    /// Whether this ReplicaSet has exactly the containers and images of the workload's template.
    fn has_images_of(&self, workload: &WorkloadFacts) -> bool {
        self.images.len() == workload.containers.len()
            && workload.containers.iter().all(|container| {
                self.images.get(&container.live.name) == Some(&container.live.image)
            })
    }
}

/// Returns the ReplicaSet for the workload's current template.
///
/// The Deployment controller compares whole templates. Belay changes only images, so it compares
/// those: right after an update, the highest revision is still the old ReplicaSet. An admission
/// webhook may rewrite the images, so if none match, the highest revision counts once the
/// controller has observed the current generation.
pub(super) fn current<'s>(
    sets: impl Iterator<Item = &'s ReplicaSetFacts> + Clone,
    workload: &WorkloadFacts,
) -> Option<&'s ReplicaSetFacts> {
    let matching = sets.clone().filter(|set| set.has_images_of(workload));
    if let Some(newest) = matching.max_by_key(|set| set.revision) {
        return Some(newest);
    }

    let rollout = &workload.rollout;
    if rollout.observed_generation < rollout.generation {
        return None;
    }
    sets.max_by_key(|set| set.revision)
}
