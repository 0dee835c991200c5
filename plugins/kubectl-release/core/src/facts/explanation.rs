//! Finds out which commands can be suggested for a target, and the names that they need.
//!
//! The next steps of a reason are templates, which the engine fills in. A step that would be
//! refused, such as a rollback without an earlier Release, must not be suggested.

use belay_api::{AnnotationPrefix, NextStep};
pub use belay_engine::advice::{Explanation, NO_DESTINATION, Placeholders, explain};
use belay_engine::advice::{Holder, JobName};
use jiff::Timestamp;

use super::{
    obstacle::selected_candidate,
    pipeline,
    plan::{Destination, RollbackPreviewError, RollbackRequest, plan_rollback},
    snapshot::Snapshot,
    summary::TargetSummary,
};

const ADVICE_WITHOUT_DRIVER: NextStep = NextStep::Advice(
    "roll back in your pipeline, or with `kubectl release rollback` and its --driver",
);

/// Whether `rollback` would accept this destination. It asks the code behind that verb, so that the
/// advice and the verb cannot disagree. If something cannot be read, the answer is yes, because it
/// may exist all the same.
pub fn can_roll_back(
    snapshot: &Snapshot,
    prefix: &AnnotationPrefix,
    destination: &Destination,
    now: Timestamp,
) -> bool {
    let request = RollbackRequest { to: destination, force: false };
    let error = if snapshot.is_from_pipeline(Some(prefix)) {
        pipeline::preview_rollback(snapshot, prefix.clone(), &request).err()
    } else if let Some(live) = snapshot.live(prefix) {
        plan_rollback(snapshot, &live, prefix, &request, now).err()
    } else {
        return true;
    };
    matches!(error, None | Some(RollbackPreviewError::Unknown(_)))
}

/// Collects the names for a target's suggested commands.
pub fn collect_placeholders<'a>(
    snapshot: &'a Snapshot,
    prefix: &AnnotationPrefix,
    now: Timestamp,
) -> Placeholders<'a> {
    let status = snapshot.status();
    let summary = TargetSummary::from_status(status);
    let workload = status.and_then(|status| status.workload.as_ref());
    let job = snapshot.migration_job.as_ref().map(|job| JobName {
        namespace: &job.namespace,
        name: &job.name,
        has_pod: job.has_pod,
    });

    Placeholders {
        workload: workload.map(|workload| workload.name.as_str()),
        candidate: status.and_then(selected_candidate).map(|candidate| candidate.tag.as_str()),
        held_tag: held_tag(snapshot, prefix, now),
        job,
        instead_of_rollback: instead_of_rollback(snapshot, prefix, now),
        holder: holder(snapshot, prefix, &summary),
        is_idle: status.is_some() && summary.progressing.is_none() && summary.is_final(),
        ..snapshot.placeholders()
    }
}

/// Returns the version that the hold names, if the target can be rolled back to it.
fn held_tag<'s>(
    snapshot: &'s Snapshot,
    prefix: &AnnotationPrefix,
    now: Timestamp,
) -> Option<&'s str> {
    let hold = snapshot.status()?.hold.as_deref()?;
    // A hold with this value names no version.
    if hold == "true" {
        return None;
    }
    let destination = Destination::Named(hold.to_owned());
    if can_roll_back(snapshot, prefix, &destination, now) { Some(hold) } else { None }
}

/// Whether `rollback` needs `--driver`, because a pipeline deploys the target and it has no policy
/// that could name one.
pub fn lacks_driver(snapshot: &Snapshot, prefix: &AnnotationPrefix) -> bool {
    snapshot.is_from_pipeline(Some(prefix)) && snapshot.policies.items().is_empty()
}

/// What to do if a plain `rollback` would be refused.
fn instead_of_rollback(
    snapshot: &Snapshot,
    prefix: &AnnotationPrefix,
    now: Timestamp,
) -> Option<NextStep> {
    if !can_roll_back(snapshot, prefix, &Destination::LastHealthy, now) {
        return Some(NO_DESTINATION);
    }
    if lacks_driver(snapshot, prefix) {
        return Some(ADVICE_WITHOUT_DRIVER);
    }
    None
}

/// Tells whose hold a suggested `resume` must lift.
fn holder(snapshot: &Snapshot, prefix: &AnnotationPrefix, summary: &TargetSummary) -> Holder {
    // For a stalled target, `resume` is suggested to take back an image that a person has changed.
    // That concerns the workload, even if the namespace is frozen.
    if !snapshot.is_frozen || summary.stalled.is_some() {
        return Holder::Workload;
    }

    let has_own_hold = snapshot.live(prefix).is_some_and(|live| live.is_held(prefix));
    if has_own_hold { Holder::Both } else { Holder::Namespace }
}

#[cfg(test)]
mod tests {
    use belay_api::{reasons::HeldReason, target::StalledReason};

    use super::*;

    #[test]
    fn an_explanation_fits_into_a_sentence_about_one_target() {
        let hold = Explanation::from_reason(HeldReason::OnHold);
        assert_eq!(hold.clause(), "updates are on hold");
        let web = Placeholders { target: "web", namespace: Some("pay"), ..Placeholders::default() };
        assert_eq!(hold.commands_for(&web), ["kubectl release resume web -n pay"]);
        assert!(
            Explanation::from_reason(StalledReason::RepositoryNotFound)
                .clause()
                .starts_with("GitHub")
        );
        assert_eq!(explain::<HeldReason>("OfANewerOperator"), None);
    }
}
