//! Extracts the facts from a Pod.

use belay_api::conditions::ConditionStatus::{self, False, True};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{ContainerStateTerminated, PodCondition};

use super::{ContainerFacts, Exit, PodEnd, PodFacts, health};
use crate::{
    annotations::ContainerName,
    image::is_digest,
    slim::{ContainerStatus, Pod, PodSpec, Volume},
    support::text::one_line,
};

/// The longest message that is kept, because other programs write these messages.
const MAX_MESSAGE: usize = 1024;
/// The longest reason of a container's state that is kept.
const MAX_REASON: usize = 64;
/// How many of a pod's volumes are kept for messages.
const MAX_VOLUMES: usize = 10;
/// The values of a pod's `status.reason` that mean that something outside the pod ended it.
const DISRUPTIONS: [&str; 6] =
    ["Evicted", "Preempted", "Preempting", "NodeLost", "NodeShutdown", "Terminated"];

impl PodFacts {
    /// Reads a pod. `is_new` says whether it was created from the workload's current template.
    pub fn from_pod(pod: &Pod, is_new: bool) -> Self {
        let metadata = &pod.metadata;
        let status = pod.status.as_ref();
        let conditions = status.and_then(|status| status.conditions.as_deref()).unwrap_or_default();
        let reason = status.and_then(|status| status.reason.as_deref());
        let is_disruption_target = has_status(conditions, "DisruptionTarget", True);
        let end = find_end(pod, is_disruption_target);
        let is_node_lost = reason == Some("NodeLost") || is_node_unreachable(conditions);
        let node = pod.spec.as_ref().and_then(|spec| spec.node_name.as_ref());

        let mut facts = Self {
            name: metadata.name.clone().unwrap_or_default(),
            uid: metadata.uid.clone().unwrap_or_default(),
            is_new,
            // Only the ReplicaSets show this, so the caller fills it in.
            is_previous: false,
            created: metadata.creation_timestamp.as_ref().map_or(Timestamp::MIN, |time| time.0),
            started: status.and_then(|status| status.start_time.as_ref()).map(|time| time.0),
            ready: has_status(conditions, "Ready", True),
            ready_changed: ready_changed(conditions),
            images_hash: pod.spec.as_ref().and_then(images_hash),
            deleting: metadata.deletion_timestamp.is_some(),
            grace_ends: metadata.deletion_timestamp.as_ref().map(|time| time.0),
            disrupted: is_disruption_target
                || reason.is_some_and(|reason| DISRUPTIONS.contains(&reason))
                || end.is_some()
                || is_node_lost,
            lost_node: if is_node_lost { node.cloned() } else { None },
            end,
            earlier_end: None,
            unschedulable: why_unschedulable(conditions),
            containers: containers(pod),
            volumes: pod.spec.as_ref().map(describe_volumes).unwrap_or_default(),
        };

        if let Some(ready_until) = facts.lost_readiness_at() {
            for container in &mut facts.containers {
                container.has_recovered = health::has_recovered(container, ready_until);
            }
        }
        facts
    }

    /// Copies missing exits from an earlier status of the same pod. The kubelet sometimes reports a
    /// restart with an empty `lastState`, and the previous exit is then the best evidence of the
    /// cause.
    pub fn keep_exits(&mut self, earlier: &Self) {
        if self.uid != earlier.uid {
            return;
        }

        for container in &mut self.containers {
            if container.restarts <= 0 || container.exit.is_some() {
                continue;
            }
            let before = earlier.containers.iter().find(|before| before.name == container.name);
            if let Some(exit) = before.and_then(|before| before.exit.as_ref()) {
                // The earlier exit's time is not the time of the latest restart.
                container.exit = Some(Exit { finished: None, ..exit.clone() });
            }
        }
    }
}

/// The facts of a pod's containers, init containers first.
fn containers(pod: &Pod) -> Vec<ContainerFacts> {
    let Some(status) = &pod.status else { return Vec::new() };
    let spec = pod.spec.as_ref();

    let init = status.init_container_statuses.iter().flatten().map(|status| {
        container_facts(ContainerName { is_init: true, name: status.name.clone() }, status, spec)
    });
    let regular = status.container_statuses.iter().flatten().map(|status| {
        container_facts(ContainerName { is_init: false, name: status.name.clone() }, status, spec)
    });
    init.chain(regular).collect()
}

fn find_condition<'c>(
    conditions: &'c [PodCondition],
    condition_type: &str,
) -> Option<&'c PodCondition> {
    conditions.iter().find(|condition| condition.type_ == condition_type)
}

fn has_status(conditions: &[PodCondition], condition_type: &str, status: ConditionStatus) -> bool {
    find_condition(conditions, condition_type)
        .is_some_and(|condition| ConditionStatus::from_text(&condition.status) == status)
}

fn ready_changed(conditions: &[PodCondition]) -> Option<Timestamp> {
    let ready = find_condition(conditions, "Ready")?;
    ready.last_transition_time.as_ref().map(|time| time.0)
}

/// The containers of a Deployment or StatefulSet always restart, so only a kubelet can end such a
/// pod. If they stop cleanly, its phase is `Succeeded`. A Job's pod also ends by itself.
fn find_end(pod: &Pod, is_disruption_target: bool) -> Option<PodEnd> {
    let status = pod.status.as_ref()?;
    let mut owners = pod.metadata.owner_references.iter().flatten();
    let is_replica = owners.any(|owner| matches!(&*owner.kind, "ReplicaSet" | "StatefulSet"));
    if !is_replica || !matches!(status.phase.as_deref(), Some("Failed" | "Succeeded")) {
        return None;
    }

    let exit = containers(pod).into_iter().rev().find_map(|container| container.exit);
    let reason = status.reason.as_deref();
    let message = optional_line(status.message.as_ref().or(status.reason.as_ref()), MAX_MESSAGE);
    let message = message.or(exit.as_ref().map(Exit::describe)).unwrap_or_default();

    // A kubelet under pressure also gives the reason `Evicted` to a pod that it rejects.
    let has_node_ended_it = is_disruption_target || message.starts_with("Pod was rejected");
    let is_evicted = reason == Some("Evicted");
    let has_own_cause = is_evicted || (reason.is_none() && exit.is_some());
    Some(PodEnd { is_own_fault: has_own_cause && !has_node_ended_it, is_evicted, message })
}

/// Whether the pod's node has stopped reporting. Kubernetes then sets `Ready` to False without a
/// reason and leaves the rest of the status unchanged. A kubelet would give a reason.
fn is_node_unreachable(conditions: &[PodCondition]) -> bool {
    let Some(ready) = find_condition(conditions, "Ready") else { return false };
    let has_reason = ready.reason.as_deref().is_some_and(|reason| !reason.is_empty());
    has_status(conditions, "ContainersReady", True)
        && has_status(conditions, "Ready", False)
        && !has_reason
}

/// Why the scheduler cannot place the pod.
fn why_unschedulable(conditions: &[PodCondition]) -> Option<String> {
    let scheduled = find_condition(conditions, "PodScheduled")?;
    let reason = scheduled.reason.as_deref()?;
    if !has_status(conditions, "PodScheduled", False)
        || !matches!(reason, "Unschedulable" | "SchedulingGated")
    {
        return None;
    }

    let message = optional_line(scheduled.message.as_ref(), MAX_MESSAGE);
    Some(message.unwrap_or_else(|| reason.to_owned()))
}

/// Hashes the images of all containers. Returns `None` if the spec names no image.
fn images_hash(spec: &PodSpec) -> Option<u64> {
    let containers = spec.init_containers.iter().flatten().chain(&spec.containers);
    let mut images = containers.filter_map(|container| container.image.as_deref()).peekable();
    let has_images = images.peek().is_some();
    if has_images { Some(PodFacts::hash_images(images)) } else { None }
}

fn describe_volumes(spec: &PodSpec) -> Vec<String> {
    let descriptions = spec.volumes.iter().flatten().filter_map(describe_volume);
    descriptions.filter_map(|text| one_line(&text, MAX_MESSAGE)).take(MAX_VOLUMES).collect()
}

/// A volume's name and source, or `None` if it cannot keep a pod from starting.
fn describe_volume(volume: &Volume) -> Option<String> {
    let name = &volume.name;
    if let Some(claim) = &volume.persistent_volume_claim {
        return Some(format!("{name} (PersistentVolumeClaim {})", claim.claim_name));
    }
    if let Some(secret) = &volume.secret
        && secret.optional != Some(true)
    {
        return Some(format!("{name} (Secret {})", secret.secret_name.as_deref()?));
    }
    if let Some(map) = &volume.config_map
        && map.optional != Some(true)
    {
        return Some(format!("{name} (ConfigMap {})", map.name));
    }

    let is_local = volume.empty_dir.is_some() || volume.downward_api.is_some();
    let is_optional = volume.secret.is_some() || volume.config_map.is_some();
    // Admission adds this one to every pod, for its service account token.
    let is_token = name.starts_with("kube-api-access-");
    if is_local || is_optional || is_token { None } else { Some(name.clone()) }
}

fn container_facts(
    name: ContainerName,
    status: &ContainerStatus,
    spec: Option<&PodSpec>,
) -> ContainerFacts {
    let state = status.state.as_ref();
    let waiting = state.and_then(|state| state.waiting.as_ref());
    let running = state.and_then(|state| state.running.as_ref());
    let exit = [state, status.last_state.as_ref()]
        .into_iter()
        .filter_map(|state| state?.terminated.as_ref())
        // The kubelet invents this exit for a container that it cannot find, or never started.
        .find(|exit| exit.reason.as_deref() != Some("ContainerStatusUnknown"));

    ContainerFacts {
        name,
        waiting: waiting
            .map(|waiting| optional_line(waiting.reason.as_ref(), MAX_REASON).unwrap_or_default()),
        message: waiting.and_then(|waiting| optional_line(waiting.message.as_ref(), MAX_MESSAGE)),
        restarts: status.restart_count,
        pulled: !status.image_id.is_empty() || running.is_some() || exit.is_some(),
        digest: pulled_digest(&status.image_id),
        ready: status.ready,
        running: running.is_some(),
        started: running.and_then(|running| running.started_at.as_ref()).map(|time| time.0),
        exit: exit.map(exit_facts),
        has_recovered: false,
        has_liveness_probe: spec.is_some_and(|spec| has_liveness_probe(spec, &status.name)),
    }
}

/// The digest under which the node pulled an image. An image ID without a repository has none: it
/// is the digest of the image's configuration, which cannot be pulled as an image.
pub fn pulled_digest(image_id: &str) -> Option<String> {
    let (_, digest) = image_id.rsplit_once('@')?;
    if is_digest(digest) { Some(digest.to_owned()) } else { None }
}

/// Whether a probe can stop the container. A startup probe counts too, because it also stops a
/// container that fails it.
fn has_liveness_probe(spec: &PodSpec, name: &str) -> bool {
    let mut containers = spec.init_containers.iter().flatten().chain(&spec.containers);
    let Some(container) = containers.find(|container| container.name == name) else { return false };
    container.liveness_probe.is_some() || container.startup_probe.is_some()
}

fn exit_facts(exit: &ContainerStateTerminated) -> Exit {
    Exit {
        code: exit.exit_code,
        reason: optional_line(exit.reason.as_ref(), MAX_REASON),
        message: optional_line(exit.message.as_ref(), MAX_MESSAGE),
        started: exit.started_at.as_ref().map(|time| time.0),
        finished: exit.finished_at.as_ref().map(|time| time.0),
    }
}

fn optional_line(text: Option<&String>, limit: usize) -> Option<String> {
    one_line(text?, limit)
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::{Value, json};

    use super::*;

    fn facts(status: &Value) -> PodFacts {
        let pod = json!({
            "metadata": {"name": "web-1", "creationTimestamp": "2026-01-01T00:00:00Z"},
            "status": status,
        });
        PodFacts::from_pod(&serde_json::from_value(pod).unwrap(), true)
    }

    fn condition(kind: &str, status: &str, reason: Option<&str>, message: Option<&str>) -> Value {
        json!({"type": kind, "status": status, "reason": reason, "message": message})
    }

    fn status(state: &Value, image_id: &str) -> Value {
        json!({
            "name": "app", "image": "web:1", "imageID": image_id, "ready": false,
            "restartCount": 0, "state": state,
        })
    }

    #[test]
    fn an_empty_pod_has_default_facts() {
        let pod = PodFacts::from_pod(&Pod::default(), false);
        assert_eq!(pod, PodFacts { created: Timestamp::MIN, ..PodFacts::default() });
    }

    #[test]
    fn creation_start_and_readiness_are_read_from_the_pod() {
        let ready = json!([condition("Ready", "True", None, None)]);
        let pod = facts(&json!({"startTime": "2026-01-01T00:00:05Z", "conditions": ready}));
        assert_eq!(pod.created.to_string(), "2026-01-01T00:00:00Z");
        assert_eq!(pod.started.unwrap().to_string(), "2026-01-01T00:00:05Z");
        assert!(pod.ready && pod.is_new && !pod.disrupted);
    }

    #[rstest]
    #[case::containerd("docker.io/library/web@", true)]
    #[case::docker("docker-pullable://web@", true)]
    #[case::loaded_into_the_node("", false)]
    #[case::built_on_the_node("docker://", false)]
    fn only_a_pulled_image_has_a_digest(#[case] start: &str, #[case] is_known: bool) {
        let digest = format!("sha256:{}", "a".repeat(64));
        let running = status(&json!({"running": {}}), &format!("{start}{digest}"));
        let pod = facts(&json!({"containerStatuses": [running]}));
        assert_eq!(pod.containers[0].digest, is_known.then_some(digest));
    }

    #[test]
    fn a_pod_with_a_deletion_timestamp_is_deleting() {
        let pod = json!({"metadata": {"deletionTimestamp": "2026-01-01T00:00:00Z"}});
        assert!(PodFacts::from_pod(&serde_json::from_value(pod).unwrap(), true).deleting);
    }

    #[rstest]
    #[case::image_pull("ImagePullBackOff", Some("manifest unknown"))]
    #[case::crash("CrashLoopBackOff", Some("back-off 40s"))]
    #[case::config("CreateContainerConfigError", Some("configmap \"x\" not found"))]
    #[case::name("InvalidImageName", None)]
    #[case::harmless("ContainerCreating", None)]
    fn a_waiting_container_keeps_its_reason_and_message(
        #[values(true, false)] is_init: bool,
        #[case] reason: &str,
        #[case] message: Option<&str>,
    ) {
        let field = if is_init { "initContainerStatuses" } else { "containerStatuses" };
        let state = json!({"waiting": {"reason": reason, "message": message}});
        let pod = facts(&json!({field: [status(&state, "")]}));
        let [container] = pod.containers.as_slice() else { panic!("{pod:?}") };
        assert_eq!(container.name, ContainerName { is_init, name: "app".to_owned() });
        assert_eq!(container.waiting.as_deref(), Some(reason));
        assert_eq!(container.message.as_deref(), message);
        assert!(!container.pulled);
    }

    #[test]
    fn init_containers_come_first() {
        let pod = facts(&json!({
            "containerStatuses": [status(&json!({}), "")],
            "initContainerStatuses": [status(&json!({}), "")],
        }));
        let names: Vec<_> =
            pod.containers.iter().map(|container| container.name.to_string()).collect();
        assert_eq!(names, ["init:app", "app"]);
    }

    #[rstest]
    #[case::image_id(json!({}), json!({}), "ghcr.io/acme/web@sha256:00", true)]
    #[case::running(json!({"running": {}}), json!({}), "", true)]
    #[case::ended(json!({"terminated": {"exitCode": 1}}), json!({}), "", true)]
    #[case::ran_before(json!({"waiting": {}}), json!({"terminated": {"exitCode": 1}}), "", true)]
    #[case::waiting(json!({"waiting": {}}), json!({}), "", false)]
    #[case::nothing(json!({}), json!({}), "", false)]
    fn an_image_counts_as_pulled_if_it_has_an_id_or_has_run(
        #[case] state: Value,
        #[case] last: Value,
        #[case] image_id: &str,
        #[case] pulled: bool,
    ) {
        let mut container = status(&state, image_id);
        container["lastState"] = last;
        container["restartCount"] = json!(4);
        let pod = facts(&json!({"containerStatuses": [container]}));
        assert_eq!((pod.containers[0].pulled, pod.containers[0].restarts), (pulled, 4));
    }

    #[rstest]
    #[case::target(
        json!({"conditions": [condition("DisruptionTarget", "True", None, None)]}),
        true
    )]
    #[case::target_no_more(
        json!({"conditions": [condition("DisruptionTarget", "False", None, None)]}),
        false
    )]
    #[case::evicted(json!({"reason": "Evicted"}), true)]
    #[case::preempted(json!({"reason": "Preempted"}), true)]
    #[case::preempting(json!({"reason": "Preempting"}), true)]
    #[case::node_lost(json!({"reason": "NodeLost"}), true)]
    #[case::node_shut_down(json!({"reason": "NodeShutdown"}), true)]
    #[case::nothing(json!({}), false)]
    #[case::node_does_not_report(
        json!({"conditions": [
            condition("ContainersReady", "True", None, None),
            condition("Ready", "False", None, None),
        ]}),
        true
    )]
    #[case::readiness_gate(
        json!({"conditions": [
            condition("ContainersReady", "True", None, None),
            condition("Ready", "False", Some("ReadinessGatesNotReady"), None),
        ]}),
        false
    )]
    #[case::not_ready_by_itself(
        json!({"conditions": [
            condition("ContainersReady", "False", Some("ContainersNotReady"), None),
            condition("Ready", "False", Some("ContainersNotReady"), None),
        ]}),
        false
    )]
    fn only_an_outside_cause_makes_a_pod_disrupted(#[case] status: Value, #[case] disrupted: bool) {
        assert_eq!(facts(&status).disrupted, disrupted);
    }

    #[rstest]
    #[case("ReplicaSet", "Failed", true)]
    #[case("StatefulSet", "Failed", true)]
    #[case("ReplicaSet", "Succeeded", true)]
    #[case("ReplicaSet", "Pending", false)]
    #[case("Job", "Failed", false)]
    fn a_replica_that_a_kubelet_has_rejected_is_disrupted(
        #[case] owner: &str,
        #[case] phase: &str,
        #[case] disrupted: bool,
    ) {
        let pod = json!({
            "metadata": {"ownerReferences": [{"kind": owner}]},
            "status": {"phase": phase, "reason": "UnexpectedAdmissionError"},
        });
        let facts = PodFacts::from_pod(&serde_json::from_value(pod).unwrap(), true);
        assert_eq!(facts.disrupted, disrupted);
    }

    #[rstest]
    #[case::no_node("False", Some("Unschedulable"), Some("0/3 nodes"), Some("0/3 nodes"))]
    #[case::no_message("False", Some("Unschedulable"), Some(""), Some("Unschedulable"))]
    #[case::gated("False", Some("SchedulingGated"), None, Some("SchedulingGated"))]
    #[case::another_reason("False", Some("SchedulerError"), Some("x"), None)]
    #[case::no_reason("False", None, Some("x"), None)]
    #[case::scheduled("True", Some("Unschedulable"), Some("x"), None)]
    fn an_unschedulable_pod_keeps_the_schedulers_message(
        #[case] status: &str,
        #[case] reason: Option<&str>,
        #[case] message: Option<&str>,
        #[case] expected: Option<&str>,
    ) {
        let conditions = json!([condition("PodScheduled", status, reason, message)]);
        assert_eq!(facts(&json!({"conditions": conditions})).unschedulable.as_deref(), expected);
    }

    #[test]
    fn long_messages_from_the_kubelet_and_the_scheduler_are_truncated() {
        let long = "x".repeat(1_000_000);
        let state = json!({"waiting": {"reason": "ErrImagePull", "message": long}});
        let pod = facts(&json!({
            "containerStatuses": [status(&state, "")],
            "conditions": [condition("PodScheduled", "False", Some("Unschedulable"), Some(&long))],
        }));
        assert!(pod.containers[0].message.as_ref().unwrap().len() <= MAX_MESSAGE + 8);
        assert!(pod.unschedulable.unwrap().len() <= MAX_MESSAGE + 8);
    }
}
