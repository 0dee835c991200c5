//! The target's pods, and what is wrong with them.

use belay_api::target::Note;

use super::Target;
use crate::judge::{PodCause, PodFacts, RolloutFacts, find_cause, health};

impl<'a> Target<'a> {
    /// The pods, if they are known and the workload's controller has seen its current template.
    pub(in crate::plan) fn pods(&self) -> Option<&'a [PodFacts]> {
        if !self.workload.rollout.is_observed() {
            return None;
        }
        self.observed.pods.value().map(Vec::as_slice)
    }

    /// The pods, or an empty list if they are unknown. Unlike [`Self::pods`], this does not wait
    /// until the workload's controller has seen the current template.
    pub(in crate::plan) fn last_seen_pods(&self) -> &'a [PodFacts] {
        self.observed.pods.value().map(Vec::as_slice).unwrap_or_default()
    }

    /// Describes a pod of the current template that crashes or cannot pull its image. An update
    /// does not wait for the rollout of such a pod.
    pub(in crate::plan) fn failing_pod(&self) -> Option<String> {
        health::describe_pod_that_cannot_run(self.pods()?, &self.settings.containers)
    }

    /// Why pods fail or are missing. Returns `None` if none is, or if the pods are unknown.
    pub(in crate::plan) fn pod_cause(&self) -> Option<PodCause> {
        let facts =
            RolloutFacts { pods: self.pods().map(<[_]>::to_vec), ..self.workload.rollout.clone() };
        let is_noted = |note| self.stored_conditions.note(note).is_some();
        let is_known = is_noted(Note::CrashLoop) || is_noted(Note::PodProblem);
        let min_uptime = is_known.then_some(self.operator.timings.early_failure_after);
        find_cause(&facts, &self.settings.containers, min_uptime, self.now)
    }

    /// Whether the pods have a cause, and the stored status has the same one.
    pub(in crate::plan) fn is_pod_cause_stored(&self) -> bool {
        let Some(stored) = self.stored_conditions.note(Note::PodProblem) else { return false };
        self.pod_cause().is_some_and(|cause| cause.to_string() == stored.message)
    }

    /// The text of [`Self::pod_cause`] during an outage. It is the stored one while the pods are
    /// unknown, as they are after the operator restarts, or are Ready for a moment.
    pub(in crate::plan) fn describe_pod_cause(&self) -> Option<String> {
        let stored = self.stored_conditions.note(Note::PodProblem);
        let stored = stored.map(|note| note.message.to_owned());
        let current = self.pod_cause().map(|cause| cause.to_string());
        if self.pods().is_some() { current.or(stored) } else { stored.or(current) }
    }
}
