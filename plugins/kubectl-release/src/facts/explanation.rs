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
    use belay_api::{
        NamedValue,
        reasons::{HealthyReason, HeldReason, Rejection},
        shell::ClusterFlags,
        target::{Gate, ProgressingReason, StalledReason},
    };
    use belay_engine::advice::PodName;
    use clap::Parser as _;

    use super::*;

    fn commands_of<T: NamedValue>() -> Vec<NextStep> {
        let steps = T::ALL.iter().flat_map(|reason| reason.steps()).copied();
        steps.filter(|step| step.is_command()).collect()
    }

    fn steps() -> Vec<NextStep> {
        [
            commands_of::<Gate>(),
            commands_of::<HealthyReason>(),
            commands_of::<HeldReason>(),
            commands_of::<ProgressingReason>(),
            commands_of::<StalledReason>(),
        ]
        .concat()
    }

    #[test]
    fn every_command_of_a_reason_can_be_pasted_or_is_left_out() {
        let pod = PodName { name: "api-7", container: Some("main") };
        let job = JobName { namespace: "pay", name: "api-migrate-1", has_pod: true };
        let flags = ClusterFlags::default().with("context", None, ["test"]);
        let few = Placeholders {
            target: "api",
            cluster: Some(&flags),
            namespace: Some("pay"),
            ..Placeholders::default()
        };
        let all = Placeholders {
            workload: Some("api-v2"),
            candidate: Some("v2"),
            held_tag: Some("v1"),
            pod: Some(pod),
            job: Some(job),
            ..few
        };

        assert!(steps().len() > 50);
        for step in steps().into_iter().chain([NextStep::EndFreeze]) {
            let show = |names: &Placeholders<'_>| names.show(names.suggest(step).first()?);
            for command in [show(&all).unwrap()].into_iter().chain(show(&few)) {
                assert!(command.ends_with(" --context=test"), "{command}");
                assert!(
                    !command.contains(|c: char| c.is_ascii_uppercase() || c == '{'),
                    "{command}"
                );
                assert!(command.contains(" -n pay"), "{command}");
                if command.starts_with("kubectl release ") {
                    crate::cli::Cli::try_parse_from(command.split(' ').skip(1)).unwrap();
                }
            }
        }

        let without_pod = JobName { has_pod: false, ..job };
        let failed = Explanation::from_reason(StalledReason::MigrationFailed);
        let commands = failed.commands_for(&Placeholders { job: Some(without_pod), ..few });
        assert_eq!(commands[0], "kubectl describe job api-migrate-1 -n pay --context=test");
        assert!(StalledReason::ALL.iter().all(|reason| !reason.next_steps().is_empty()));
        assert!(Rejection::ALL.iter().all(|reason| !reason.next_steps().is_empty()));
    }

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
