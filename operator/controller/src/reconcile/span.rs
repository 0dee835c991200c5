//! The tracing span of a reconcile, by which one rollout can be followed in the log.

use belay_api::{AnnotationPrefix, annotations::AnnotationKey};
use belay_engine::plan::{Plan, RecordKind, Step};
use tracing::{Span, field::Empty};

use super::steps::step_name;
use crate::{key::Key, stores::Snapshot};

pub(super) fn open(key: &Key) -> Span {
    // Use the error level, so that no log filter removes the span's fields from a warning.
    tracing::error_span!(
        "reconcile",
        namespace = key.namespace(),
        target = key.target().map(|id| &*id.name),
        workload = Empty,
        release = Empty,
        step = Empty,
    )
}

/// Adds the workload, the step, and the Release that the step is about or else the one that runs.
pub(super) fn record_subject(snapshot: &Snapshot, plan: &Plan, prefix: &AnnotationPrefix) {
    // The idle step is a write that can wait, which is made only if there is no other.
    let step = plan.step.as_ref().or(plan.idle_step.as_ref());
    tracing::record_all!(
        Span::current(),
        workload = snapshot.workload.as_ref().map(|workload| workload.kind_and_name()),
        release = step.and_then(release_of).or_else(|| active_release(snapshot, prefix)),
        step = step.map(step_name),
    );
}

fn active_release<'s>(snapshot: &'s Snapshot, prefix: &AnnotationPrefix) -> Option<&'s str> {
    let annotations = &snapshot.workload.as_ref()?.facts.annotations;
    annotations.get(&prefix.key(AnnotationKey::Release)).map(String::as_str)
}

fn release_of(step: &Step) -> Option<&str> {
    match step {
        Step::CreateRelease(release) => release.metadata.name.as_deref(),
        Step::Apply(intent) => Some(&intent.release),
        Step::ClaimPause(intent) => Some(&intent.claim.release),
        Step::ReleaseStatus { name, .. }
        | Step::BlockRelease { name, .. }
        | Step::MarkActive { name, .. }
        | Step::DeleteRelease { name, .. }
        | Step::SaveStatus { kind: RecordKind::Release, name, .. }
        | Step::Annotate { kind: RecordKind::Release, name, .. } => Some(name),
        _ => None,
    }
}
