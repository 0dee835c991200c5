//! Writes the ReleaseTarget.

use belay_api::{
    ReleaseTarget,
    annotations::AnnotationKey,
    target::{TargetFields, TargetStatus},
};
use belay_engine::{observed::WorkloadFacts, plan::Precondition};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::api::ObjectMeta;
use serde_json::json;

use super::{WriteScope, Writer, records::metadata_patch};
use crate::cluster::{RequestError, SlimTarget, send::describe_operation};

impl Writer {
    /// Replaces the status of the target's ReleaseTarget. If needed, it first creates the object or
    /// makes the workload its owner.
    ///
    /// `existing` is the observed object, and its resourceVersion guards the first write. After a
    /// crash between two writes, the next reconcile writes the status.
    ///
    /// # Errors
    /// [`RequestError`]. If the object exists although `existing` is `None`, the class is
    /// [`Conflict`](crate::cluster::ErrorClass::Conflict).
    pub async fn write_target(
        &self,
        scope: WriteScope<'_>,
        existing: Option<&ReleaseTarget>,
        status: &TargetStatus,
    ) -> Result<Box<ReleaseTarget>, RequestError> {
        let name = scope.target;
        let Some(workload) = scope.workload else {
            let operation = describe_operation::<ReleaseTarget>("write", scope.namespace, name);
            return Err(RequestError::unsendable(
                &operation,
                "there is no workload that could own it",
            ));
        };

        let precondition = match existing {
            Some(existing) if is_owned_by(existing, workload) => precondition_of(existing),
            Some(existing) => {
                let updated = self.change_owner(scope, existing, workload).await?;
                precondition_of(&updated)
            }
            None => {
                let created = self.create_target(scope, workload).await?;
                precondition_of(&created)
            }
        };
        let written: Box<SlimTarget> =
            self.write_status(scope.namespace, name, &precondition, status).await?;
        Ok(Box::new(ReleaseTarget::from(*written)))
    }

    /// Sets or removes an annotation of the ReleaseTarget with this UID.
    ///
    /// Only the leader writes these annotations, so the patch needs no resourceVersion. With one,
    /// every change of the status would make it fail.
    pub async fn annotate_target(
        &self,
        scope: WriteScope<'_>,
        uid: &str,
        key: AnnotationKey,
        value: Option<&str>,
    ) -> Result<Box<ReleaseTarget>, RequestError> {
        let key = self.settings.prefix.key(key);
        let patch = json!({ "metadata": { "uid": uid, "annotations": { key: value } } });
        self.merge_patch("annotate", scope.namespace, scope.target, &patch).await
    }

    /// Hands the ReleaseTarget of an earlier workload over to the one that has replaced it.
    async fn change_owner(
        &self,
        scope: WriteScope<'_>,
        target: &ReleaseTarget,
        workload: &WorkloadFacts,
    ) -> Result<Box<ReleaseTarget>, RequestError> {
        let owners = json!([owner_reference(workload)]);
        let patch = metadata_patch(&precondition_of(target), "ownerReferences", &owners);
        self.merge_patch("change the owner of", scope.namespace, scope.target, &patch).await
    }

    async fn create_target(
        &self,
        scope: WriteScope<'_>,
        workload: &WorkloadFacts,
    ) -> Result<Box<ReleaseTarget>, RequestError> {
        let target = ReleaseTarget {
            metadata: ObjectMeta {
                name: Some(scope.target.to_owned()),
                namespace: Some(scope.namespace.to_owned()),
                owner_references: Some(vec![owner_reference(workload)]),
                ..ObjectMeta::default()
            },
            spec: TargetFields {},
            status: None,
        };

        let Some(created) = self.create(scope.namespace, &target).await? else {
            let operation =
                describe_operation::<ReleaseTarget>("create", scope.namespace, scope.target);
            return Err(RequestError::conflict(
                &operation,
                "it exists, but the watch has not shown it yet",
            ));
        };
        Ok(created)
    }
}

/// Returns an owner reference to the workload. It omits `blockOwnerDeletion`, which would need
/// permissions on the workload's finalizers.
fn owner_reference(workload: &WorkloadFacts) -> OwnerReference {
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

fn precondition_of(target: &ReleaseTarget) -> Precondition {
    Precondition {
        uid: target.metadata.uid.clone().unwrap_or_default(),
        resource_version: target.metadata.resource_version.clone().unwrap_or_default(),
    }
}
