//! Which of a workload's annotations are settings, and which Belay writes for itself.

use belay_api::annotations::AnnotationKey;

/// The annotations that Belay's programs write on a workload.
pub const OWN_ANNOTATIONS: [AnnotationKey; 5] = [
    AnnotationKey::Release,
    AnnotationKey::HelmUpgrade,
    AnnotationKey::Kept,
    AnnotationKey::Held,
    AnnotationKey::Copies,
];

/// Whether users write the annotation of this name on a workload. An unknown name counts too, so
/// that the operator can report a misspelt `approval`.
pub fn is_setting(name: &str) -> bool {
    let Ok(key) = name.parse() else { return true };
    AnnotationKey::of_workloads().any(|setting| setting == key)
}
