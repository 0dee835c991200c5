//! Builds the patch with which Belay lets go of a workload.
//!
//! One JSON patch removes the operator's `managedFields` entries and Belay's annotations. It tests
//! the resourceVersion and the manager's name first. The image stays and has no owner, so the next
//! upgrade takes it without a conflict. Applying the image under Helm's manager name instead would
//! drop every other field that Helm owns.

use belay_api::{AnnotationPrefix, annotations::AnnotationKey, names::SELECTOR_FIELD_MANAGER};
use belay_engine::annotations::{COPIES_LEFT, OWN_ANNOTATIONS, is_interactive_tool};
use belay_render_rules::loan::Ledger;
use json_patch::{
    AddOperation, PatchOperation, RemoveOperation, ReplaceOperation, TestOperation,
    jsonptr::PointerBuf,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ManagedFieldsEntry;
use kube::{
    ResourceExt as _,
    api::{DynamicObject, Patch},
};
use serde_json::{Value, json};

use crate::{
    Error,
    facts::live::{self, LiveWorkload},
};

/// Returns the keys of Belay's annotations on a workload.
pub(super) fn annotation_keys(live: &LiveWorkload, prefix: &AnnotationPrefix) -> Vec<String> {
    let settings = AnnotationKey::of_workloads().map(|key| prefix.key(key));
    let keys = settings.chain(OWN_ANNOTATIONS.map(|key| prefix.key(key)));
    keys.filter(|key| live.annotations.contains_key(key)).collect()
}

/// Builds the JSON patch with its preconditions.
pub(super) fn build_patch(
    workload: &DynamicObject,
    live: &LiveWorkload,
    prefix: &AnnotationPrefix,
) -> Result<Patch<Value>, Error> {
    let resource_version = json!(workload.metadata.resource_version);
    let mut steps = vec![test_step(&["resourceVersion"], resource_version)];

    // Helm's next upgrade would conflict with the entry that has borrowed an image.
    let returned = with_images_returned(workload, live, prefix);
    if let Some(entries) = &returned {
        let path = metadata_path(&["managedFields"]);
        steps.push(PatchOperation::Replace(ReplaceOperation { path, value: json!(entries) }));
    }

    let entries = returned.as_deref().unwrap_or(workload.managed_fields());
    let operator_indices = indices_of_operator(entries, &live.operator_manager);
    // The API server would treat an empty list as a request to reset all ownership.
    if !operator_indices.is_empty() && operator_indices.len() == entries.len() {
        return Err(Error::other(format!(
            "{} is the only owner of anything in {}",
            live.operator_manager, live.resource
        ))
        .with_cause("to remove its entry would reset the ownership of the whole object")
        .with_hint("let Helm or kubectl apply the workload once, then leave"));
    }

    // If the operator has not yet seen an earlier `kubectl rollout undo`, it would think that the
    // undo removed the annotations, and put them back. It ignores an undo that has no time.
    for (index, entry) in entries.iter().enumerate() {
        if entry.time.is_some()
            && entry.operation.as_deref() == Some("Update")
            && entry.manager.as_deref().is_some_and(is_interactive_tool)
        {
            steps.push(remove_step(&["managedFields", &index.to_string(), "time"]));
        }
    }

    // Remove the last entry first, so that the other indices stay valid.
    for (index, manager) in operator_indices.iter().rev() {
        let index = index.to_string();
        steps.push(test_step(&["managedFields", &index, "manager"], json!(manager)));
        steps.push(remove_step(&["managedFields", &index]));
    }
    for key in annotation_keys(live, prefix) {
        steps.push(remove_step(&["annotations", &key]));
    }

    // `belay` copies settings from the pod template to the workload, and this patch removes those
    // copies. The annotation `copies` says that this was on purpose. Without it, the operator would
    // think that a Helm upgrade without the post-renderer had removed them.
    let repo = prefix.key(AnnotationKey::Repo);
    if live::parse_workload(workload)
        .spec
        .pod_annotations()
        .is_some_and(|annotations| annotations.contains_key(&repo))
    {
        let path = metadata_path(&["annotations", &prefix.key(AnnotationKey::Copies)]);
        steps.push(PatchOperation::Add(AddOperation { path, value: COPIES_LEFT.into() }));
    }
    Ok(Patch::Json(json_patch::Patch(steps)))
}

/// Returns the workload's `managedFields` without its loans, if it has any.
fn with_images_returned(
    workload: &DynamicObject,
    live: &LiveWorkload,
    prefix: &AnnotationPrefix,
) -> Option<Vec<ManagedFieldsEntry>> {
    let object = json!(workload);
    let release_key = prefix.key(AnnotationKey::Release);
    let ledger = Ledger::with_images_returned(&object, live.workload_kind(), &release_key);
    serde_json::from_value(ledger.into_changed_entries()?.into()).ok()
}

fn metadata_path(tokens: &[&str]) -> PointerBuf {
    PointerBuf::from_tokens(["metadata"].iter().chain(tokens).copied())
}

fn test_step(tokens: &[&str], value: Value) -> PatchOperation {
    PatchOperation::Test(TestOperation { path: metadata_path(tokens), value })
}

fn remove_step(tokens: &[&str]) -> PatchOperation {
    PatchOperation::Remove(RemoveOperation { path: metadata_path(tokens) })
}

/// Returns the positions and managers of the operator's entries in `managedFields`, without those
/// of subresources. The chart's admission policy lets the operator change a workload that has one.
fn indices_of_operator<'e>(
    entries: &'e [ManagedFieldsEntry],
    image_manager: &str,
) -> Vec<(usize, &'e str)> {
    let mut indices = Vec::new();
    for (index, entry) in entries.iter().enumerate() {
        let manager = entry.manager.as_deref().unwrap_or_default();
        let subresource = entry.subresource.as_deref().unwrap_or_default();
        if [image_manager, SELECTOR_FIELD_MANAGER].contains(&manager) && subresource.is_empty() {
            indices.push((index, manager));
        }
    }
    indices
}

#[cfg(test)]
mod tests {
    use super::*;

    fn workload(managers: &[&str]) -> DynamicObject {
        let entry = |manager: &&str| {
            json!({ "manager": manager, "operation": "Apply", "apiVersion": "apps/v1",
                    "fieldsType": "FieldsV1", "fieldsV1": {} })
        };
        serde_json::from_value(json!({
            "apiVersion": "apps/v1", "kind": "Deployment",
            "metadata": {
                "name": "web", "resourceVersion": "7",
                "annotations": {
                    "belay.dev/repo": "acme/web", "belay.dev/release": "web-1234567",
                    "belay.dev/of-a-newer-version": "x", "other": "y",
                },
                "managedFields": managers.iter().map(entry).collect::<Vec<_>>(),
            },
        }))
        .unwrap()
    }

    fn steps(managers: &[&str]) -> Result<Value, Error> {
        let workload = workload(managers);
        let prefix = AnnotationPrefix::default();
        let live = LiveWorkload::from_object(&workload, &prefix);
        match build_patch(&workload, &live, &prefix)? {
            Patch::Json(steps) => Ok(serde_json::to_value(steps).unwrap()),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn patch_removes_only_the_operators_entries_and_known_annotations() {
        let expected = json!([
            { "op": "test", "path": "/metadata/resourceVersion", "value": "7" },
            {
                "op": "test", "path": "/metadata/managedFields/3/manager",
                "value": "belay-operator-selector",
            },
            { "op": "remove", "path": "/metadata/managedFields/3" },
            {
                "op": "test", "path": "/metadata/managedFields/1/manager",
                "value": "belay-operator",
            },
            { "op": "remove", "path": "/metadata/managedFields/1" },
            { "op": "remove", "path": "/metadata/annotations/belay.dev~1repo" },
            { "op": "remove", "path": "/metadata/annotations/belay.dev~1release" },
        ]);
        let managers = ["helm", "belay-operator", "kubectl", "belay-operator-selector"];
        assert_eq!(steps(&managers).unwrap(), expected);
    }

    #[test]
    fn leave_fails_if_the_operator_is_the_only_manager() {
        steps(&["belay-operator"]).unwrap_err();
        assert_eq!(steps(&["helm"]).unwrap().as_array().unwrap().len(), 3);
    }
}
