//! Writes the ReleaseTarget.

use belay_api::{
    ReleaseTarget,
    target::{TargetFields, TargetStatus},
};
use belay_engine::{observed::WorkloadFacts, plan::Precondition};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::api::ObjectMeta;
use serde_json::json;

use super::{Place, Writer, records::metadata_patch};
use crate::cluster::{
    WriteError,
    error::{Cause, Class},
    send::attempt,
};

impl Writer {
    /// Replaces the status of the target's ReleaseTarget. If needed, it first creates the object or
    /// makes the workload its owner.
    ///
    /// `existing` is the observed object, and its resourceVersion guards the first write. After a
    /// crash between two writes, the next reconcile writes the status.
    ///
    /// # Errors
    /// [`WriteError`]. If the object exists although `existing` is `None`, the class is
    /// [`Conflict`](super::super::Class::Conflict).
    pub async fn write_target(
        &self,
        place: Place<'_>,
        existing: Option<&ReleaseTarget>,
        status: &TargetStatus,
    ) -> Result<Box<ReleaseTarget>, WriteError> {
        let name = place.target;
        let Some(workload) = place.workload else {
            let attempt = attempt::<ReleaseTarget>("write", place.namespace, name);
            return Err(WriteError::unsendable(&attempt, "there is no workload that could own it"));
        };

        let from = match existing {
            None => precondition(&self.create_target(place, workload).await?.metadata),
            Some(existing) if is_owned_by(existing, workload) => precondition(&existing.metadata),
            Some(existing) => {
                let from = precondition(&existing.metadata);
                let patch = metadata_patch(&from, "ownerReferences", &json!([owner(workload)]));
                let owned =
                    self.merge::<ReleaseTarget>("change the owner of", place, name, &patch).await?;
                precondition(&owned.metadata)
            }
        };
        self.write_status(place, name, &from, status).await
    }

    async fn create_target(
        &self,
        place: Place<'_>,
        workload: &WorkloadFacts,
    ) -> Result<Box<ReleaseTarget>, WriteError> {
        let target = ReleaseTarget {
            metadata: ObjectMeta {
                name: Some(place.target.to_owned()),
                namespace: Some(place.namespace.to_owned()),
                owner_references: Some(vec![owner(workload)]),
                ..ObjectMeta::default()
            },
            spec: TargetFields {},
            status: None,
        };

        self.create(place, &target).await?.ok_or_else(|| {
            let attempt = attempt::<ReleaseTarget>("create", place.namespace, place.target);
            let cause = Cause::Unsendable("it exists, although none was seen".to_owned());
            WriteError::new(attempt, Class::Conflict, cause)
        })
    }
}

/// Returns an owner reference to the workload. It omits `blockOwnerDeletion`, which would need
/// permissions on the workload's finalizers.
fn owner(workload: &WorkloadFacts) -> OwnerReference {
    OwnerReference {
        api_version: workload.api_version.clone(),
        kind: workload.kind.clone(),
        name: workload.name.clone(),
        uid: workload.uid.clone(),
        ..OwnerReference::default()
    }
}

fn is_owned_by(target: &ReleaseTarget, workload: &WorkloadFacts) -> bool {
    let owners = target.metadata.owner_references.as_deref().unwrap_or_default();
    owners.iter().any(|owner| owner.uid == workload.uid)
}

fn precondition(metadata: &ObjectMeta) -> Precondition {
    Precondition {
        uid: metadata.uid.clone().unwrap_or_default(),
        resource_version: metadata.resource_version.clone().unwrap_or_default(),
    }
}
