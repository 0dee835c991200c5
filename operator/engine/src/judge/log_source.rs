//! Chooses the container whose log explains a failure, and the run of it that failed.

use std::cmp::Reverse;

use jiff::Timestamp;

use super::{ContainerFacts, PodFacts, Problem, REPEATED_RESTARTS, RolloutLimits, health, pods};
use crate::stored::failure_log::LogSource;

/// What speaks for a container's log. The variants go from the weakest sign to the strongest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Symptom {
    /// It is ready at this moment, which a pod that flaps often is.
    Running,
    Unready,
    Crashed,
    CrashedRepeatedly,
}

/// Finds the container of the current template that is worst off, if its symptom is at least
/// `weakest`.
pub(crate) fn find(
    observed: &[PodFacts],
    weakest: Symptom,
    limits: &RolloutLimits,
    now: Timestamp,
) -> Option<LogSource> {
    let candidates = pods::new_containers(observed).filter_map(|(pod, container)| {
        let symptom = symptom(container, limits, now).filter(|symptom| *symptom >= weakest)?;
        Some((symptom, pod, container))
    });
    // The kubelet finds an earlier run only through its exit, which it sometimes loses.
    let (symptom, pod, container) = candidates.max_by_key(|(symptom, pod, container)| {
        let is_followed = limits.followed_containers.contains(&container.name);
        (*symptom, is_followed, container.exit.is_some(), Reverse((pod.created, &pod.name)))
    })?;

    // Until the kubelet reacts to an exit, the run that has ended is still the current one.
    let has_just_exited = !container.running && container.waiting.is_none();
    Some(LogSource {
        pod: pod.name.clone(),
        container: container.name.name.clone(),
        previous: symptom >= Symptom::Crashed && !has_just_exited,
    })
}

/// When the oldest container of the current template started that runs, but is not ready.
pub(crate) fn unready_since(observed: &[PodFacts]) -> Option<Timestamp> {
    let containers = pods::new_containers(observed).map(|(_, container)| container);
    let unready = containers.filter(|container| container.running && !container.ready);
    unready.filter_map(|container| container.started).min()
}

fn symptom(container: &ContainerFacts, limits: &RolloutLimits, now: Timestamp) -> Option<Symptom> {
    // A run that has lasted much longer than the one before has a problem of its own, if any.
    let has_crashed = if container.running {
        let stable = health::stable_at(container, limits.early_failure_after);
        container.restarts > 0
            && !container.has_recovered
            && stable.is_none_or(|stable| now < stable)
    } else {
        container.problem() == Some(Problem::Crash)
    };

    if has_crashed && container.restarts >= REPEATED_RESTARTS {
        Some(Symptom::CrashedRepeatedly)
    } else if has_crashed && !container.ready {
        Some(Symptom::Crashed)
    } else if !container.running {
        None
    } else if container.ready {
        Some(Symptom::Running)
    } else {
        Some(Symptom::Unready)
    }
}
