//! Counts how the pods of one version are doing, so that two versions can be compared.

use std::fmt;

use jiff::Timestamp;

use super::{ContainerFacts, PodFacts, REPEATED_RESTARTS, pods::CRASH_LOOP_RESTARTS};
use crate::stored::comparison::PodSample;

impl PodSample {
    /// Counts the pods, and those for which `fails` holds. Pods that were deleted or evicted say
    /// nothing about their version, and are left out.
    pub(crate) fn from_pods<'p>(
        pods: impl IntoIterator<Item = &'p PodFacts>,
        mut fails: impl FnMut(&PodFacts) -> bool,
    ) -> Self {
        let mut sample = Self::default();
        for pod in pods.into_iter().filter(|pod| !pod.deleting && !pod.disrupted) {
            sample.pods += 1;
            if !fails(pod) {
                continue;
            }

            sample.failed += 1;
            for container in failing_containers(pod) {
                sample.containers.insert(container.name.to_string());
                sample.crashed |= container.restarts >= REPEATED_RESTARTS;
            }
        }
        sample
    }

    /// Adds pods that have ended through their own fault. Each has a replacement in the sample, or
    /// soon will, and that counts as failing in its place.
    pub(crate) fn with_ended(self, ended: usize) -> Self {
        let pods = self.pods.max(ended.min(1));
        Self { pods, failed: self.failed.saturating_add(ended).min(pods), ..self }
    }

    /// Whether most pods serve, and the others are at most a quarter or as many as the workload's
    /// strategy allows to be unavailable.
    pub(crate) fn is_small_minority(&self, max_unavailable: i32) -> bool {
        let tolerated = usize::try_from(max_unavailable).unwrap_or_default().max(self.pods / 4);
        (1..=tolerated).contains(&self.failed) && self.failed.saturating_mul(2) < self.pods
    }

    /// Whether there are pods and none fails. Among four or more, one may fail.
    pub(crate) fn serves(&self) -> bool {
        // Whatever the strategy allows, the one pod must be at most a quarter of all.
        let max_unavailable = 0;
        let only_one_of_many_fails = self.failed == 1 && self.is_small_minority(max_unavailable);
        self.pods > 0 && (self.failed == 0 || only_one_of_many_fails)
    }

    /// Whether most pods fail, or as large a share as in `release`, which is the sample of the
    /// failed Release that these pods are compared with.
    pub(crate) fn is_as_bad_as(&self, release: &Self) -> bool {
        let most_fail = self.failed.saturating_mul(2) > self.pods;
        let both_fail = self.failed > 0 && release.failed > 0;
        // This compares `failed / pods` of both samples without dividing.
        let has_as_large_a_share =
            self.failed.saturating_mul(release.pods) >= release.failed.saturating_mul(self.pods);
        most_fail || (both_fail && has_as_large_a_share)
    }
}

impl fmt::Display for PodSample {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {} pods", self.failed, self.pods)?;
        if self.containers.is_empty() {
            return Ok(());
        }
        let names: Vec<_> = self.containers.iter().map(String::as_str).collect();
        write!(f, ", in {}", names.join(" and "))
    }
}

/// The containers that make a pod fail. A container that is down often makes the others unready, so
/// those count only if none is down.
fn failing_containers(pod: &PodFacts) -> Vec<&ContainerFacts> {
    let down: Vec<_> = pod.containers.iter().filter(|container| is_down(container)).collect();
    if !down.is_empty() {
        return down;
    }
    pod.containers.iter().filter(|container| container.running && !container.ready).collect()
}

fn is_down(container: &ContainerFacts) -> bool {
    // `problem` does not count a crash while the container is ready, which it can be between two
    // crashes.
    let keeps_restarting = container.running && container.restarts >= CRASH_LOOP_RESTARTS;
    container.problem().is_some() || keeps_restarting
}

impl PodFacts {
    /// Whether one of its containers crashes or cannot start, and is not just unready.
    pub(crate) fn has_container_down(&self) -> bool {
        self.containers.iter().any(is_down)
    }

    /// Whether it is unready or has restarted after `since`. Without a readiness probe, a pod is
    /// Ready between its crashes.
    pub(crate) fn is_failing(&self, since: Timestamp) -> bool {
        let has_restarted = self
            .containers
            .iter()
            .any(|container| container.restarts > 0 && container.started > Some(since));
        !self.ready || has_restarted
    }
}
