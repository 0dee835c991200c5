//! Finds the evidence about a rollout in its pods.

use belay_api::{
    limits,
    reasons::{ContainersStartedReason, HealthyReason},
};
use jiff::Timestamp;

use super::{
    ContainerFacts, Facts, Failure, PodFacts, Problem, ReplicaFailure, Sample, Terms, Trouble,
    TroubleKind,
};
use crate::time;

/// The number of restarts that proves a crash loop.
pub(super) const CRASHES: i32 = 3;
/// The longest quotation from another program's message.
const MAX_MESSAGE: usize = 500;

/// A problem that can fail a rollout before its deadline.
pub(crate) struct EarlyFailure {
    /// When the problem will have lasted long enough.
    pub(crate) due: Timestamp,
    pub(crate) failure: Failure,
}

/// Finds the problem that fails the rollout soonest. While the workload is degraded, every pull
/// error qualifies.
pub(super) fn early_failure(
    pods: &[PodFacts],
    terms: &Terms,
    is_degraded: bool,
) -> Option<EarlyFailure> {
    containers(pods)
        .filter_map(|(pod, container)| {
            let (reason, not_started) = early_reason(pods, pod, container, terms, is_degraded)?;
            let due = due(pod, container, terms);
            let failure = Failure { reason, message: describe(pod, container)?, not_started };
            Some((EarlyFailure { due, failure }, container.exit.is_none()))
        })
        // Among problems that are due together, prefer one whose message can name an exit code.
        .min_by_key(|(early, lacks_exit)| (early.due, *lacks_exit))
        .map(|(early, _)| early)
}

/// The reasons with which a container's problem fails the rollout early, if it can do that.
fn early_reason(
    pods: &[PodFacts],
    pod: &PodFacts,
    container: &ContainerFacts,
    terms: &Terms,
    is_degraded: bool,
) -> Option<(HealthyReason, Option<ContainersStartedReason>)> {
    Some(match container.problem()? {
        Problem::InvalidImageName => (HealthyReason::InvalidImageName, None),
        Problem::Config => (HealthyReason::CreateContainerConfigError, None),
        Problem::ImageCannotRun => (
            HealthyReason::CreateContainerConfigError,
            Some(ContainersStartedReason::ImageCannotRun),
        ),
        Problem::Runtime => (
            HealthyReason::CreateContainerConfigError,
            Some(ContainersStartedReason::EnvironmentNotReady),
        ),
        Problem::ImagePull if has_no_image(pods, container) => {
            (HealthyReason::ImagePullFailed, None)
        }
        Problem::ImagePull if is_degraded => (HealthyReason::ImagePullTimedOut, None),
        Problem::Crash if is_in_crash_loop(pod, container, terms) => {
            (HealthyReason::CrashLoopBackOff, None)
        }
        Problem::ImagePull | Problem::Crash => return None,
    })
}

/// When a container's problem will have lasted long enough. The time that its pod spent waiting for
/// a node does not count.
fn due(pod: &PodFacts, container: &ContainerFacts, terms: &Terms) -> Timestamp {
    let since = pod.started.unwrap_or(pod.created).max(terms.applied);
    time::plus(since, container.grace_period(time::signed(terms.fast)))
}

/// Finds a container that has restarted three times without becoming ready, whether or not it runs
/// at this moment.
pub(crate) fn crash_loop(pods: &[PodFacts], terms: &Terms) -> Option<EarlyFailure> {
    let (pod, container) = containers(pods).find(|(pod, container)| {
        container.problem() == Some(Problem::Crash)
            && container.restarts >= CRASHES
            && pod.created >= terms.applied
    })?;
    let failure = Failure::new(HealthyReason::CrashLoopBackOff, describe(pod, container)?);
    Some(EarlyFailure { due: due(pod, container, terms), failure })
}

/// Whether the container is in a crash loop. A running container is allowed one more restart,
/// because its current run may still become ready. Only pods created since Belay's apply count,
/// because the restarts of older pods may have had other causes.
fn is_in_crash_loop(pod: &PodFacts, container: &ContainerFacts, terms: &Terms) -> bool {
    container.problem() == Some(Problem::Crash)
        && container.restarts >= CRASHES + i32::from(container.running)
        && pod.created >= terms.applied
}

/// Whether a container of the pod cannot start, or crashes again and again.
pub(super) fn is_broken(pod: &PodFacts) -> bool {
    pod.containers.iter().any(|container| {
        container
            .problem()
            .is_some_and(|problem| problem != Problem::Crash || container.restarts >= CRASHES)
    })
}

fn has_no_image(pods: &[PodFacts], container: &ContainerFacts) -> bool {
    container.message.as_deref().is_some_and(says_there_is_no_image) && !was_pulled(pods, container)
}

/// Whether a pull error says that the image does not exist or is forbidden, and not that the pull
/// failed temporarily. A plain 401 does not count, because token services return it intermittently.
fn says_there_is_no_image(message: &str) -> bool {
    let message = message.to_ascii_lowercase();
    [
        "not found",
        "manifest unknown",
        "name unknown",
        "denied",
        "403 forbidden",
        "no match for platform",
        "no matching manifest",
        "does not match the specified platform",
    ]
    .iter()
    .any(|words| message.contains(words))
}

fn was_pulled(pods: &[PodFacts], container: &ContainerFacts) -> bool {
    pods.iter()
        .filter(|pod| pod.is_new && !pod.deleting)
        .flat_map(|pod| &pod.containers)
        .any(|other| other.name == container.name && other.pulled)
}

/// Finds the most informative of the problems that may be temporary.
pub(super) fn trouble(facts: &Facts) -> Option<Trouble> {
    if let Some(trouble) = facts.replica_failure.as_ref().and_then(creation_trouble) {
        return Some(trouble);
    }

    let pods = facts.pods.as_deref()?;
    new(pods).find_map(|pod| {
        if let Some(message) = &pod.unschedulable {
            let message = format!("pod {}: {}", pod.name, limits::clip(message, MAX_MESSAGE));
            return Some(Trouble { kind: TroubleKind::Unschedulable, message });
        }
        pod.containers.iter().find_map(|container| {
            let kind = match container.problem()? {
                Problem::Config | Problem::ImageCannotRun | Problem::Runtime => TroubleKind::Config,
                Problem::Crash => TroubleKind::Crash,
                Problem::ImagePull => TroubleKind::ImagePull,
                Problem::InvalidImageName => return None,
            };
            Some(Trouble { kind, message: describe(pod, container)? })
        })
    })
}

/// Why the workload's controller cannot create pods.
fn creation_trouble(failure: &ReplicaFailure) -> Option<Trouble> {
    let text = failure.message.to_ascii_lowercase();
    let kind = if text.contains("exceeded quota") || text.contains("limitrange") {
        TroubleKind::Quota
    } else if failure.reason == "FailedCreate" {
        TroubleKind::Admission
    } else {
        return None;
    };
    Some(Trouble { kind, message: limits::clip(&failure.message, MAX_MESSAGE) })
}

/// Whether a container that is being restarted is down right now.
pub(super) fn is_down(pods: &[PodFacts]) -> bool {
    containers(pods)
        .any(|(_, container)| container.problem() == Some(Problem::Crash) && !container.running)
}

/// Why pods are not ready, although the kubelet reports no error.
pub(super) struct Unready {
    pub(super) cause: String,
    /// Whether the release never started to run, so that it cannot be to blame.
    pub(super) never_started: bool,
}

/// Explains why new pods are not ready, preferring a pod in which the release has started.
pub(super) fn unready(pods: &[PodFacts], terms: &Terms) -> Option<Unready> {
    let has_started = |pod: &PodFacts| {
        let mut ran = pod.containers.iter().filter(|container| container.has_run());
        ran.clone().any(|container| terms.followed.contains(&container.name))
            && ran.any(|container| !container.has_completed())
    };

    let mut unready = new(pods).filter(|pod| !pod.ready);
    match unready.clone().find(|pod| has_started(pod)) {
        Some(pod) => Some(Unready { cause: not_ready(pod), never_started: false }),
        None => unready.next().map(|pod| Unready { cause: not_started(pod), never_started: true }),
    }
}

fn not_ready(pod: &PodFacts) -> String {
    let Some(container) =
        pod.containers.iter().find(|container| container.running && !container.ready)
    else {
        return format!("pod {} is not ready", pod.name);
    };
    let text = format!("pod {} {} is running but not ready", pod.name, container.name);
    if container.restarts > 0 { join(&text, &container.restart_details()) } else { text }
}

fn not_started(pod: &PodFacts) -> String {
    let text = format!("pod {} never started", pod.name);
    let cause = match pod.containers.iter().find(|container| container.running) {
        Some(other) => format!("it waits for {}", other.name),
        None if pod.started.is_none() && pod.containers.is_empty() => {
            "no node has taken it".to_owned()
        }
        // Volumes are mounted before the first container starts.
        None if pod.volumes.is_empty() || pod.containers.iter().any(ContainerFacts::has_run) => {
            "it waits for its network or its image".to_owned()
        }
        None => format!("it may be waiting for the volume {}", pod.volumes.join(" or ")),
    };
    join(&text, &cause)
}

/// Finds a pod which shows that the image does not work, although the rollout succeeded earlier.
/// Either a pod that existed at `succeeded` is unready through its own fault, or a followed
/// container is in a crash loop. A later pod, from a replacement or a scale-out, proves nothing by
/// not being ready yet.
pub(super) fn evidence_against(
    pods: &[PodFacts],
    succeeded: Timestamp,
    terms: &Terms,
) -> Option<String> {
    let is_unready = |pod: &&PodFacts| {
        let crashes = pod.containers.iter().any(|container| {
            terms.followed.contains(&container.name) && is_in_crash_loop(pod, container, terms)
        });
        !pod.ready && pod.unschedulable.is_none() && (was_there(pod, succeeded) || crashes)
    };
    new(pods).find(is_unready).map(|pod| {
        let problem = pod.containers.iter().find_map(|container| describe(pod, container));
        problem.unwrap_or_else(|| not_ready(pod))
    })
}

/// Whether so few pods fail that the bake may wait for them. A pod that was created after
/// `succeeded` and is still starting counts for neither side.
pub(super) fn only_few_fail(pods: &[PodFacts], succeeded: Timestamp, max_unavailable: i32) -> bool {
    let started = new(pods).filter(|pod| pod.ready || was_there(pod, succeeded) || is_broken(pod));
    Sample::of(started, |pod| pod.is_failing(succeeded)).is_small_minority(max_unavailable)
}

/// Whether the pod existed before the rollout succeeded. Both times are whole seconds, so a pod
/// created in the same second may be a replacement, and does not count.
fn was_there(pod: &PodFacts, succeeded: Timestamp) -> bool {
    pod.created < succeeded
}

/// The pods that run the release from an earlier template, because somebody has changed a setting.
fn before_change(pods: &[PodFacts]) -> impl Iterator<Item = &PodFacts> {
    let images = new(pods).find_map(|pod| pod.images);
    pods.iter().filter(move |pod| !pod.is_new && images.is_some() && pod.images == images)
}

/// Whether somebody has changed the pod template, but not its images.
pub(crate) fn has_other_template(pods: &[PodFacts]) -> bool {
    before_change(pods).next().is_some()
}

/// Whether the release's pods from before that change still serve.
pub(crate) fn own_pods_serve(pods: &[PodFacts]) -> bool {
    let mut staying = before_change(pods).filter(|pod| !pod.deleting && !pod.disrupted).peekable();
    staying.peek().is_some()
        && staying.all(|pod| {
            pod.ready && pod.containers.iter().all(|container| container.restarts < CRASHES)
        })
}

/// Whether a pod of an earlier version is still shutting down.
pub(crate) fn old_pods_remain(pods: &[PodFacts]) -> bool {
    let is_ending = |pod: &&PodFacts| {
        let has_ended = pod.disrupted && !pod.ready;
        !pod.is_new && pod.deleting && !has_ended
    };
    pods.iter().filter(is_ending).count() > before_change(pods).filter(is_ending).count()
}

/// The latest start time among the pods that were created after `succeeded`.
pub(super) fn last_replacement(pods: &[PodFacts], succeeded: Timestamp) -> Option<Timestamp> {
    new(pods).filter(|pod| !was_there(pod, succeeded)).filter_map(|pod| pod.started).max()
}

/// Finds a Ready pod that has restarted too often, most recently after `succeeded`. Without a
/// readiness probe, restarts never show in the workload's status.
pub(super) fn keeps_restarting(
    pods: &[PodFacts],
    succeeded: Timestamp,
    terms: &Terms,
) -> Option<String> {
    let fails = |(pod, container): &(&PodFacts, &ContainerFacts)| {
        let stopped = container.exit.as_ref().and_then(|exit| exit.finished).or(container.started);
        pod.ready
            && pod.created >= terms.applied
            && container.restarts >= CRASHES
            && stopped > Some(succeeded)
            && (terms.followed.contains(&container.name) || was_there(pod, succeeded))
    };
    let failing = containers(pods).filter(fails);
    let (pod, container) = failing.min_by_key(|(_, container)| container.exit.is_none())?;
    Some(restarts(pod, container))
}

/// The latest restart of a container up to `until`, and a description of it.
pub(super) fn last_restart(pods: &[PodFacts], until: Timestamp) -> Option<(Timestamp, String)> {
    let restarted = containers(pods).filter(|(_, container)| container.restarts > 0);
    let (time, pod, container) = restarted
        .filter_map(|(pod, container)| {
            Some((container.started.filter(|time| *time <= until)?, pod, container))
        })
        .max_by_key(|(time, ..)| *time)?;
    Some((time, restarts(pod, container)))
}

fn restarts(pod: &PodFacts, container: &ContainerFacts) -> String {
    let text = format!("pod {} {} keeps restarting", pod.name, container.name);
    join(&text, &container.restart_details())
}

/// The pods of the current template that count as evidence. Evicted pods do not, although they
/// remain with their containers terminated.
pub(crate) fn new(pods: &[PodFacts]) -> impl Iterator<Item = &PodFacts> + Clone {
    pods.iter().filter(|pod| pod.is_new && !pod.deleting && !pod.disrupted)
}

/// The pods of earlier versions that were there when a run began at `started`, and still are.
pub(crate) fn old(pods: &[PodFacts], started: Timestamp) -> impl Iterator<Item = &PodFacts> {
    let images = new(pods).find_map(|pod| pod.images);
    pods.iter().filter(move |pod| {
        let has_other_images = images.is_none() || pod.images != images;
        !pod.is_new && !pod.deleting && !pod.disrupted && pod.created <= started && has_other_images
    })
}

pub(super) fn containers(pods: &[PodFacts]) -> impl Iterator<Item = (&PodFacts, &ContainerFacts)> {
    new(pods).flat_map(|pod| pod.containers.iter().map(move |container| (pod, container)))
}

pub(super) fn describe(pod: &PodFacts, container: &ContainerFacts) -> Option<String> {
    let (word, details) = container.summary()?;
    Some(join(&format!("pod {} {} {word}", pod.name, container.name), &details))
}

fn join(text: &str, details: &str) -> String {
    if details.is_empty() {
        return text.to_owned();
    }
    format!("{text}: {}", limits::clip(details, MAX_MESSAGE))
}
