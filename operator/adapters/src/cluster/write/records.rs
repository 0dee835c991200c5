//! Writes to Belay's own kinds.

use belay_api::{annotations::AnnotationKey, names::STATUS_FIELD_MANAGER};
use belay_engine::plan::Precondition;
use kube::api::{DeleteParams, Patch, PatchParams, PostParams, Preconditions};
use serde::{Serialize, de::IgnoredAny};
use serde_json::{Value, json};

use super::{Done, Place, Writer};
use crate::cluster::{
    WriteError,
    send::{Namespaced, attempt, path, strict},
};

/// Returns an object skeleton with the kind, the name, and the preconditions in `from`.
pub(super) fn object_with_preconditions<K: Namespaced>(
    place: Place<'_>,
    name: &str,
    from: &Precondition,
) -> Value {
    json!({
        "apiVersion": K::api_version(&()),
        "kind": K::kind(&()),
        "metadata": {
            "name": name,
            "namespace": place.namespace,
            "uid": from.uid,
            "resourceVersion": from.resource_version,
        },
    })
}

/// Returns a merge patch of one metadata field, with the preconditions in `from`.
pub(super) fn metadata_patch(from: &Precondition, field: &str, value: &Value) -> Value {
    json!({
        "metadata": { "uid": from.uid, "resourceVersion": from.resource_version, field: value },
    })
}

fn post_params() -> PostParams {
    PostParams { field_manager: Some(STATUS_FIELD_MANAGER.to_owned()), dry_run: false }
}

impl Writer {
    /// Creates an object. Returns `None` if the name is taken.
    pub(super) async fn create<K: Namespaced + Serialize + Sync>(
        &self,
        place: Place<'_>,
        object: &K,
    ) -> Result<Option<Box<K>>, WriteError> {
        self.post(place, object.meta().name.as_deref().unwrap_or_default(), object).await
    }

    /// Like [`Writer::create`], for a body that need not have the type `K`, such as plain JSON.
    pub(super) async fn post<K: Namespaced>(
        &self,
        place: Place<'_>,
        name: &str,
        object: &(impl Serialize + Sync),
    ) -> Result<Option<Box<K>>, WriteError> {
        let attempt = attempt::<K>("create", place.namespace, name);
        let body = body(&attempt, object)?;
        let request = path::<K>(place.namespace).create(&post_params(), body);
        match self.sender.send(&attempt, strict(request)).await {
            Ok(created) => Ok(Some(created)),
            Err(error) if error.status().is_some_and(|status| status.reason == "AlreadyExists") => {
                Ok(None)
            }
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
        place: Place<'_>,
        name: &str,
        from: &Precondition,
        status: &(impl Serialize + Sync),
    ) -> Result<Box<K>, WriteError> {
        let attempt = attempt::<K>("write the status of", place.namespace, name);
        let mut object = object_with_preconditions::<K>(place, name, from);
        object["status"] = serde_json::to_value(status)
            .map_err(|error| WriteError::unsendable(&attempt, error))?;

        let body = body(&attempt, &object)?;
        let params = post_params();
        let request = path::<K>(place.namespace).replace_subresource("status", name, &params, body);
        self.sender.send(&attempt, strict(request)).await
    }

    /// Sets or removes one annotation.
    pub(super) async fn annotate<K: Namespaced>(
        &self,
        place: Place<'_>,
        name: &str,
        from: &Precondition,
        key: AnnotationKey,
        value: Option<&str>,
    ) -> Result<Box<K>, WriteError> {
        let key = self.settings.prefix.key(key);
        let patch = metadata_patch(from, "annotations", &json!({ key: value }));
        self.merge("annotate", place, name, &patch).await
    }

    /// Sends a merge patch, which must contain its own preconditions. `action` names it in errors.
    pub(super) async fn merge<K: Namespaced>(
        &self,
        action: &str,
        place: Place<'_>,
        name: &str,
        patch: &Value,
    ) -> Result<Box<K>, WriteError> {
        let attempt = attempt::<K>(action, place.namespace, name);
        let field_manager = Some(STATUS_FIELD_MANAGER.to_owned());
        let params = PatchParams { field_manager, ..PatchParams::default() }.validation_strict();
        let request = path::<K>(place.namespace).patch(name, &params, &Patch::Merge(patch));
        self.sender.send(&attempt, request).await
    }

    /// Deletes an object if it still has this uid and, if given, this resourceVersion.
    pub(super) async fn delete<K: Namespaced>(
        &self,
        place: Place<'_>,
        name: &str,
        uid: &str,
        resource_version: Option<&str>,
    ) -> Result<Done, WriteError> {
        let attempt = attempt::<K>("delete", place.namespace, name);
        let params = DeleteParams::default().preconditions(Preconditions {
            uid: Some(uid.to_owned()),
            resource_version: resource_version.map(str::to_owned),
        });
        let request = path::<K>(place.namespace).delete(name, &params);
        self.sender.send_opt::<IgnoredAny>(&attempt, request).await?;
        Ok(Done::Deleted)
    }
}

fn body(attempt: &str, object: &impl Serialize) -> Result<Vec<u8>, WriteError> {
    serde_json::to_vec(object).map_err(|error| WriteError::unsendable(attempt, error))
}
