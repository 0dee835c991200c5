//! Keeps the pods' last problem with a Release that has no verdict yet.
//!
//! Helm's `--atomic` often undoes an upgrade before Belay's deadline, and the pods go with it. The
//! Release's note `PodProblem` then still says what was wrong. It is no verdict, so no rule reads
//! it.

use belay_api::{
    NamedValue as _,
    conditions::ConditionStatus::True,
    release::{Progress, ReleaseStatus},
    target::Note,
};
use jiff::Timestamp;

use super::comparison::JudgedRun;
use crate::{
    history::pod_problem,
    judge::{PodCause, RolloutState, pods::new_pods},
    plan::{common::objects::put_condition, findings::Findings, target_view::Target},
    support::time,
};

/// The problem that the Release should have. `progress` is that of the new judgement.
pub(super) fn find(
    target: &Target<'_>,
    run: &JudgedRun<'_>,
    state: &RolloutState,
    progress: &Progress,
    findings: &mut Findings,
) -> Option<String> {
    let is_rolling = matches!(state, RolloutState::Rolling { .. });
    if !is_rolling && !matches!(state, RolloutState::Baking { .. }) {
        return None;
    }

    let problem = match target.pod_cause() {
        // Without a new pod, the container that fails belongs to another version.
        Some(PodCause::Container(_)) if new_pods(target.last_seen_pods()).next().is_none() => None,
        Some(cause) if cause.is_fault() => Some(cause),
        // Every pod is in these states for a moment.
        Some(cause @ (PodCause::NotReady { .. } | PodCause::NotStarted { .. })) if is_rolling => {
            let since = progress.last_progress_time.as_ref();
            let due = since.map(|since| time::after(since.0, run.limits.early_failure_after));
            due.is_some_and(|due| findings.is_due_or_wake(due, target.now)).then_some(cause)
        }
        _ => None,
    };
    if let Some(cause) = problem {
        return Some(cause.to_string());
    }

    // The operator may see the pods go before it sees the undo, so only progress ends a problem.
    let has_moved_on =
        !is_rolling || progress.last_progress_time != run.progress.last_progress_time;
    if has_moved_on && target.pods().is_some() {
        return None;
    }
    pod_problem(run.release).map(str::to_owned)
}

pub(super) fn put(problem: Option<&str>, status: &mut ReleaseStatus, now: Timestamp) {
    match problem {
        Some(problem) => {
            put_condition(&mut status.conditions, Note::PodProblem, True, problem, now);
        }
        None => status.conditions.retain(|condition| condition.type_ != Note::PodProblem.as_str()),
    }
}
