//! Finds out what is wrong with a workload's pods.
//!
//! The cause comes only from the status of the pods and of the workload, which needs no Events.

use belay_api::{Duration, limits};
use jiff::{SignedDuration, Timestamp};

use super::{
    ContainerCause, ContainerFacts, ContainerFailure, KindFacts, PodCause, PodFacts, Problem,
    RolloutFacts, TroubleKind, health, lost,
    pods::{self, MAX_MESSAGE},
};
use crate::{annotations::ContainerName, support::time};

/// For how long the loss of a pod explains that its replacement is not ready.
const USUAL_START: SignedDuration = SignedDuration::from_mins(1);

/// Finds the cause that tells most. Returns `None` if no pod fails or is missing, or if the cause
/// would be in pods that are unknown.
///
/// Without a readiness probe, a pod is Ready between its crashes. Once a problem is known, pass
/// `min_uptime`: a crash loop then lasts until its container has run for that long.
pub fn find_cause(
    facts: &RolloutFacts,
    followed: &[ContainerName],
    min_uptime: Option<Duration>,
    now: Timestamp,
) -> Option<PodCause> {
    if facts.desired_replicas <= 0 {
        return None;
    }
    let Some(all_pods) = facts.pods.as_deref() else { return why_not_created(facts) };

    let mut new_pods: Vec<_> = pods::new_pods(all_pods).collect();
    // The cause must not depend on the order of the list.
    new_pods.sort_by_key(|pod| &pod.name);
    let failing = |pods: &[&PodFacts]| find_failing_container(pods, followed, min_uptime, now);

    let cause = failing(&new_pods)
        .or_else(|| why_not_created(facts))
        .or_else(|| find_unschedulable(&new_pods))
        .or_else(|| only_ended_pods(facts).map(|pods| PodCause::OnlyEndedPods { pods }))
        .or_else(|| lost::find_lost_node(facts, all_pods))
        .or_else(|| find_loss_or_unready(facts, all_pods, &new_pods, followed, now));
    if cause.is_some() {
        return cause;
    }

    let stopping = all_pods.iter().filter(|pod| pod.deleting).map(|pod| &pod.name).min();
    let stopping = stopping.map(|name| PodCause::OldPodStopping { pod: name.clone() });
    if !new_pods.is_empty() {
        let lacks_pods =
            i32::try_from(new_pods.len()).is_ok_and(|new| new < facts.desired_replicas);
        return if lacks_pods { stopping } else { None };
    }

    // Without a new pod, the old ones are all that could serve, as during `spec.paused`.
    let mut old_pods: Vec<_> =
        all_pods.iter().filter(|pod| !pod.deleting && !pod.disrupted).collect();
    old_pods.sort_by_key(|pod| &pod.name);
    stopping.or_else(|| failing(&old_pods)).or(Some(PodCause::NoPod))
}

/// The names of a `Recreate` Deployment's pods, if it should have pods and all of them have ended.
pub fn only_ended_pods(facts: &RolloutFacts) -> Option<Vec<String>> {
    let pods = facts.pods.as_deref()?;
    let should_create = facts.kind == KindFacts::Deployment
        && facts.recreates
        && facts.desired_replicas > 0
        && !facts.paused
        && facts.replica_failure.is_none();
    let have_all_ended = pods.iter().all(|pod| pod.end.is_some() && !pod.deleting);
    if !should_create || pods.is_empty() || !have_all_ended {
        return None;
    }

    let mut names: Vec<_> = pods.iter().map(|pod| pod.name.clone()).collect();
    names.sort();
    Some(names)
}

fn find_failing_container(
    pods: &[&PodFacts],
    followed: &[ContainerName],
    min_uptime: Option<Duration>,
    now: Timestamp,
) -> Option<PodCause> {
    let mut causes = Vec::new();
    for pod in pods {
        for container in &pod.containers {
            let Some(failure) = failure_of(container, min_uptime, now) else { continue };
            let is_followed = followed.contains(&container.name);
            let unready = if is_followed { None } else { pods::unready_followed(pod, followed) };
            causes.push(ContainerCause {
                pod: pod.name.clone(),
                container: container.name.clone(),
                is_followed,
                unready: unready.cloned(),
                failure,
            });
        }
    }

    let first =
        causes.into_iter().min_by_key(|cause| (!cause.is_followed, cause.unready.is_none()))?;
    Some(PodCause::Container(first))
}

fn failure_of(
    container: &ContainerFacts,
    min_uptime: Option<Duration>,
    now: Timestamp,
) -> Option<ContainerFailure> {
    match container.problem() {
        Some(Problem::Crash) => {}
        Some(problem) => {
            let summary = container.summary()?;
            let message = limits::clip(&summary.details, MAX_MESSAGE);
            let status = summary.status.to_owned();
            return Some(ContainerFailure::CannotStart { problem, status, message });
        }
        None if health::is_looping(container, min_uptime, now, &mut None) => {}
        None => return None,
    }

    if container.keeps_exiting_with_0() && !container.has_liveness_probe {
        return Some(ContainerFailure::CleanExit);
    }
    Some(ContainerFailure::Crash {
        is_repeated: container.has_crashed_again(),
        is_out_of_memory: container.exit.as_ref().is_some_and(super::Exit::is_out_of_memory),
        exit: container.describe_exit().map(|exit| limits::clip(&exit, MAX_MESSAGE)),
    })
}

fn why_not_created(facts: &RolloutFacts) -> Option<PodCause> {
    let trouble = pods::creation_trouble(facts.replica_failure.as_ref()?)?;
    let is_quota = trouble.kind == TroubleKind::Quota;
    Some(PodCause::NotCreated { is_quota, message: trouble.message })
}

fn find_unschedulable(pods: &[&PodFacts]) -> Option<PodCause> {
    pods.iter().find_map(|pod| {
        let message = limits::clip(pod.unschedulable.as_ref()?, MAX_MESSAGE);
        Some(PodCause::Unschedulable { pod: pod.name.clone(), message })
    })
}

/// The loss of a pod explains why its replacement is not ready at first. If that lasts, the
/// replacement has a problem of its own, which comes first.
fn find_loss_or_unready(
    facts: &RolloutFacts,
    all_pods: &[PodFacts],
    new_pods: &[&PodFacts],
    followed: &[ContainerName],
    now: Timestamp,
) -> Option<PodCause> {
    let Some(loss) = lost::find_loss(facts, all_pods) else {
        return find_unready(new_pods, followed, None);
    };

    let mut slow_pods = new_pods.to_vec();
    slow_pods.retain(|pod| time::after_signed(pod.unready_since(), USUAL_START) <= now);
    find_unready(&slow_pods, followed, Some(loss.to_string())).or(Some(loss))
}

/// Prefers a pod in which a followed container has run.
fn find_unready(
    pods: &[&PodFacts],
    followed: &[ContainerName],
    after_loss: Option<String>,
) -> Option<PodCause> {
    let mut unready = pods.iter().filter(|pod| !pod.ready);
    if let Some(pod) = unready.clone().find(|pod| pods::has_release_started(pod, followed)) {
        let container = pods::unready_container(pod, followed).map(|unready| unready.name.clone());
        return Some(PodCause::NotReady { pod: pod.name.clone(), container, after_loss });
    }

    let pod = unready.next()?;
    Some(PodCause::NotStarted { pod: pod.name.clone(), waits_for: pods::what_it_waits_for(pod) })
}
