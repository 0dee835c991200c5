//! Waits for a rollout that another tool began by changing something other than the image.
//!
//! If an update started during that rollout and the pods failed, Belay could not tell which change
//! was to blame. In the mode `manual`, the chart and the image come from one commit and may need
//! each other, so a request does not wait.

use jiff::{SignedDuration, Timestamp};

use crate::{
    judge::RolloutState,
    notes::has_foreign_rollout,
    plan::{
        Rollout,
        availability::healthy_template::with_change,
        findings::{Findings, Progress, Stall},
        target_view::Target,
    },
    support::time,
};

/// The message of `Progressing`.
const FOREIGN_ROLLOUT: &str = "a rollout that Belay did not begin is under way";

/// Why an update must wait. The wait ends when the rollout has made no progress for the deadline,
/// or its pods crash or cannot pull.
pub(super) fn check(
    target: &Target<'_>,
    rollout: &Rollout,
    findings: &mut Findings,
) -> Option<&'static str> {
    let description = report(target, rollout, findings);
    if target.settings.is_manual { None } else { description }
}

/// Shows such a rollout in the status, and describes it for as long as it may still succeed.
fn report(target: &Target<'_>, rollout: &Rollout, findings: &mut Findings) -> Option<&'static str> {
    // While Belay's own rollout or the workload's first one is unfinished, other rules decide
    // whether an update waits.
    let is_own_rollout_over = match &rollout.state {
        Some(state) => *state == RolloutState::Healthy,
        // Without an active Release, Belay has no rollout under way. An earlier run then shows that
        // this is not the workload's first rollout.
        None => target.active.is_none() && target.has_history(),
    };
    if !is_own_rollout_over {
        return None;
    }

    let facts = &target.workload.rollout;
    if !facts.is_observed() {
        return Some("the workload's last change has not been observed by its controller");
    }
    // A paused workload makes no progress on purpose, and `why_in_flight` already keeps updates
    // waiting for it.
    if facts.paused || !facts.is_unfinished() {
        return None;
    }

    // The condition stays after the deadline, which counts from its transition time.
    findings.show_progress(Progress::ForeignRollout, FOREIGN_ROLLOUT);
    let deadline = time::after(last_progress(target), target.settings.deadline);
    let deadline = time::after_signed(deadline, facts.planned_waits());
    if !findings.is_due_or_wake(deadline, target.now) {
        findings.watch_pods();
        return target.failing_pod().is_none().then_some(FOREIGN_ROLLOUT);
    }

    let message = format!(
        "a rollout that Belay did not begin makes no progress for {}; a newer release may start",
        target.settings.deadline
    );
    findings.stall(Stall::ForeignRolloutStuck, with_change(target, &message));
    None
}

/// The later of two times: when Belay first saw the rollout, and when Kubernetes last reported
/// progress.
fn last_progress(target: &Target<'_>) -> Timestamp {
    let first_seen = match target.stored_conditions.progress {
        Some(progress) if target.stored_status.is_some_and(has_foreign_rollout) => progress.since,
        _ => target.now,
    };

    let facts = &target.workload.rollout;
    let Some(progressing) = &facts.progressing else { return first_seen };
    let Some(updated) = progressing.last_update else { return first_seen };
    let progressed = match progressing.reason.as_str() {
        // This reason is left over from an earlier rollout.
        "NewReplicaSetAvailable" => return first_seen,
        // The Deployment controller sets this reason `progressDeadlineSeconds` after the last
        // progress.
        "ProgressDeadlineExceeded" => {
            let seconds = facts.progress_deadline.unwrap_or_default().max(0);
            time::after_signed(updated, -SignedDuration::from_secs(i64::from(seconds)))
        }
        _ => updated,
    };
    first_seen.max(progressed).min(target.now)
}
