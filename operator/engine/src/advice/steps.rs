//! Makes a list of next steps safe.
//!
//! People paste the first step in the middle of the night. So it never deploys a blocked version,
//! unless nothing else can get pods serving, and then it says so. And nobody is told to publish a
//! release while a newer one only waits for them.

use belay_api::{
    NamedValue as _, Release,
    conditions::find,
    shell::quote,
    target::{Attention, CandidateStatus, Gate, Note, StalledReason, TargetStatus},
};

use super::{Explanation, NO_DESTINATION, PUBLISH, Placeholders, plugin_verb, remedy};
use crate::history::{is_proven, tag};

// `Placeholders::fill` puts the target's name in place of `{t}`.
const HISTORY: &str = "kubectl release history {t}";
const ALLOW: &str = "kubectl release resume {t} --allow TAG";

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
}

/// The advice for one target, after [`Adviser::make_safe`] has checked it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Steps {
    /// What to do, best first. A step is either a sentence or a command that can be pasted.
    pub next: Vec<String>,
    /// How to deploy a blocked version again. That is a person's choice, and never a next step.
    pub retry: Option<Retry>,
}

/// The command that deploys a blocked version once more.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Retry {
    pub tag: String,
    pub command: String,
}

impl Steps {
    /// The position of the step that approves a version. An approval starts the version without the
    /// hooks of its Helm chart, one of which may migrate data, so a safer step may have to precede
    /// it.
    pub fn approval_position(&self) -> Option<usize> {
        self.next.iter().position(|step| plugin_verb(step) == Some("approve"))
    }
}

impl Adviser<'_> {
    /// The command that the operator has worked out to end the target's stall.
    pub fn planned_command(&self) -> Option<String> {
        let note = find(&self.status.conditions, Note::NextCommand.as_str())?;
        Some(note.message.clone())
    }

    /// The steps after a version was rolled back or blocked. `abandoned` is its Release, if known.
    pub fn steps_after_block(&self, abandoned: Option<&Release>) -> Vec<String> {
        let mut steps = vec![abandoned.and_then(remedy).unwrap_or(PUBLISH).to_owned()];
        steps.extend(self.placeholders.fill(HISTORY));
        steps
    }

    /// Removes the steps that would lift a block, and offers a version that exists already in place
    /// of the advice to publish one.
    pub fn make_safe(&self, mut next: Vec<String>) -> Steps {
        let was_retry_proposed = next.iter().any(|step| self.lifts_a_block(step));
        next.retain(|step| !self.lifts_a_block(step));
        let mut retry = self.retry(was_retry_proposed);

        if let Some(steps) = self.steps_without_publishing(&next, &mut retry) {
            next.retain(|step| !asks_to_publish(step));
            next.splice(..0, steps);
        }
        Steps { next: without_repeats(next), retry }
    }

    /// Whether the step is a command that allows a blocked version. Steps are plain text by now, so
    /// this looks for the end of [`ALLOW`].
    fn lifts_a_block(&self, step: &str) -> bool {
        self.status.candidates.iter().any(|candidate| {
            candidate.known_gate().is_some_and(is_block)
                && step.ends_with(&format!(" --allow {}", quote(&candidate.tag)))
        })
    }

    /// The command that allows the best candidate, if a block stops it. `was_proposed` says whether
    /// the steps had such a command before [`Self::make_safe`] removed it.
    fn retry(&self, was_proposed: bool) -> Option<Retry> {
        let blocked = stuck_candidate(self.status)?;
        if !blocked.known_gate().is_some_and(is_block) {
            return None;
        }
        // Allowing the version would not end such a stall, so the retry is offered only if the
        // stall's own steps proposed it.
        if !was_proposed && self.has_stall_that_no_update_ends() {
            return None;
        }

        let placeholders = Placeholders { candidate: Some(&blocked.tag), ..self.placeholders };
        Some(Retry { tag: blocked.tag.clone(), command: placeholders.fill(ALLOW)? })
    }

    fn has_stall_that_no_update_ends(&self) -> bool {
        let Some(stalled) = find(&self.status.conditions, "Stalled") else { return false };
        let reason = stalled.reason.parse::<StalledReason>();
        stalled.status == "True" && !reason.is_ok_and(StalledReason::is_ended_by_update)
    }

    /// The steps to a version that exists already, if the target needs another version and cannot
    /// go back. They use up `retry` if that is the only way to get pods serving.
    fn steps_without_publishing(
        &self,
        next: &[String],
        retry: &mut Option<Retry>,
    ) -> Option<Vec<String>> {
        // With no pod serving and no plain rollback, the target needs another version even if no
        // step says so.
        let is_stranded = self.serves_nothing && self.placeholders.instead_of_rollback.is_some();
        if !is_stranded && !next.iter().any(|step| asks_to_publish(step)) {
            return None;
        }
        if let Some(steps) = self.steps_to_start_waiting_release() {
            return Some(steps);
        }
        if !is_stranded {
            return None;
        }

        let Retry { tag, command } = retry.take_if(|retry| self.has_worked(&retry.tag))?;
        let warning = format!(
            "no pod serves, and the only other version that has worked is the blocked {tag}; this \
             deploys it again:"
        );
        Some(vec![warning, command])
    }

    fn has_worked(&self, version: &str) -> bool {
        self.releases.iter().any(|release| tag(release) == version && is_proven(release))
    }

    /// The steps that start the best release which waits only for a person.
    fn steps_to_start_waiting_release(&self) -> Option<Vec<String>> {
        self.status.candidates.iter().find_map(|candidate| {
            let gate = match candidate.known_gate()? {
                // The step for a window approves the release, and does not wait for the window.
                Gate::Approval if self.has_window && self.serves_nothing => Gate::Window,
                gate @ (Gate::Approval | Gate::Window | Gate::Hold) => gate,
                _ => return None,
            };

            let placeholders =
                Placeholders { candidate: Some(&candidate.tag), ..self.placeholders };
            let mut steps = Explanation::from_reason(gate).commands_for(&placeholders);
            // The gate's steps also offer `reject`, which would not start the release.
            steps.retain(|step| plugin_verb(step) != Some("reject"));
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

fn asks_to_publish(step: &str) -> bool {
    step == PUBLISH || step == NO_DESTINATION
}

fn without_repeats(steps: Vec<String>) -> Vec<String> {
    let mut distinct = Vec::new();
    for step in steps {
        if !distinct.contains(&step) {
            distinct.push(step);
        }
    }
    distinct
}
