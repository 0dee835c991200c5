//! Finds the pod template in an object, and the images of its containers.

use belay_ownership::{Element, FieldPath};
use serde_json::Value;

use super::items;

/// The image of a container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Image<'o> {
    pub path: FieldPath,
    /// `containers` or `initContainers`.
    pub list: &'static str,
    pub container: &'o str,
    pub image: &'o str,
}

/// The fields that lead to the pod's spec, with dots between them.
pub(crate) fn pod_spec_path(object: &Value) -> Option<&'static str> {
    match (object["apiVersion"].as_str()?, object["kind"].as_str()?) {
        ("v1", "Pod") => Some("spec"),
        ("batch/v1", "CronJob") => Some("spec.jobTemplate.spec.template.spec"),
        ("keda.sh/v1alpha1", "ScaledJob") => Some("spec.jobTargetRef.template.spec"),
        ("batch/v1" | "apps/v1", _) | ("argoproj.io/v1alpha1", "Rollout") => {
            Some("spec.template.spec")
        }
        _ => None,
    }
}

/// Returns the images in an object of a known kind.
pub fn images(object: &Value) -> Vec<Image<'_>> {
    let Some(pod) = pod_spec_path(object) else { return Vec::new() };

    let mut images = Vec::new();
    for list in ["containers", "initContainers"] {
        let path = FieldPath::of_fields(pod.split('.').chain([list]));
        let Some(containers) = path.value_in(object) else { continue };
        for entry in items(containers) {
            let Some(container) = entry["name"].as_str() else { continue };
            let Some(image) = entry["image"].as_str() else { continue };
            let item = path.clone().join(Element::item("name", container));
            images.push(Image { path: item.join(Element::field("image")), list, container, image });
        }
    }
    images
}
