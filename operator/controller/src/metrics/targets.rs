//! What the metrics say about single targets.

use std::{collections::BTreeMap, sync::Arc};

use belay_api::{
    ReleaseTarget, Rollback,
    conditions::{find, find_true},
    reasons::SucceededReason,
    target::{Attention, CandidateStatus, TargetStatus, UpdateStep},
};
use belay_engine::{history::is_system, reverted::find_revert};
use jiff::Timestamp;

/// The labels of one target's series. A label that does not apply is empty, which Prometheus treats
/// as absent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct TargetSeries<'a> {
    pub(super) namespace: &'a str,
    target: &'a str,
    version: &'a str,
    /// The reason of `Ready`.
    state: &'a str,
    /// The reason of `Stalled`.
    pub(super) stalled: &'a str,
    pub(super) is_reverted: bool,
    /// The version that waits to be deployed.
    next: &'a str,
    /// The gate at which `next` waits.
    gate: &'a str,
}

impl<'a> TargetSeries<'a> {
    /// Builds the labels of a target. Returns `None` until the target has a status.
    pub(super) fn from_status(target: &'a ReleaseTarget) -> Option<Self> {
        let status = target.status.as_ref()?;
        let name = target.metadata.name.as_deref()?;
        let version = status.current.as_ref().and_then(|current| current.tag.as_deref());
        let stalled = find_true(&status.conditions, "Stalled");
        let next = next_candidate(status);

        Some(Self {
            namespace: target.metadata.namespace.as_deref()?,
            target: name,
            version: version.unwrap_or_default(),
            state: find(&status.conditions, "Ready").map_or("Unknown", |ready| &ready.reason),
            stalled: stalled.map_or("", |stall| &stall.reason),
            is_reverted: find_revert(name, status).is_some(),
            next: next.map_or("", |next| &next.tag),
            gate: next.and_then(|next| next.gate.as_ref()).map_or("", belay_api::Open::as_str),
        })
    }

    pub(super) fn labels(&self) -> [(&'static str, &'a str); 9] {
        [
            ("namespace", self.namespace),
            // A scrape may overwrite the label `namespace`, so this one repeats it.
            ("workload_namespace", self.namespace),
            ("target", self.target),
            ("version", self.version),
            ("state", self.state),
            ("stalled", self.stalled),
            ("reverted", if self.is_reverted { "true" } else { "" }),
            ("next", self.next),
            ("gate", self.gate),
        ]
    }
}

/// Returns the version that waits for a person, or else the best one that the target's settings
/// select.
fn next_candidate(status: &TargetStatus) -> Option<&CandidateStatus> {
    let candidates = &status.candidates;
    let waiting_for_person = candidates.iter().find(|candidate| needs_person(candidate));
    waiting_for_person.or_else(|| candidates.iter().find(|candidate| is_selected(candidate)))
}

fn needs_person(candidate: &CandidateStatus) -> bool {
    candidate.known_gate().is_some_and(|gate| gate.attention() == Attention::Requested)
}

/// Whether the candidate has passed the gates by which a target's settings select versions, such as
/// its range.
fn is_selected(candidate: &CandidateStatus) -> bool {
    let Some(gate) = candidate.known_gate() else { return true };
    // The steps are ordered as a version meets them, and `Policy` is the one that selects.
    gate.step().is_some_and(|step| step > UpdateStep::Policy)
}

/// The labels that identify a target.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct TargetLabels<'a> {
    pub(super) namespace: &'a str,
    pub(super) target: &'a str,
}

impl<'a> TargetLabels<'a> {
    pub(super) fn labels(&self) -> [(&'static str, &'a str); 3] {
        // A scrape may overwrite the label `namespace`, so `workload_namespace` repeats it.
        let Self { namespace, target } = *self;
        [("namespace", namespace), ("workload_namespace", namespace), ("target", target)]
    }
}

/// Returns when a Rollback of each target last failed. The time comes from the stored object, so it
/// stays the same when the operator or Prometheus restarts.
pub(super) fn last_failures(rollbacks: &[Arc<Rollback>]) -> BTreeMap<TargetLabels<'_>, Timestamp> {
    let mut failures = BTreeMap::new();
    for rollback in rollbacks {
        let Some(time) = failure_time(rollback) else { continue };
        let namespace = rollback.metadata.namespace.as_deref().unwrap_or_default();
        let target = rollback.spec.to_release_ref.target.as_str();
        let last = failures.entry(TargetLabels { namespace, target }).or_insert(time);
        *last = time.max(*last);
    }
    failures
}

fn failure_time(rollback: &Rollback) -> Option<Timestamp> {
    let status = rollback.status.as_ref()?;
    let result = find(&status.conditions, "Succeeded")?;
    let has_failed = match result.reason.parse().ok()? {
        SucceededReason::DeploymentFailed | SucceededReason::DeadlineExceeded => true,
        // A person who asks for a Rollback sees its rejection in the terminal. If Belay created it,
        // nobody does.
        SucceededReason::Rejected => is_system(rollback),
        _ => false,
    };
    if !has_failed {
        return None;
    }

    let time = status.completion_time.as_ref().unwrap_or(&result.last_transition_time);
    Some(time.0)
}
