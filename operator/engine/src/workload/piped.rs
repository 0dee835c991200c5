//! Decides whether the annotation `piped` says anything about a workload's images.
//!
//! `belay` puts that annotation into the manifests that it passes on to kubectl. It may outlive the
//! apply that brought it, and an export of the workload copies it. So it counts only in the manifest
//! that kubectl has applied last.

use belay_api::{NamedValue as _, annotations::AnnotationKey};
use belay_ownership::{Entry, FieldPath, Ownership};
use serde_json::Value;

use super::{
    WorkloadObject,
    facts::{FieldOwner, LAST_APPLIED},
};

/// Whether the last `kubectl apply` that wrote an image had `belay`'s output as its manifest.
/// `prefix` is the prefix of Belay's annotations, with its slash.
pub(super) fn is_piped(object: &WorkloadObject, ownership: &Ownership, prefix: &str) -> bool {
    let images: Vec<_> = object
        .containers()
        .iter()
        .map(|container| object.kind.image_path(&container.name))
        .collect();
    let applies: Vec<_> = ownership
        .entries()
        .filter(|entry| FieldOwner::from(*entry).is_any_kubectl_apply())
        .filter(|entry| images.iter().any(|image| entry.has(image)))
        .collect();
    let Some(last) = applies.iter().map(|entry| entry.time()).max() else { return false };

    // Times are whole seconds, so either of two applies may be the last one.
    applies.into_iter().filter(|entry| entry.time() == last).all(|entry| {
        let has =
            |key: AnnotationKey| has_annotation(object, entry, &[prefix, key.as_str()].concat());
        // Only an export has the annotation `release`, and a person may have edited its image.
        has(AnnotationKey::Piped) && !has(AnnotationKey::Release)
    })
}

/// Whether the manifest of this `kubectl apply` had an annotation.
fn has_annotation(object: &WorkloadObject, apply: Entry<'_>, key: &str) -> bool {
    if FieldOwner::from(apply).applies {
        return apply.has(&FieldPath::of_fields(["metadata", "annotations", key]));
    }

    // A client-side apply owns only the fields that it has changed, but keeps a copy of its manifest.
    let copy = object.metadata.annotations.as_ref().and_then(|all| all.get(LAST_APPLIED));
    let manifest = copy.and_then(|text| serde_json::from_str::<Value>(text).ok());
    manifest.is_some_and(|manifest| manifest["metadata"]["annotations"].get(key).is_some())
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::{Map, json};

    use crate::workload::{WorkloadObject, facts::WorkloadFacts};

    use super::*;

    /// An entry that owns the image and the annotations with these names.
    fn entry(manager: &str, operation: &str, minute: u8, names: &str) -> Value {
        let annotations: Map<_, _> = names
            .split_whitespace()
            .map(|name| (format!("f:belay.dev/{name}"), json!({})))
            .collect();
        let containers = json!({ "f:containers": { "k:{\"name\":\"app\"}": { "f:image": {} } } });
        json!({
            "manager": manager, "operation": operation, "apiVersion": "apps/v1",
            "time": format!("2026-03-01T10:{minute:02}:00Z"), "fieldsType": "FieldsV1",
            "fieldsV1": {
                "f:metadata": { "f:annotations": annotations },
                "f:spec": { "f:template": { "f:spec": containers } },
            },
        })
    }

    fn client_side(minute: u8) -> Value {
        entry("kubectl-client-side-apply", "Update", minute, "")
    }

    #[rstest]
    #[case::client_side(&[client_side(1)], "piped", true)]
    #[case::client_side_without_belay(&[client_side(1)], "", false)]
    #[case::client_side_export(&[client_side(1)], "piped release", false)]
    #[case::server_side(&[entry("kubectl", "Apply", 1, "piped")], "", true)]
    #[case::server_side_without_belay(&[entry("kubectl", "Apply", 1, "repo")], "piped", false)]
    #[case::server_side_export(&[entry("kubectl", "Apply", 1, "piped release")], "", false)]
    #[case::a_plain_apply_since(&[entry("kubectl", "Apply", 1, "piped"), client_side(2)], "", false)]
    #[case::a_plain_apply_before(&[entry("kubectl", "Apply", 1, "repo"), client_side(2)], "piped", true)]
    #[case::an_undo(&[entry("kubectl", "Update", 1, "piped")], "piped", false)]
    #[case::an_edit(&[entry("kubectl-set", "Update", 1, "")], "piped", false)]
    fn the_mark_counts_only_in_the_manifest_that_wrote_the_image(
        #[case] entries: &[Value],
        #[case] in_last_applied: &str,
        #[case] counts: bool,
    ) {
        let names = in_last_applied.split_whitespace();
        let applied: Map<_, _> =
            names.map(|name| (format!("belay.dev/{name}"), json!("true"))).collect();
        let copy = json!({ "metadata": { "annotations": applied } }).to_string();
        let annotations = json!({ "belay.dev/piped": "true", LAST_APPLIED: copy });
        let object: WorkloadObject = serde_json::from_value(json!({
            "kind": "Deployment",
            "metadata": { "annotations": annotations, "managedFields": entries },
            "spec": { "template": { "spec": { "containers": [{ "name": "app", "image": "a:1" }] } } },
        }))
        .unwrap();

        let facts = WorkloadFacts::from_object(&object, "belay.dev/release");

        assert_eq!(facts.annotations.contains_key("belay.dev/piped"), counts);
    }
}
