//! Pods that block the rollout of a StatefulSet.
//!
//! With `podManagementPolicy: OrderedReady` the controller waits for an unready pod before it does
//! anything else, even after the template has changed. Only deleting that pod ends the wait.

use std::cmp::Reverse;

use super::{Facts, KindFacts, PodFacts, Terms, pods};

/// The old pods that must be deleted before the rollout can go on, highest ordinal first. In that
/// order the controller recreates each of them from the new template.
///
/// During a rollback every unready old pod counts. Any other rollout must not have begun, and the pod
/// must be broken: a pod that is only slow may recover, and one that a new pod has broken is evidence
/// against the new release.
pub fn stuck_pods<'f>(facts: &'f Facts, terms: &Terms) -> Vec<&'f PodFacts> {
    let all = facts.pods.as_deref().unwrap_or_default();
    let has_begun = all.iter().any(|pod| pod.is_new && pod.created >= terms.applied);
    let mut stuck: Vec<_> = unready_old_pods(facts)
        .filter(|pod| terms.is_rollback || (!has_begun && pods::is_broken(pod)))
        .collect();
    stuck.sort_by_key(|pod| Reverse((pod.name.len(), &pod.name)));
    stuck
}

/// Whether the rollout waits only for stuck pods, which says nothing about the new image.
pub(super) fn is_blocked(facts: &Facts, terms: &Terms) -> bool {
    facts.pods.iter().flatten().all(|pod| !pod.is_new || pod.ready)
        && !stuck_pods(facts, terms).is_empty()
}

pub(super) fn unready_old_pods(facts: &Facts) -> impl Iterator<Item = &PodFacts> {
    // Until the controller has seen the template, a deleted pod comes back from the old one.
    let waits = matches!(&facts.kind, KindFacts::StatefulSet(set) if set.is_ordered)
        && facts.observed_generation >= facts.generation
        && !facts.paused;
    let all = facts.pods.iter().flatten();
    all.filter(move |pod| waits && !pod.is_new && !pod.ready && !pod.deleting && !pod.disrupted)
}
