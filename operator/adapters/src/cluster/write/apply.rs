//! The writes to a workload: a server-side apply of images with the annotations `release` and
//! `followed`, a patch of Belay's other annotations, and an apply that shares a selector.

use std::collections::BTreeMap;

use belay_api::{
    AnnotationPrefix,
    annotations::AnnotationKey,
    limits,
    names::{ANNOTATIONS_FIELD_MANAGER, SELECTOR_FIELD_MANAGER},
};
use belay_engine::{
    admission::silent_refusal,
    observed::WorkloadFacts,
    plan::{Intent, Precondition},
    workload::{WorkloadKind, WorkloadObject},
};
use belay_ownership::{Difference, Element, FieldPath, Identity, Ownership};
use kube::api::{Patch, PatchParams};
use serde_json::{Map, Value, json};

use super::{
    WriteResult, WriteScope, Writer,
    records::{merge_params, metadata_patch},
    refusal::{MAX_MESSAGE, into_refusal},
};
use crate::cluster::{RequestError, send::workload_request_builder};

/// Whether the API server stores the result of an apply.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ApplyMode {
    Store,
    DryRun,
}

impl Writer {
    /// Sends an apply through admission without storing it.
    pub async fn dry_run(
        &self,
        scope: WriteScope<'_>,
        intent: &Intent,
    ) -> Result<WriteResult, RequestError> {
        self.apply(scope, intent, ApplyMode::DryRun).await
    }

    /// Sets or removes annotations of a workload. It uses another field manager than
    /// [`Writer::apply`], so that the manager of the images owns nothing else.
    pub(super) async fn annotate_workload(
        &self,
        namespace: &str,
        kind: &str,
        name: &str,
        precondition: &Precondition,
        annotations: &BTreeMap<String, Option<String>>,
    ) -> Result<WriteResult, RequestError> {
        let operation = format!("annotate {kind} {namespace}/{name}");
        let kind = kind.parse().map_err(|error| RequestError::unsendable(&operation, error))?;

        let patch = metadata_patch(precondition, "annotations", &json!(annotations));
        let params = merge_params(ANNOTATIONS_FIELD_MANAGER);
        let request =
            workload_request_builder(kind, namespace).patch(name, &params, &Patch::Merge(&patch));

        let workload = self.sender.send::<WorkloadObject>(&operation, request).await?;
        Ok(WriteResult::Annotated(Box::new(workload)))
    }

    /// Becomes one more owner of a Deployment's selector. It has a field manager of its own,
    /// because an apply of images would give the selector up again.
    pub(super) async fn share_selector(
        &self,
        namespace: &str,
        name: &str,
        precondition: &Precondition,
        selector: &Value,
    ) -> Result<WriteResult, RequestError> {
        let kind = WorkloadKind::Deployment;
        let operation = format!("share the selector of {kind} {namespace}/{name}");

        let body = json!({
            "apiVersion": kind.api_version(),
            "kind": kind.as_str(),
            "metadata": {
                "name": name,
                "uid": precondition.uid,
                "resourceVersion": precondition.resource_version,
            },
            "spec": { "selector": selector },
        });
        let params = PatchParams::apply(SELECTOR_FIELD_MANAGER);
        let request =
            workload_request_builder(kind, namespace).patch(name, &params, &Patch::Apply(&body));

        match self.sender.send::<WorkloadObject>(&operation, request).await {
            Ok(workload) => Ok(WriteResult::Annotated(Box::new(workload))),
            Err(error) if error.is_denied_creation() => Err(error.into_conflict()),
            Err(error) => Err(error),
        }
    }

    /// Applies the images and the annotations of `intent`.
    pub(super) async fn apply(
        &self,
        scope: WriteScope<'_>,
        intent: &Intent,
        mode: ApplyMode,
    ) -> Result<WriteResult, RequestError> {
        let Some(workload) = scope.workload else {
            let operation = format!("apply images in {}", scope.namespace);
            return Err(RequestError::unsendable(&operation, "there is no workload"));
        };

        let dry_run = mode == ApplyMode::DryRun;
        let action = if dry_run { "send a dry run of the images" } else { "apply images" };
        let operation =
            format!("{action} to {} {}/{}", workload.kind, scope.namespace, workload.name);
        let kind: WorkloadKind =
            workload.kind.parse().map_err(|error| RequestError::unsendable(&operation, error))?;

        let annotations = applied_annotations(intent, &self.settings.prefix);
        let body = apply_body(scope.namespace, kind, workload, intent, &annotations);
        let params = PatchParams::apply(&self.settings.field_manager).validation_strict();
        let params = PatchParams { force: intent.force, dry_run, ..params };
        let workloads = workload_request_builder(kind, scope.namespace);
        let request = workloads.patch(&workload.name, &params, &Patch::Apply(&body));

        match self.sender.send::<WorkloadObject>(&operation, request).await {
            Ok(stored) => {
                if let Some(cause) = silent_refusal(intent, workload, &stored.containers()) {
                    return Ok(WriteResult::Refused(cause));
                }

                let manager = &self.settings.field_manager;
                let unexpected_ownership =
                    describe_unexpected_ownership(&stored, intent, &annotations, manager);
                Ok(WriteResult::Applied { workload: Box::new(stored), unexpected_ownership })
            }
            // The workload is gone, so the API server has tried to create it. That is a change
            // since the plan was made, and not a missing permission.
            Err(error) if error.is_denied_creation() => Err(error.into_conflict()),
            Err(error) => into_refusal(error).map(WriteResult::Refused),
        }
    }
}

fn applied_annotations(intent: &Intent, prefix: &AnnotationPrefix) -> BTreeMap<String, String> {
    let followed: Vec<_> = intent.followed.iter().map(ToString::to_string).collect();
    BTreeMap::from([
        (prefix.key(AnnotationKey::Release), intent.release.clone()),
        (prefix.key(AnnotationKey::Followed), followed.join(",")),
    ])
}

/// Builds the apply body, with only the fields that Belay owns. The uid guards against a recreated
/// workload of the same name, and the resourceVersion against changes since the plan was made.
fn apply_body(
    namespace: &str,
    kind: WorkloadKind,
    workload: &WorkloadFacts,
    intent: &Intent,
    annotations: &BTreeMap<String, String>,
) -> Value {
    let mut pod = Map::new();
    for (list, is_init) in [("initContainers", true), ("containers", false)] {
        let items: Vec<Value> = intent
            .images
            .iter()
            .filter(|image| image.container.is_init == is_init)
            .map(|image| json!({ "name": image.container.name, "image": image.image }))
            .collect();
        // Applying an empty list would take ownership of the list itself.
        if !items.is_empty() {
            pod.insert(list.to_owned(), Value::Array(items));
        }
    }

    let mut body = kind.with_pod_spec(pod.into());
    body["apiVersion"] = json!(workload.api_version);
    body["kind"] = json!(workload.kind);
    body["metadata"] = json!({
        "name": workload.name,
        "namespace": namespace,
        "uid": intent.precondition.uid,
        "resourceVersion": intent.precondition.resource_version,
        "annotations": annotations,
    });
    body
}

/// Describes how our manager's `managedFields` entry differs from the applied fields. Extra fields
/// would be removed by the next apply, and missing ones are not owned by Belay.
fn describe_unexpected_ownership(
    workload: &WorkloadObject,
    intent: &Intent,
    annotations: &BTreeMap<String, String>,
    manager: &str,
) -> Option<String> {
    let entries = workload.metadata.managed_fields.as_deref().unwrap_or_default();
    let ownership = Ownership::decode(entries);

    let mut applied = Vec::new();
    for image in &intent.images {
        let container = workload.kind.container_path(&image.container);
        applied.push(container.clone().join(Element::field("name")));
        applied.push(container.clone().join(Element::field("image")));
        applied.push(container);
    }
    for key in annotations.keys() {
        applied.push(FieldPath::of_fields(["metadata", "annotations", key]));
    }

    let Some(entry) = ownership.entry(&Identity::applier(manager)) else {
        let undecodable = ownership.undecodable().iter().find(|entry| entry.manager == manager);
        return Some(match undecodable {
            Some(entry) => format!("the entry of {manager} cannot be read: {}", entry.problem),
            None => format!("there is no entry of {manager} in managedFields"),
        });
    };

    let Difference { missing, extra } = entry.compare(&applied);
    let mut differences = Vec::new();
    if !extra.is_empty() {
        differences.push(format!("also holds {}", join_paths(&extra)));
    }
    if !missing.is_empty() {
        differences.push(format!("does not hold {}", join_paths(&missing)));
    }
    if differences.is_empty() {
        return None;
    }
    Some(limits::clip(&format!("{manager} {}", differences.join(" and ")), MAX_MESSAGE))
}

fn join_paths(paths: &[FieldPath]) -> String {
    paths.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}
