//! The one diagnosis of a target: the cause of its state, and the next step.
//!
//! A status has several conditions, gates and notes at once, and the pods may know more. If each
//! verb chose among them, the verbs would contradict each other. So `status`, `why`, `doctor` and
//! `--until` only present what this module works out. It neither reads nor prints.
//!
//! The parts that notifications need too, such as the rules for a safe next step, are in the
//! engine's module `advice`.

mod cause;
mod evidence;
mod remark;
mod steps;

use belay_api::{AnnotationPrefix, reasons::TargetReadyReason, target::TargetStatus};
pub use belay_engine::advice::Retry;
use belay_engine::{
    advice::{ShownStep, Steps},
    notes::template_change,
};
use jiff::Timestamp;

use self::evidence::Evidence;
pub use self::{
    cause::{Cause, CauseOrigin, Severity},
    remark::Remark,
};
use super::{
    changes::Changes,
    explanation::{Placeholders, collect_placeholders},
    obstacle::{StuckRelease, UnreadyPod},
    pod_findings::PodFindings,
    setup::{self, SetupProblem},
    snapshot::Snapshot,
    state::{Leader, explain_rollback, has_led_group_back},
    summary::TargetSummary,
};

#[derive(Debug, Clone)]
pub struct Diagnosis {
    pub state: TargetSummary,
    /// Why the target is not simply running its newest version. It is `None` if all is well.
    pub cause: Option<Cause>,
    /// Why the target is `RolledBack`. That is also the cause, unless a newer version waits. The
    /// member that has led its group back has a reason even if it is `Ready`.
    pub rollback_reason: Option<String>,
    /// A newer release that does not deploy unless somebody acts.
    pub stuck_release: Option<StuckRelease>,
    pub pods: PodFindings,
    /// Whether the workload should have pods, and none serves.
    pub has_no_ready_pod: bool,
    /// Says that a version which is blocked for good may not be at fault.
    pub doubt_about_block: Option<String>,
    /// What the operator lacks for this target.
    pub setup_problems: Vec<SetupProblem>,
    pub remarks: Vec<Remark>,
    /// What to do, best first.
    pub next_steps: Vec<ShownStep>,
    /// How to deploy a blocked version again. That is a person's choice, and never a next step.
    pub retry: Option<Retry>,
    /// The latest changes of the pod template, if pods fail, none serves, or a rollout that Belay
    /// did not begin is unfinished.
    pub changes: Option<Changes>,
}

impl Diagnosis {
    /// Diagnoses a target. The more parts the snapshot has, the more exact the result is.
    pub fn new(snapshot: &Snapshot, prefix: &AnnotationPrefix, now: Timestamp) -> Self {
        let no_status = TargetStatus::default();
        let status = snapshot.status().unwrap_or(&no_status);
        let state = TargetSummary::from_status(snapshot.status());
        let live = snapshot.live(prefix);
        let pods = PodFindings::new(snapshot, prefix, now);
        let stuck_release = StuckRelease::from_status(status);
        let is_rolled_back = state.reason == Some(TargetReadyReason::RolledBack);
        let rollback_reason = if is_rolled_back {
            let why = explain_rollback(snapshot, &snapshot.members);
            Some(why.unwrap_or_else(|| state.message.clone()))
        } else if has_led_group_back(snapshot) {
            explain_rollback(snapshot, &snapshot.members)
        } else {
            None
        };

        let evidence = Evidence {
            snapshot,
            prefix,
            status,
            state: &state,
            live: live.as_ref(),
            rollback_reason: if is_rolled_back { rollback_reason.as_deref() } else { None },
            stuck_release: stuck_release.as_ref(),
            pods: &pods,
            unready_pod: UnreadyPod::find(snapshot, now),
            placeholders: Placeholders {
                pod: pods.crashed(),
                ..collect_placeholders(snapshot, prefix, now)
            },
            now,
        };

        let cause = cause::find(&evidence);
        let setup_problems = setup::find_problems(snapshot, prefix);
        let remarks = remark::collect(&evidence);
        let Steps { next, retry } = steps_of_leader(&evidence, cause.as_ref(), &setup_problems)
            .unwrap_or_else(|| steps::find(&evidence, cause.as_ref(), &setup_problems));
        let changes = find_changes(&evidence);
        let has_no_ready_pod = evidence.has_no_ready_pod();
        let doubt_about_block = evidence.doubtful_block().map(|(blocked, running)| {
            format!("the blocked {blocked} may not be at fault, because {running} fails too")
        });

        Self {
            state,
            cause,
            rollback_reason,
            stuck_release,
            pods,
            has_no_ready_pod,
            doubt_about_block,
            setup_problems,
            remarks,
            next_steps: next,
            retry,
            changes,
        }
    }

    /// The problems of the setup that are known to do harm.
    pub fn setup_faults(&self) -> impl Iterator<Item = &SetupProblem> {
        self.setup_problems.iter().filter(|problem| !problem.is_guess)
    }
}

/// The steps of the member that a target has followed back, unless the target has a problem of its
/// own. Only that member knows what has failed, and which version it blocks.
fn steps_of_leader(
    evidence: &Evidence<'_>,
    cause: Option<&Cause>,
    setup: &[SetupProblem],
) -> Option<Steps> {
    let snapshot = evidence.snapshot;
    let has_own_problem = snapshot.outage().is_some()
        || evidence.is_in_trouble()
        || setup.iter().any(|problem| !problem.is_guess);
    if cause?.origin != CauseOrigin::Rollback || has_own_problem {
        return None;
    }

    let leader = Leader::find(snapshot, &snapshot.members)?;
    let Diagnosis { next_steps, retry, .. } =
        Diagnosis::new(leader.member, evidence.prefix, evidence.now);
    (!next_steps.is_empty()).then_some(Steps { next: next_steps, retry })
}

fn find_changes(evidence: &Evidence<'_>) -> Option<Changes> {
    let is_in_trouble = evidence.is_in_trouble();
    if !is_in_trouble && !evidence.is_in_foreign_rollout() {
        return None;
    }

    let is_unproven = template_change(&evidence.status.conditions).is_some();
    let changes = Changes::find(evidence.snapshot, is_unproven, evidence.now)?;
    // The first rollout of a workload has changed nothing.
    let is_quiet =
        !is_in_trouble && evidence.state.is_first_rollout() && changes.entries.is_empty();
    (!is_quiet).then_some(changes)
}

#[cfg(test)]
mod tests;
