//! Creates and starts the Job of a migration.
//!
//! A CronJob serves as the template. The Job is created suspended, and is started only after the
//! Release has recorded it, so that no crash can run a migration twice.

use belay_api::{AnnotationPrefix, Release, annotations::AnnotationKey};
use belay_engine::{
    annotations::LiveContainer,
    migration::JobWrite,
    slim::{CronJob, Job},
};
use kube::{Resource as _, api::GetParams};
use serde_json::{Map, Value, json};

use super::{WriteResult, Writer, refusal::into_refusal};
use crate::cluster::{
    RequestError,
    send::{describe_operation, request_builder},
};

impl Writer {
    /// Creates or starts a Job. If a quota, RBAC or admission refuses it, the result is
    /// [`WriteResult::Refused`].
    pub(super) async fn write_job(
        &self,
        namespace: &str,
        write: &JobWrite,
    ) -> Result<WriteResult, RequestError> {
        let written = match write {
            JobWrite::Create { job, template, images, release, release_uid } => {
                let cron_job = self
                    .read_cron_job(namespace, &template.name, &template.resource_version)
                    .await?;

                let owner = json!({
                    "apiVersion": Release::api_version(&()), "kind": Release::kind(&()),
                    "name": release, "uid": release_uid, "controller": true,
                });
                let object = build_job(&cron_job, job, images, &owner, &self.settings.prefix);
                self.create_named::<Job>(namespace, job, &object).await.map(drop)
            }
            JobWrite::Start { job, uid } => {
                let patch = json!({ "metadata": { "uid": uid }, "spec": { "suspend": false } });
                self.merge_patch::<Job>("start", namespace, job, &patch).await.map(drop)
            }
        };

        match written {
            Ok(()) => Ok(WriteResult::Job),
            Err(error) => into_refusal(error).map(WriteResult::Refused),
        }
    }

    /// Reads a CronJob as plain JSON, so that its Job keeps the fields that Belay does not know. It
    /// is a conflict if the CronJob no longer has the `resource_version` that the plan saw.
    async fn read_cron_job(
        &self,
        namespace: &str,
        name: &str,
        resource_version: &str,
    ) -> Result<Value, RequestError> {
        let operation = describe_operation::<CronJob>("read", namespace, name);
        let request = request_builder::<CronJob>(namespace).get(name, &GetParams::default());
        let cron_job: Value = self.sender.send(&operation, request).await?;

        if cron_job["metadata"]["resourceVersion"] != resource_version {
            return Err(RequestError::conflict(&operation, "it has changed"));
        }
        Ok(cron_job)
    }
}

/// Builds the Job that the CronJob controller would create, but suspended and with the release's
/// images.
fn build_job(
    cron_job: &Value,
    name: &str,
    images: &[LiveContainer],
    owner: &Value,
    prefix: &AnnotationPrefix,
) -> Value {
    let template = &cron_job["spec"]["jobTemplate"];
    let mut labels = fields_of(&template["metadata"]["labels"]);
    // The chart's admission policy lets the operator write only Jobs with this label.
    labels.insert(prefix.key(AnnotationKey::Migration), "true".into());

    let names: Vec<_> = images.iter().map(|container| container.name.to_string()).collect();
    let mut annotations = fields_of(&template["metadata"]["annotations"]);
    annotations.insert(prefix.key(AnnotationKey::Container), names.join(",").into());

    let mut spec = fields_of(&template["spec"]);
    // A Job that deletes itself before Belay has seen its result would count as failed.
    spec.remove("ttlSecondsAfterFinished");
    spec.insert("suspend".to_owned(), true.into());

    let mut job = json!({
        "apiVersion": "batch/v1", "kind": "Job",
        "metadata": {
            "name": name, "labels": labels, "ownerReferences": [owner],
            "annotations": annotations,
        },
        "spec": spec,
    });

    for LiveContainer { name, image } in images {
        let list = job.pointer_mut(&format!("/spec/template/spec/{}", name.list_field()));
        let containers = list.and_then(Value::as_array_mut).into_iter().flatten();
        for container in containers.filter(|container| container["name"] == name.name) {
            container["image"] = image.as_str().into();
        }
    }
    job
}

/// Copies the fields of a JSON object. Any other value has none.
fn fields_of(value: &Value) -> Map<String, Value> {
    value.as_object().cloned().unwrap_or_default()
}
