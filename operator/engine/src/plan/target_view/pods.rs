//! The target's pods, and what is wrong with them.

use belay_api::{Duration, target::Note};
use jiff::Timestamp;

use super::{StoredConditions, Target};
use crate::{
    annotations::ContainerName,
    judge::{PodCause, PodFacts, RolloutFacts, find_cause, health},
    observed::{Observed, WorkloadFacts},
};

/// A workload's pods. The alarm needs them even if no [`Target`] can be built.
pub(in crate::plan) struct PodView<'a> {
    pub(in crate::plan) observed: &'a Observed,
    pub(in crate::plan) workload: &'a WorkloadFacts,
    pub(in crate::plan) stored: &'a StoredConditions<'a>,
    pub(in crate::plan) followed: &'a [ContainerName],
    /// How long a pod may take to start.
    pub(in crate::plan) deadline: Duration,
    /// How long a container must run to end a known crash loop.
    pub(in crate::plan) min_uptime: Duration,
    pub(in crate::plan) now: Timestamp,
}

impl<'a> PodView<'a> {
    /// The pods, if they are known and the workload's controller has seen its current template.
    pub(in crate::plan) fn pods(&self) -> Option<&'a [PodFacts]> {
        current_pods(self.observed, self.workload)
    }

    /// Why pods fail or are missing. Returns `None` if none is, or if the pods are unknown.
    pub(in crate::plan) fn cause(&self) -> Option<PodCause> {
        let is_noted = |note| self.stored.note(note).is_some();
        let is_known = is_noted(Note::CrashLoop) || is_noted(Note::PodProblem);
        find_cause(&self.facts(), self.followed, is_known.then_some(self.min_uptime), self.now)
    }

    /// The workload's status, with [`Self::pods`].
    pub(in crate::plan) fn facts(&self) -> RolloutFacts {
        RolloutFacts { pods: self.pods().map(<[_]>::to_vec), ..self.workload.rollout.clone() }
    }

    /// The text of [`Self::cause`] during an outage. It is the stored one while the pods are
    /// unknown, as they are after the operator restarts, or are Ready for a moment.
    pub(in crate::plan) fn describe_cause(&self) -> Option<String> {
        let stored = self.stored.note(Note::PodProblem).map(|note| note.message.to_owned());
        let current = self.cause().map(|cause| cause.to_string());
        if self.pods().is_some() { current.or(stored) } else { stored.or(current) }
    }
}

impl<'a> Target<'a> {
    pub(in crate::plan) fn pod_view(&self) -> PodView<'_> {
        PodView {
            observed: self.observed,
            workload: self.workload,
            stored: &self.stored_conditions,
            followed: &self.settings.containers,
            deadline: self.settings.deadline,
            min_uptime: self.operator.timings.early_failure_after,
            now: self.now,
        }
    }

    /// See [`PodView::pods`].
    pub(in crate::plan) fn pods(&self) -> Option<&'a [PodFacts]> {
        current_pods(self.observed, self.workload)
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

    /// See [`PodView::cause`].
    pub(in crate::plan) fn pod_cause(&self) -> Option<PodCause> {
        self.pod_view().cause()
    }

    /// Whether the pods have a cause, and the stored status has the same one.
    pub(in crate::plan) fn is_pod_cause_stored(&self) -> bool {
        let Some(stored) = self.stored_conditions.note(Note::PodProblem) else { return false };
        self.pod_cause().is_some_and(|cause| cause.to_string() == stored.message)
    }
}

fn current_pods<'a>(observed: &'a Observed, workload: &WorkloadFacts) -> Option<&'a [PodFacts]> {
    if !workload.rollout.is_observed() {
        return None;
    }
    observed.pods.value().map(Vec::as_slice)
}
