//! Judges a shortage of pods after the verdict: how long it may last, and whether the image may be
//! the reason.

use belay_api::Duration;
use jiff::Timestamp;

use super::{ContainerFacts, KindFacts, PodFacts, Problem, RolloutFacts, health, pods};
use crate::{annotations::ContainerName, support::time};

/// A time with too few available pods.
pub(crate) struct Shortage<'s> {
    pub(crate) facts: &'s RolloutFacts,
    pub(crate) pods: &'s [PodFacts],
    pub(crate) since: Timestamp,
    /// How long a pod may take to start.
    pub(crate) deadline: Duration,
}

impl Shortage<'_> {
    /// If pods are missing only because they are starting, the time at which they are overdue.
    /// `served` is a time at which the workload was available. An older pod is starting only if it
    /// has not lost its readiness since, as after a scale-up during the bake.
    pub(crate) fn starting_until(&self, served: Timestamp) -> Option<Timestamp> {
        let new_pods = pods::new_pods(self.pods);
        let unready = new_pods.clone().filter(|pod| !pod.ready);
        if unready.clone().any(pods::is_broken) {
            return None;
        }

        if let Some(oldest) = unready.min_by_key(|pod| pod.created) {
            let is_starting = oldest.created >= served || oldest.lost_readiness_at() < Some(served);
            let start = oldest.created.min(self.latest_start());
            return is_starting.then(|| time::after(start, self.deadline));
        }

        // All are Ready, so the newest waits for `minReadySeconds` or the workload's controller.
        let wanted = self.facts.desired_replicas.try_into().unwrap_or_default();
        let all_exist = new_pods.clone().count() >= wanted;
        let newest = new_pods.max_by_key(|pod| pod.created)?;
        (all_exist || newest.created >= served).then(|| time::after(newest.created, self.deadline))
    }

    /// The latest time from which a deadline may count. Pods that replace lost pods share one, or
    /// the outage would have no end for as long as each is lost in time.
    fn latest_start(&self) -> Timestamp {
        let ready = pods::new_pods(self.pods).filter(|pod| pod.ready);
        let last_progress = ready.filter_map(|pod| pod.ready_changed).fold(self.since, Ord::max);
        if !self.facts.is_unfinished() {
            return last_progress;
        }

        // A rollout may first wait for the old pods to stop.
        if let KindFacts::StatefulSet(_) = self.facts.kind {
            return time::after_signed(last_progress, self.facts.planned_waits());
        }
        let first_created = self.pods.iter().filter(|pod| pod.is_new).map(|pod| pod.created).min();
        first_created.map_or(last_progress, |created| created.max(last_progress))
    }

    /// From when on a pod fails in a way that another image may end. Returns `None` if none does,
    /// as when pods are refused, evicted or without a node. `min_uptime` is as for `find_cause`.
    pub(crate) fn image_suspected_from(
        &self,
        followed: &[ContainerName],
        min_uptime: Option<Duration>,
        now: Timestamp,
    ) -> Option<Timestamp> {
        let staying = self.pods.iter().filter(|pod| !pod.deleting && !pod.disrupted);
        let suspicions = staying.filter_map(|pod| {
            let is_looping = !health::find_crash_loops([pod], min_uptime, now).pods.is_empty();
            if is_looping { Some(now) } else { self.pod_suspected_from(pod, followed, now) }
        });
        suspicions.min()
    }

    fn pod_suspected_from(
        &self,
        pod: &PodFacts,
        followed: &[ContainerName],
        now: Timestamp,
    ) -> Option<Timestamp> {
        for problem in pod.containers.iter().filter_map(ContainerFacts::problem) {
            match problem {
                Problem::InvalidImageName | Problem::ImagePull | Problem::ImageCannotRun => {
                    return Some(now);
                }
                Problem::Config | Problem::Runtime => return None,
                // A container also exits when its node restarts, so one exit proves nothing.
                Problem::Crash => {}
            }
        }
        if pod.ready || !pods::has_release_started(pod, followed) {
            return None;
        }

        // The time in which the cluster kept its containers from starting does not count.
        let starts = pod.containers.iter().filter_map(|container| {
            container.started.or_else(|| container.exit.as_ref()?.finished)
        });
        let started = starts.max().or(pod.started).unwrap_or(pod.created);
        let is_starting = pod.lost_readiness_at().is_none() || started > self.since;
        Some(if is_starting { time::after(started, self.deadline) } else { now })
    }
}
