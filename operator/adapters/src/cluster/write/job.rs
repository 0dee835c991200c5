//! Creates and starts the Job of a migration.

use belay_api::{AnnotationPrefix, Release, annotations::AnnotationKey};
use belay_engine::{
    annotations::LiveContainer,
    migration::JobWrite,
    slim::{CronJob, Job},
};
use kube::{Resource as _, api::GetParams};
use serde_json::{Value, json};

use super::{Done, Place, Writer, apply::refused};
use crate::cluster::{
    WriteError,
    send::{attempt, path},
};

impl Writer {
    /// Creates or starts a Job. If a quota, RBAC or admission refuses it, the result is
    /// [`Done::Refused`].
    pub(super) async fn write_job(
        &self,
        place: Place<'_>,
        write: &JobWrite,
    ) -> Result<Done, WriteError> {
        let written = match write {
            JobWrite::Create { job, template, images, release, release_uid } => {
                // The CronJob is read as plain JSON, so that the Job keeps fields that Belay does
                // not know.
                let reading = attempt::<CronJob>("read", place.namespace, &template.name);
                let request =
                    path::<CronJob>(place.namespace).get(&template.name, &GetParams::default());
                let cron_job: Value = self.sender.send(&reading, request).await?;
                if cron_job["metadata"]["resourceVersion"] != template.resource_version {
                    return Err(WriteError::unsendable(&reading, "it has changed").into_conflict());
                }

                let owner = json!({
                    "apiVersion": Release::api_version(&()), "kind": Release::kind(&()),
                    "name": release, "uid": release_uid, "controller": true,
                });
                let object = job_from(&cron_job, job, images, &owner, &self.settings.prefix);
                self.post::<Job>(place, job, &object).await.map(drop)
            }
            JobWrite::Start { job, uid } => {
                let patch = json!({ "metadata": { "uid": uid }, "spec": { "suspend": false } });
                self.merge::<Job>("start", place, job, &patch).await.map(drop)
            }
        };

        match written {
            Ok(()) => Ok(Done::Job),
            Err(error) => refused(error),
        }
    }
}

/// Builds the Job that the CronJob controller would create, but suspended and with the release's
/// images.
fn job_from(
    cron_job: &Value,
    name: &str,
    images: &[LiveContainer],
    owner: &Value,
    prefix: &AnnotationPrefix,
) -> Value {
    let template = &cron_job["spec"]["jobTemplate"];
    let fields_of = |value: &Value| value.as_object().cloned().unwrap_or_default();
    let mut labels = fields_of(&template["metadata"]["labels"]);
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
        let list = job.pointer_mut(&format!("/spec/template/spec/{}", name.list()));
        let containers = list.and_then(Value::as_array_mut).into_iter().flatten();
        for container in containers.filter(|container| container["name"] == name.name) {
            container["image"] = image.as_str().into();
        }
    }
    job
}
