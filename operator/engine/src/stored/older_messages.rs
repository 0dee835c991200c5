//! The facts that earlier versions stored only in a message.
//!
//! Belay stores each of these facts as a note now. So the wordings here are those of old objects,
//! and must stay as they are when a message gets new words.

use belay_api::{AnnotationPrefix, conditions::find};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

/// Whether a stall refuses a workload because its containers come from several image repositories.
/// The note `OptInNeeded` takes the place of such a stall.
pub(crate) fn refuses_several_repositories(stall: &str) -> bool {
    stall.contains("the containers must be of one image repository")
}

/// Whether the operator with this prefix has read a pipeline's Release that lacks the note
/// `AnnotationPrefix`. The message of `AnnotationsValid` always started with an annotation's key.
pub(crate) fn was_read_with(conditions: &[Condition], prefix: &AnnotationPrefix) -> bool {
    let valid = find(conditions, "AnnotationsValid");
    valid.is_some_and(|valid| prefix.strip(&valid.message).is_some())
}
