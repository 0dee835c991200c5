//! Says what is wrong with the pods of a migration, or why there are none.

use std::cmp::Reverse;

use k8s_openapi::api::events::v1::Event;

use crate::{
    judge::{ContainerFacts, PodFacts, ReplicaFailure, pods::with_details},
    slim::Pod,
    support::text,
    workload::may_be_followed,
};

/// The longest description of a problem that is kept.
const MAX_MESSAGE: usize = 500;
/// The exit codes after SIGKILL and SIGTERM.
const KILLED_EXIT_CODES: [i32; 2] = [137, 143];

/// Describes the problem of the newest pod that has one. `listed` is the Job's annotation
/// `container`, which lists the containers that run the release.
pub(super) fn describe_pods(pods: &[Pod], listed: Option<&str>) -> Option<String> {
    // A Job's template cannot change, so all its pods are of the current one.
    let is_new = true;
    let mut pods: Vec<_> = pods.iter().map(|pod| (PodFacts::from_pod(pod, is_new), pod)).collect();
    pods.sort_by_key(|(facts, _)| Reverse(facts.created));
    pods.iter().find_map(|(facts, pod)| {
        let problem = describe_pod(facts, pod, listed)?;
        text::one_line(&format!("pod {}: {problem}", facts.name), MAX_MESSAGE)
    })
}

/// Describes the most informative problem of one pod.
fn describe_pod(pod: &PodFacts, object: &Pod, listed: Option<&str>) -> Option<String> {
    // The migration's own containers come before its sidecars.
    let mut containers: Vec<_> = pod.containers.iter().collect();
    containers.sort_by_key(|container| !may_be_followed(listed, &container.name));
    let error = containers
        .iter()
        .filter(|container| !is_native_sidecar(object, container))
        .find_map(|container| describe_error(pod, container));

    if let Some(sidecar) = lingering_sidecar(pod, listed) {
        // Name the sidecar before the error, because a long message is truncated.
        let error = error.map(|error| format!("; {error}")).unwrap_or_default();
        return Some(format!(
            "the migration has ended, but its sidecar {} keeps the Job running; make it an init \
             container with restartPolicy Always{error}",
            sidecar.name
        ));
    }

    describe_disruption(pod, object)
        .or(error)
        .or_else(|| containers.iter().find_map(|container| describe_waiting(container)))
        .or_else(|| pod.unschedulable.clone())
        .or_else(|| describe_pending(pod))
}

/// Says what has ended the pod from outside. An eviction through the API, as when a node is
/// drained, shows only in a condition.
fn describe_disruption(pod: &PodFacts, object: &Pod) -> Option<String> {
    if let Some(node) = &pod.lost_node {
        return Some(format!("its node {node} has stopped reporting"));
    }
    if !pod.disrupted {
        return None;
    }

    let status = object.status.as_ref()?;
    let mut conditions = status.conditions.iter().flatten();
    let disruption = conditions.find(|condition| condition.type_ == "DisruptionTarget");
    if disruption.is_none() && status.reason.as_deref() != Some("Evicted") {
        return status.message.clone();
    }

    let words = status.message.as_ref().or_else(|| disruption?.message.as_ref());
    Some(with_details("it was evicted", words.map_or("", String::as_str)))
}

/// Whether the container is an init container that keeps running. Kubernetes stops such a sidecar
/// when the Job's containers end, so its exit code means nothing.
fn is_native_sidecar(pod: &Pod, container: &ContainerFacts) -> bool {
    let mut init = pod.spec.iter().flat_map(|spec| spec.init_containers.iter().flatten());
    init.any(|init| {
        init.name == container.name.name && init.restart_policy.as_deref() == Some("Always")
    })
}

/// Describes a container that has exited with an error, unless it was killed because its pod is
/// being deleted.
fn describe_error(pod: &PodFacts, container: &ContainerFacts) -> Option<String> {
    let exit = container.exit.as_ref()?;
    if exit.code == 0 || (pod.deleting && KILLED_EXIT_CODES.contains(&exit.code)) {
        return None;
    }

    let message = exit.message.as_ref().map(|text| format!(": {text}")).unwrap_or_default();
    Some(format!("{} ended with {}{message}", container.name, exit.describe()))
}

/// An ordinary container that still runs although the migration's own containers have ended.
fn lingering_sidecar<'p>(pod: &'p PodFacts, listed: Option<&str>) -> Option<&'p ContainerFacts> {
    let mut ordinary = pod.containers.iter().filter(|container| !container.name.is_init);
    // A container that has no state yet also looks ended, so at least one must have an exit.
    let has_any_exited =
        ordinary.clone().any(|container| has_ended(container) && container.exit.is_some());
    let has_migration_ended = pod
        .containers
        .iter()
        .filter(|container| may_be_followed(listed, &container.name))
        .all(has_ended);

    if !has_any_exited || !has_migration_ended || pod.deleting {
        return None;
    }
    ordinary.find(|container| container.running)
}

fn has_ended(container: &ContainerFacts) -> bool {
    !container.running && container.waiting.is_none()
}

fn describe_waiting(container: &ContainerFacts) -> Option<String> {
    let is_waiting = container.waiting.is_some();
    if !is_waiting {
        return None;
    }

    let summary = container.summary()?;
    Some(format!("{} {}: {}", container.name, summary.status, summary.details))
}

fn describe_pending(pod: &PodFacts) -> Option<String> {
    let has_run =
        pod.containers.iter().any(|container| container.running || container.exit.is_some());
    if has_run || pod.deleting || pod.volumes.is_empty() {
        return None;
    }
    Some(format!("not started; it may wait for the volume {}", pod.volumes.join(" or ")))
}

/// The API server's answer, if the Job controller's last attempt to create a pod has failed.
pub(super) fn describe_refusal(events: &[Event]) -> Option<String> {
    let message = ReplicaFailure::from_events(events)?.message;

    // Drop the pod's name. It differs in each attempt, so it would change the status each time.
    let cause = message.split_once(" is forbidden: ").map_or(message.as_str(), |(_, cause)| cause);
    text::one_line(&format!("its pod is refused: {cause}"), MAX_MESSAGE)
}
