//! Describes pods outside the judgement of a rollout: whether they crash, or cannot run at all.

use belay_api::Duration;
use jiff::{SignedDuration, Timestamp};

use super::{
    ContainerFacts, EXITS_WITH_0, PodFacts, Problem, container::UPTIME_THAT_RESETS_BACK_OFF, pods,
};
use crate::{annotations::ContainerName, settings::Timings, support::time};

/// How soon the kubelet restarts a container, unless that has crashed shortly before.
const IMMEDIATE_RESTART: SignedDuration = SignedDuration::from_secs(5);

/// The pods that are in a crash loop.
#[derive(Debug, Default)]
pub(crate) struct CrashLoops {
    /// A description of each.
    pub(crate) pods: Vec<String>,
    /// When to look again, because the list may then change although no pod does.
    pub(crate) wake: Option<Timestamp>,
}

/// Finds the pods whose restart the kubelet delays.
///
/// Without a readiness probe, such a pod is Ready after each restart. So once a crash loop is
/// known, pass `min_uptime`: it then lasts until the container has run for that long, and twice as
/// long as before its last crash.
pub(crate) fn find_crash_loops<'p>(
    pods: impl IntoIterator<Item = &'p PodFacts>,
    min_uptime: Option<Duration>,
    now: Timestamp,
) -> CrashLoops {
    let mut crash_loops = CrashLoops::default();
    for pod in pods {
        let looping = pod
            .containers
            .iter()
            .find(|container| is_looping(container, min_uptime, now, &mut crash_loops.wake));
        if let Some(container) = looping {
            let what =
                if container.keeps_exiting_with_0() { EXITS_WITH_0 } else { "keeps crashing" };
            crash_loops.pods.push(format!("pod {} {} {what}", pod.name, container.name));
        }
    }
    crash_loops
}

/// Whether a container is in a crash loop. If the answer changes with time alone, `wake` is moved
/// to that time.
pub(super) fn is_looping(
    container: &ContainerFacts,
    min_uptime: Option<Duration>,
    now: Timestamp,
    wake: &mut Option<Timestamp>,
) -> bool {
    if !container.has_crashed_again() {
        return false;
    }
    if container.running {
        let stable = min_uptime.and_then(|min_uptime| stable_at(container, min_uptime));
        return wake_if_ahead(stable, now, wake);
    }
    if container.problem() != Some(Problem::Crash) {
        return false;
    }
    // A crash loop that is already known goes on. A container that waits shows that the kubelet is
    // delaying its restart.
    if min_uptime.is_some() || container.waiting.is_some() {
        return true;
    }

    // A container that has just exited may be restarted at once.
    let exited = container.exit.as_ref().and_then(|exit| exit.finished);
    let restart_due = exited.map(|exited| time::after_signed(exited, IMMEDIATE_RESTART));
    !wake_if_ahead(restart_due, now, wake)
}

/// Returns whether `moment` is still ahead. If it is, `wake` is moved to it.
fn wake_if_ahead(moment: Option<Timestamp>, now: Timestamp, wake: &mut Option<Timestamp>) -> bool {
    match moment {
        Some(moment) if now < moment => {
            time::keep_earliest(wake, moment);
            true
        }
        _ => false,
    }
}

/// When a running container has run for long enough to end its crash loop.
pub(super) fn stable_at(container: &ContainerFacts, min_uptime: Duration) -> Option<Timestamp> {
    let started = container.started?;
    // The kubelet has forgotten the crashes before a longer uptime, so that one does not count.
    let twice_last_uptime = match container.last_uptime() {
        Some(uptime) if uptime < UPTIME_THAT_RESETS_BACK_OFF => {
            uptime.saturating_mul(2).min(UPTIME_THAT_RESETS_BACK_OFF)
        }
        _ => SignedDuration::ZERO,
    };
    Some(time::after_signed(started, twice_last_uptime.max(time::signed(min_uptime))))
}

/// Whether a container has got over its last exit, if its pod was Ready until `ready_until`.
pub(super) fn has_recovered(container: &ContainerFacts, ready_until: Timestamp) -> bool {
    let recovered_at = match container.restarts {
        ..=0 => None,
        // The kubelet may report the restart and the loss of readiness together.
        1 => container.started.map(|started| time::after_signed(started, IMMEDIATE_RESTART)),
        // In a crash loop, a container may be Ready for a while after each restart.
        _ => stable_at(container, Timings::default().early_failure_after),
    };
    recovered_at.is_some_and(|recovered_at| recovered_at < ready_until)
}

/// Describes a pod of the current template that keeps crashing or cannot pull its image.
pub(crate) fn describe_pod_that_cannot_run(
    observed: &[PodFacts],
    followed: &[ContainerName],
) -> Option<String> {
    pods::new_containers(observed).find_map(|(pod, container)| match container.problem()? {
        // A missing Secret or an overloaded node is not the image's fault.
        Problem::Config | Problem::Runtime => None,
        Problem::Crash if !container.has_crashed_again() => None,
        _ => pods::describe_followed_first(observed, pod, container, followed),
    })
}
