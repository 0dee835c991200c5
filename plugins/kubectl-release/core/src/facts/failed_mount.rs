//! Finds out why the kubelet cannot mount a pod's volume.
//!
//! The pod's status says only `ContainerCreating`. The name of a missing Secret is in an Event,
//! which the operator may not read, but most people may.

use belay_api::{
    conditions::ConditionStatus::{self, True},
    limits,
};
use belay_engine::slim::Pod;
use k8s_openapi::api::core::v1::Event;

/// The reason of the kubelet's Event.
pub const FAILED_MOUNT: &str = "FailedMount";

/// The longest quotation from that Event.
const MAX_MESSAGE: usize = 500;

/// Whether a pod has a node, and its volumes may not be mounted yet. An Event outlasts its cause,
/// so it means nothing for any other pod.
pub fn may_wait_for_volume(pod: &Pod) -> bool {
    let Some(status) = &pod.status else { return false };
    // The kubelet creates the sandbox only after it has mounted every volume.
    let has_sandbox = status.conditions.iter().flatten().any(|condition| {
        condition.type_ == "PodReadyToStartContainers"
            && ConditionStatus::from_text(&condition.status) == True
    });

    status.phase.as_deref() == Some("Pending")
        && status.start_time.is_some()
        && pod.metadata.deletion_timestamp.is_none()
        && !has_sandbox
}

/// Quotes the kubelet on the volume that a pod waits for. `events` have the reason `FailedMount`.
pub fn describe(pod: &Pod, events: &[Event]) -> Option<String> {
    if !may_wait_for_volume(pod) {
        return None;
    }

    // A StatefulSet's next pod has the same name.
    let own = events.iter().filter(|event| event.involved_object.uid == pod.metadata.uid);
    let messages = own.filter_map(|event| Some((event.message.as_ref()?, &event.last_timestamp)));
    // The kubelet also reports that it has waited in vain, which names no cause.
    let (message, _) =
        messages.max_by_key(|(message, time)| (message.starts_with("MountVolume"), *time))?;
    Some(limits::clip(message, MAX_MESSAGE))
}
