//! Makes a list of next steps safe.
//!
//! People paste the first step in the middle of the night. So it never deploys a blocked version,
//! unless nothing else can get pods serving, and then it says so. And nobody is told to publish a
//! release while a newer one only waits for them.

use belay_api::{
    NamedValue as _, NextStep, Release,
    conditions::{find, is_true},
    reasons::{BlockedReason, TargetReadyReason},
    target::{Attention, CandidateStatus, Gate, Note, StalledReason, TargetStatus},
};

use super::{
    AFTER_HELM_WITH_BELAY, AFTER_KUBECTL_APPLY, AFTER_RACE_IN_PIPE, DEPLOY_A_FIX, Explanation,
    PUBLISH, PUBLISH_AND_ALLOW, Placeholders, ShownStep, Suggestion,
    own_chart::{CORRECT_PROXY_PASSWORD, RESTORE_ROLES},
    remedy,
};
use crate::{
    annotations::{is_helm, is_kubectl},
    history::{activations, changed_by, excuse, is_proven, reason, tag, was_piped_since},
    notes::{has_note, lacks_permission, proxy_refuses_password},
};

const CHANGE_OTHER_CONTAINER: NextStep = NextStep::Advice(
    "change the image or the settings of the container that fails; Belay leaves that container \
     alone, so a new release cannot help",
);

/// What the next steps for one target depend on.
#[derive(Debug, Clone, Copy)]
pub struct Adviser<'a> {
    pub status: &'a TargetStatus,
    pub releases: &'a [&'a Release],
    pub placeholders: Placeholders<'a>,
    /// Whether it is known that no pod is available, and that Belay will not change that by itself.
    pub serves_nothing: bool,
    /// Whether the target's updates wait for a window.
    pub has_window: bool,
    /// Whether the next update needs a person, because two were rolled back within a day.
    pub is_breaker_open: bool,
    /// Whether the target is in the mode `manual`.
    pub is_manual: bool,
    /// Whether the workload has the annotation `checked`, which Helm removes without `belay`.
    pub is_checked: bool,
}

/// The advice for one target, after [`Adviser::make_safe`] has checked it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Steps {
    /// What to do, best first.
    pub next: Vec<ShownStep>,
    /// How to deploy a blocked version again. That is a person's choice, and never a next step.
    pub retry: Option<Retry>,
}

/// The command that deploys a blocked version once more.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Retry {
    pub tag: String,
    pub command: String,
}

impl Adviser<'_> {
    /// The step that the operator has worked out to end the target's stall.
    pub fn planned_step(&self) -> Option<Suggestion> {
        let command = find(&self.status.conditions, Note::NextCommand.as_str())?.message.clone();
        let waiting =
            self.status.candidates.first().and_then(|next| Some((next.known_gate()?, &next.tag)));

        Some(match (self.stall(), waiting) {
            (Some(StalledReason::ApplyRefused), _) => Suggestion::Helm(command),
            // These two must pass the same checks as any other step that starts a version.
            (Some(StalledReason::Withdrawn), Some((gate, tag))) if gate.is_opened_by_approval() => {
                Suggestion::for_version(NextStep::ApproveNow, tag)
            }
            (Some(StalledReason::Withdrawn), Some((gate, tag))) if is_block(gate) => {
                Suggestion::for_version(NextStep::Allow, tag)
            }
            _ => Suggestion::Kubectl(command),
        })
    }

    /// The steps for the target's stall. Those of its reason are for the usual cause, so they give
    /// way if the status shows another one.
    pub fn steps_for_stall(&self) -> Vec<Suggestion> {
        if self.stall() == Some(StalledReason::TugOfWar)
            && let Some(steps) = self.steps_after_revert()
        {
            return steps;
        }

        let step = match self.stall() {
            _ if lacks_permission(self.status) => RESTORE_ROLES,
            Some(StalledReason::ApplyRefused) if self.planned_step().is_some() => NextStep::Why,
            Some(StalledReason::SourceUnavailable) if proxy_refuses_password(self.status) => {
                CORRECT_PROXY_PASSWORD
            }
            Some(reason) => {
                return Explanation::from_reason(reason).suggestions(&self.placeholders);
            }
            None => return Vec::new(),
        };
        vec![step.into()]
    }

    /// The steps for an image that was put back, or `None` if the usual steps hold. Those ask for
    /// the post-renderer's flag, which kubectl does not take, and which Helm may have had.
    pub fn steps_after_revert(&self) -> Option<Vec<Suggestion>> {
        let changes = self.releases.iter().flat_map(|release| {
            activations(release).iter().filter_map(|run| Some((run, changed_by(release, run)?)))
        });
        let (replaced, manager) = changes.max_by_key(|(run, _)| &run.end_time)?;

        let advice = if is_helm(&manager) && self.is_checked {
            AFTER_HELM_WITH_BELAY
        } else if !is_kubectl(&manager) {
            return None;
        } else if was_piped_since(self.releases, replaced) {
            AFTER_RACE_IN_PIPE
        } else {
            AFTER_KUBECTL_APPLY
        };
        Some(vec![NextStep::Advice(advice).into(), NextStep::Owners.into()])
    }

    fn stall(&self) -> Option<StalledReason> {
        find(&self.status.conditions, "Stalled")?.reason.parse().ok()
    }

    /// The steps after a version was rolled back or blocked. `abandoned` is its Release, if known.
    pub fn steps_after_block(&self, abandoned: Option<&Release>) -> Vec<Suggestion> {
        // A new release does not help against a failure for which this one was not to blame.
        let is_excused = abandoned.is_some_and(|release| {
            excuse(release).is_some()
                || reason(release, "Blocked") == Some(BlockedReason::BlockedTemporarily)
        });
        let fallback = if is_excused { None } else { Some(PUBLISH) };
        let steps = abandoned.and_then(remedy).or(fallback).into_iter().chain([NextStep::History]);
        steps.map(Suggestion::from).collect()
    }

    /// Removes the steps that would lift a block, and offers a version that exists already in place
    /// of the advice to publish one.
    pub fn make_safe(&self, mut next: Vec<Suggestion>) -> Steps {
        let was_retry_proposed = next.iter().any(|step| self.lifts_a_block(step));
        next.retain(|step| !self.lifts_a_block(step));
        let mut retry = self.retry(was_retry_proposed);

        // The running image is gone and the next one is blocked, so only a new one lets pods start.
        if was_retry_proposed && self.stall() == Some(StalledReason::Withdrawn) {
            next.insert(0, PUBLISH.into());
        }

        let instead_of_publishing = match self.step_for_other_container() {
            Some(step) => Some(vec![step.into()]),
            None => self.steps_without_publishing(&next, &mut retry),
        };
        if let Some(steps) = instead_of_publishing {
            next.retain(|step| !step.asks_to_publish());
            next.splice(..0, steps);
        }
        for step in next.iter_mut().filter(|step| step.asks_to_publish()) {
            if self.is_manual {
                *step = DEPLOY_A_FIX.into();
            } else if self.is_breaker_open {
                *step = PUBLISH_AND_ALLOW.into();
            }
        }
        Steps { next: self.placeholders.show_all(next), retry }
    }

    /// The step to give if what fails now is a container that Belay does not update.
    pub fn step_for_other_container(&self) -> Option<NextStep> {
        let ready = find(&self.status.conditions, "Ready")?;
        let has_failed = ready.reason == TargetReadyReason::Failed.as_str()
            || matches!(self.stall(), Some(StalledReason::Broken | StalledReason::RollbackFailed));
        if !has_failed || !has_note(&self.status.conditions, Note::OtherContainerFails) {
            return None;
        }
        Some(CHANGE_OTHER_CONTAINER)
    }

    fn lifts_a_block(&self, step: &Suggestion) -> bool {
        let Suggestion::Listed { step: NextStep::Allow, tag: Some(tag) } = step else {
            return false;
        };
        let mut candidates = self.status.candidates.iter();
        candidates
            .any(|candidate| candidate.tag == *tag && candidate.known_gate().is_some_and(is_block))
    }

    /// The command that allows the best candidate, if a block stops it. `was_proposed` says whether
    /// the steps had such a command before [`Self::make_safe`] removed it.
    fn retry(&self, was_proposed: bool) -> Option<Retry> {
        let blocked = stuck_candidate(self.status)?;
        // The version that waits at the breaker is no retry, and has the planned step.
        if !blocked.known_gate().is_some_and(is_block)
            || self.stall() == Some(StalledReason::BreakerOpen)
        {
            return None;
        }
        // Allowing the version would not end such a stall, so the retry is offered only if the
        // stall's own steps proposed it.
        if !was_proposed && self.has_stall_that_no_update_ends() {
            return None;
        }

        let allow = Suggestion::for_version(NextStep::Allow, &blocked.tag);
        Some(Retry { tag: blocked.tag.clone(), command: self.placeholders.show(&allow)? })
    }

    fn has_stall_that_no_update_ends(&self) -> bool {
        let Some(stalled) = find(&self.status.conditions, "Stalled") else { return false };
        let reason = stalled.reason.parse::<StalledReason>();
        is_true(stalled) && !reason.is_ok_and(StalledReason::is_ended_by_update)
    }

    /// The steps to a version that exists already, if the target needs another version and cannot
    /// go back. They use up `retry` if that is the only way to get pods serving.
    fn steps_without_publishing(
        &self,
        next: &[Suggestion],
        retry: &mut Option<Retry>,
    ) -> Option<Vec<Suggestion>> {
        // With no pod serving and no plain rollback, the target needs another version even if no
        // step says so.
        let is_stranded = self.serves_nothing && self.placeholders.instead_of_rollback.is_some();
        if !is_stranded && !next.iter().any(Suggestion::asks_to_publish) {
            return None;
        }
        if let Some(steps) = self.steps_to_start_waiting_release() {
            return Some(steps);
        }
        if !is_stranded {
            return None;
        }

        let Retry { tag, .. } = retry.take_if(|retry| self.has_worked(&retry.tag))?;
        let warning = format!(
            "no pod serves, and the only other version that has worked is the blocked {tag}; this \
             deploys it again:"
        );
        Some(vec![Suggestion::Warning(warning), Suggestion::for_version(NextStep::Allow, &tag)])
    }

    fn has_worked(&self, version: &str) -> bool {
        self.releases.iter().any(|release| tag(release) == version && is_proven(release))
    }

    /// The steps that start the best release which waits only for a person.
    fn steps_to_start_waiting_release(&self) -> Option<Vec<Suggestion>> {
        self.status.candidates.iter().find_map(|candidate| {
            let gate = match candidate.known_gate()? {
                // The step for a window approves the release, and does not wait for the window.
                Gate::Approval if self.has_window && self.serves_nothing => Gate::Window,
                gate @ (Gate::Approval | Gate::Window | Gate::Hold) => gate,
                _ => return None,
            };

            let placeholders =
                Placeholders { candidate: Some(&candidate.tag), ..self.placeholders };
            let mut steps = Explanation::from_reason(gate).suggestions(&placeholders);
            // The gate's steps also offer `reject`, which would not start the release.
            steps.retain(|step| !step.is(NextStep::Reject));
            Some(steps)
        })
    }
}

/// Whether Belay refuses a release at this gate because it failed, or a person did not want it.
pub fn is_block(gate: Gate) -> bool {
    matches!(gate, Gate::Blocked | Gate::FailedElsewhere)
}

/// The best candidate, if it does not deploy unless somebody acts. Waiting for a rollout slot or
/// for `min-age` does not count.
pub fn stuck_candidate(status: &TargetStatus) -> Option<&CandidateStatus> {
    for candidate in &status.candidates {
        match candidate.known_gate()?.attention() {
            Attention::Needed => return Some(candidate),
            // These gates do not stop the lower candidates, so the next one is looked at.
            Attention::Ignored | Attention::Mentioned | Attention::Requested => {}
            _ => return None,
        }
    }
    None
}
