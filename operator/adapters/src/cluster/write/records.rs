//! The requests that create, patch and delete an object of any kind, such as a Release or a Job.

use belay_api::{annotations::AnnotationKey, names::STATUS_FIELD_MANAGER};
use belay_engine::plan::{Precondition, RecordKind};
use kube::api::{DeleteParams, Patch, PatchParams, PostParams, Preconditions};
use serde::Serialize;
use serde_json::{Value, json};

use super::{WriteResult, Writer};
use crate::cluster::{
    ErrorClass, RequestError,
    error::Cause,
    send::{Namespaced, describe_operation, json_body, request_builder, with_strict_validation},
};

/// Returns an object that has only its kind, its name, and the uid and resourceVersion that it must
/// still have.
pub(super) fn object_with_preconditions<K: Namespaced>(
    namespace: &str,
    name: &str,
    precondition: &Precondition,
) -> Value {
    json!({
        "apiVersion": K::api_version(&()),
        "kind": K::kind(&()),
        "metadata": {
            "name": name,
            "namespace": namespace,
            "uid": precondition.uid,
            "resourceVersion": precondition.resource_version,
        },
    })
}

/// Returns a merge patch of one metadata field, which fails unless `precondition` holds.
pub(super) fn metadata_patch(precondition: &Precondition, field: &str, value: &Value) -> Value {
    json!({
        "metadata": {
            "uid": precondition.uid,
            "resourceVersion": precondition.resource_version,
            field: value,
        },
    })
}

pub(super) fn merge_params(field_manager: &str) -> PatchParams {
    PatchParams { field_manager: Some(field_manager.to_owned()), ..PatchParams::default() }
}

fn post_params() -> PostParams {
    PostParams { field_manager: Some(STATUS_FIELD_MANAGER.to_owned()), dry_run: false }
}

impl Writer {
    /// Creates an object. Returns `None` if the name is taken.
    pub(super) async fn create<K: Namespaced + Serialize + Sync>(
        &self,
        namespace: &str,
        object: &K,
    ) -> Result<Option<Box<K>>, RequestError> {
        let name = object.meta().name.as_deref().unwrap_or_default();
        self.create_named(namespace, name, object).await
    }

    /// Like [`Writer::create`], for a body that need not have the type `K`, such as plain JSON.
    pub(super) async fn create_named<K: Namespaced>(
        &self,
        namespace: &str,
        name: &str,
        object: &(impl Serialize + Sync),
    ) -> Result<Option<Box<K>>, RequestError> {
        let operation = describe_operation::<K>("create", namespace, name);
        let body = json_body(&operation, object)?;
        let request = request_builder::<K>(namespace).create(&post_params(), body);
        match self.sender.send(&operation, with_strict_validation(request)).await {
            Ok(created) => Ok(Some(created)),
            Err(error) if error.is_already_exists() => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Replaces the whole status.
    ///
    /// This is a PUT, because a server-side apply would keep the fields that another manager once
    /// wrote, and the status would differ from the planned one. The preconditions ensure that no
    /// unseen change is overwritten. The `/status` subresource ignores the spec, so it is not sent.
    pub(super) async fn write_status<K: Namespaced>(
        &self,
        namespace: &str,
        name: &str,
        precondition: &Precondition,
        status: &(impl Serialize + Sync),
    ) -> Result<Box<K>, RequestError> {
        let operation = describe_operation::<K>("write the status of", namespace, name);
        let mut object = object_with_preconditions::<K>(namespace, name, precondition);
        object["status"] = serde_json::to_value(status)
            .map_err(|error| RequestError::unsendable(&operation, error))?;

        let body = json_body(&operation, &object)?;
        let params = post_params();
        let request =
            request_builder::<K>(namespace).replace_subresource("status", name, &params, body);
        self.sender.send(&operation, with_strict_validation(request)).await
    }

    /// Sets or removes one annotation.
    pub(super) async fn annotate<K: Namespaced>(
        &self,
        namespace: &str,
        name: &str,
        precondition: &Precondition,
        key: AnnotationKey,
        value: Option<&str>,
    ) -> Result<Box<K>, RequestError> {
        let key = self.settings.prefix.key(key);
        let patch = metadata_patch(precondition, "annotations", &json!({ key: value }));
        self.merge_patch("annotate", namespace, name, &patch).await
    }

    /// Sets one annotation of a Release or of a Rollback.
    pub(super) async fn annotate_record(
        &self,
        kind: RecordKind,
        namespace: &str,
        name: &str,
        precondition: &Precondition,
        key: AnnotationKey,
        value: &str,
    ) -> Result<WriteResult, RequestError> {
        let value = Some(value);
        match kind {
            RecordKind::Release => self
                .annotate(namespace, name, precondition, key, value)
                .await
                .map(WriteResult::release),
            RecordKind::Rollback => self
                .annotate(namespace, name, precondition, key, value)
                .await
                .map(WriteResult::Rollback),
        }
    }

    /// Sends a merge patch, which must contain its own preconditions. `verb` names it in errors.
    pub(super) async fn merge_patch<K: Namespaced>(
        &self,
        verb: &str,
        namespace: &str,
        name: &str,
        patch: &Value,
    ) -> Result<Box<K>, RequestError> {
        let operation = describe_operation::<K>(verb, namespace, name);
        let params = merge_params(STATUS_FIELD_MANAGER).validation_strict();
        let request = request_builder::<K>(namespace).patch(name, &params, &Patch::Merge(patch));
        self.sender.send(&operation, request).await
    }

    /// Deletes an object if it still has this uid and, if given, this resourceVersion. Returns
    /// the object if a finalizer still keeps it.
    pub(super) async fn delete<K: Namespaced>(
        &self,
        namespace: &str,
        name: &str,
        uid: &str,
        resource_version: Option<&str>,
    ) -> Result<Option<Box<K>>, RequestError> {
        let operation = describe_operation::<K>("delete", namespace, name);
        let params = DeleteParams::default().preconditions(Preconditions {
            uid: Some(uid.to_owned()),
            resource_version: resource_version.map(str::to_owned),
        });
        let request = request_builder::<K>(namespace).delete(name, &params);
        // An object that is already gone counts as deleted.
        let answer = self.sender.send_opt::<Value>(&operation, request).await?.unwrap_or_default();
        if answer["metadata"]["finalizers"].as_array().is_none_or(Vec::is_empty) {
            return Ok(None);
        }

        // Parsing from text compiles no second parser for each type.
        serde_json::from_str(&answer.to_string()).map(Some).map_err(|error| {
            RequestError::new(operation, ErrorClass::Bug, Cause::Unreadable(error))
        })
    }
}
