//! Finds the pods that were evicted or have lost their node, if that is why pods are missing.
//!
//! Kubernetes keeps such pods in the list, often for weeks. So one is a cause only if it was lost
//! in the present shortage.

use belay_api::limits;
use jiff::{SignedDuration, Timestamp};

use super::{KindFacts, PodCause, PodFacts, RolloutFacts, pods};
use crate::support::time;

/// How long after the loss of a pod its replacement or the workload's status may follow.
const FOLLOWS_WITHIN: SignedDuration = SignedDuration::from_mins(1);
/// A replacement that is unready for this long has a problem of its own.
const LONGEST_START: SignedDuration = SignedDuration::from_mins(10);

pub(super) fn find_loss(
    facts: &RolloutFacts,
    all_pods: &[PodFacts],
    now: Timestamp,
) -> Option<PodCause> {
    if facts.available >= facts.desired_replicas {
        return None;
    }

    // Kubernetes replaces a pod of a lost node only after some minutes, and in a StatefulSet never.
    let replaces_pods =
        facts.kind == KindFacts::Deployment && pods::new_pods(all_pods).next().is_some();
    let unreplaced = all_pods.iter().filter(|pod| !pod.deleting || !replaces_pods);
    if let Some(cause) = first_cause(unreplaced.filter(|pod| pod.lost_node.is_some())) {
        return Some(cause);
    }

    let unready = pods::new_pods(all_pods).filter(|pod| !pod.ready);
    let unready_since = unready.map(|pod| pod.lost_readiness_at().unwrap_or(pod.created)).min();
    if unready_since.is_some_and(|since| time::after_signed(since, LONGEST_START) < now) {
        return None;
    }

    let reported = facts.availability.filter(|reported| !reported.available);
    let began =
        reported.and_then(|reported| reported.since).into_iter().chain(unready_since).min()?;
    first_cause(
        all_pods
            .iter()
            .filter(|pod| pod.is_new && time::after_signed(lost_at(pod), FOLLOWS_WITHIN) >= began),
    )
}

/// Names a node that has stopped reporting while it had a pod of the current template.
pub(super) fn describe_lost_node(pods: &[PodFacts]) -> Option<String> {
    let on_lost_node = pods.iter().filter(|pod| pod.is_new && pod.lost_node.is_some());
    Some(loss_of(on_lost_node.min_by_key(|pod| &pod.name)?)?.to_string())
}

/// Takes the pod that was lost first, so that the text stays while its replacements are lost too.
fn first_cause<'p>(pods: impl Iterator<Item = &'p PodFacts>) -> Option<PodCause> {
    let losses = pods.filter_map(|pod| Some(((lost_at(pod), &pod.name), loss_of(pod)?)));
    losses.min_by_key(|(order, _)| *order).map(|(_, cause)| cause)
}

/// How a pod was lost, if it was.
fn loss_of(pod: &PodFacts) -> Option<PodCause> {
    if let Some(node) = &pod.lost_node {
        return Some(PodCause::NodeLost { pod: pod.name.clone(), node: node.clone() });
    }

    // Every pod that is deleted ends too.
    let end = pod.end.as_ref().filter(|_| !pod.deleting)?;
    let message = limits::clip(&end.message, pods::MAX_MESSAGE);
    Some(PodCause::Ended { pod: pod.name.clone(), is_evicted: end.is_evicted, message })
}

/// The last change that a lost pod's status shows.
fn lost_at(pod: &PodFacts) -> Timestamp {
    let exits = pod.containers.iter().filter_map(|container| container.exit.as_ref()?.finished);
    exits.chain(pod.ready_changed).fold(pod.created, Ord::max)
}
