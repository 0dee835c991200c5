//! What pods say outside a verdict: whether they crash, are only starting, or cannot run at all.

use belay_api::Duration;
use jiff::{SignedDuration, Timestamp};

use super::{ContainerFacts, PodFacts, Problem, pods};
use crate::time;

/// One restart is common while a pod starts, for example before its sidecar listens.
pub(crate) const RESTARTS: i32 = 2;
/// The kubelet restarts a container at once, unless it has crashed shortly before.
const BACK_OFF: SignedDuration = SignedDuration::from_secs(5);
/// The kubelet forgets a container's crashes once it has run for this long.
const LONGEST_RUN: SignedDuration = SignedDuration::from_mins(10);

/// The pods of the current template that are in a crash loop.
#[derive(Debug, Default)]
pub(crate) struct CrashLoops {
    /// A description of each.
    pub(crate) pods: Vec<String>,
    /// When that changes without news from a pod.
    pub(crate) wake: Option<Timestamp>,
}

/// Finds the pods whose restart the kubelet delays.
///
/// Without a readiness probe, such a pod is Ready after each restart. So once a crash loop is
/// known, pass `settle`: it then lasts until the container has run for that long, and twice as long
/// as before its last crash.
pub(crate) fn crash_loops(
    all: &[PodFacts],
    settle: Option<Duration>,
    now: Timestamp,
) -> CrashLoops {
    let mut wake = None;
    let mut has_passed = |moment: Option<Timestamp>| {
        let Some(moment) = moment.filter(|moment| *moment > now) else { return true };
        time::earlier(&mut wake, moment);
        false
    };
    let mut is_looping = |container: &&ContainerFacts| {
        if container.restarts < RESTARTS {
            return false;
        }
        if container.running {
            return settle.is_some_and(|settle| !has_passed(stable_at(container, settle)));
        }
        let exited = container.exit.as_ref().and_then(|exit| exit.finished);
        container.problem() == Some(Problem::Crash)
            && (settle.is_some()
                || container.waiting.is_some()
                || has_passed(exited.map(|exited| time::plus(exited, BACK_OFF))))
    };
    let describe = |pod: &PodFacts| {
        let container = pod.containers.iter().find(&mut is_looping)?;
        Some(format!("pod {} {} keeps crashing", pod.name, container.name))
    };
    let pods = pods::new(all).filter_map(describe).collect();
    CrashLoops { pods, wake }
}

fn stable_at(container: &ContainerFacts, settle: Duration) -> Option<Timestamp> {
    let last_run = container.exit.as_ref().and_then(|exit| exit.started.zip(exit.finished));
    let last_run = last_run.map(|(started, finished)| time::between(started, finished));
    let twice = last_run.filter(|run| *run < LONGEST_RUN).unwrap_or_default().saturating_mul(2);
    Some(time::plus(container.started?, twice.min(LONGEST_RUN).max(time::signed(settle))))
}

/// If pods are missing only because they are starting, the time at which the first is overdue. A
/// pod from before `served` has been available, so it is not starting.
pub(crate) fn starting_until(
    all: &[PodFacts],
    served: Timestamp,
    deadline: Duration,
) -> Option<Timestamp> {
    let unready = || pods::new(all).filter(|pod| !pod.ready);
    if unready().any(pods::is_broken) {
        return None;
    }
    // If all are Ready, the newest waits for `minReadySeconds`.
    let newest = pods::new(all).map(|pod| pod.created).max();
    let created = unready().map(|pod| pod.created).min().or(newest)?;
    (created >= served).then(|| time::after(created, deadline))
}

/// Describes a pod of the current template that keeps crashing or cannot pull its image.
pub(crate) fn cannot_run(all: &[PodFacts]) -> Option<String> {
    pods::containers(all).find_map(|(pod, container)| match container.problem()? {
        Problem::Config | Problem::Runtime => None,
        Problem::Crash if container.restarts < RESTARTS => None,
        _ => pods::describe(pod, container),
    })
}
