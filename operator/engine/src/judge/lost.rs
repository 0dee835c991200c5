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

/// Finds a pod that still holds its place on a lost node.
pub(super) fn find_lost_node(facts: &RolloutFacts, all_pods: &[PodFacts]) -> Option<PodCause> {
    if facts.available >= facts.desired_replicas {
        return None;
    }

    // Kubernetes replaces a pod of a lost node only after some minutes, and in a StatefulSet never.
    let replaces_pods =
        facts.kind == KindFacts::Deployment && pods::new_pods(all_pods).next().is_some();
    let unreplaced = all_pods.iter().filter(|pod| !pod.deleting || !replaces_pods);
    first_cause(unreplaced.filter(|pod| pod.lost_node.is_some()))
}

/// Finds a pod that was lost in the present shortage.
pub(super) fn find_loss(facts: &RolloutFacts, all_pods: &[PodFacts]) -> Option<PodCause> {
    if facts.available >= facts.desired_replicas {
        return None;
    }

    let unready = pods::new_pods(all_pods).filter(|pod| !pod.ready);
    let began = unready.map(PodFacts::unready_since).chain(facts.unavailable_since()).min()?;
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

/// How a pod was lost, or the one that had its name before.
fn loss_of(pod: &PodFacts) -> Option<PodCause> {
    if let Some(node) = &pod.lost_node {
        return Some(PodCause::NodeLost { pod: pod.name.clone(), node: node.clone() });
    }

    let end = pod.unplanned_end().or(pod.earlier_end.as_ref())?;
    let message = limits::clip(&end.message, pods::MAX_MESSAGE);
    Some(PodCause::Ended { pod: pod.name.clone(), is_evicted: end.is_evicted, message })
}

/// The last change that a lost pod's status shows.
fn lost_at(pod: &PodFacts) -> Timestamp {
    let exits = pod.containers.iter().filter_map(|container| container.exit.as_ref()?.finished);
    exits.chain(pod.ready_changed).fold(pod.created, Ord::max)
}
