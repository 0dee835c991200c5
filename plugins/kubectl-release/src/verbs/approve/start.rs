//! Works out when an update will start once it is approved. An approval ends only one wait, so the
//! plan also names a hold, a stall, another gate or a closed window.

use std::collections::BTreeSet;

use belay_api::{
    annotations::AnnotationKey,
    conditions::find_true,
    target::{CandidateStatus, Gate, StalledReason},
};
use belay_engine::{
    annotations::{Windows, stops_updates},
    history::{is_same_tag, last_activation},
    plan::ClosedGate,
};
use jiff::Timestamp;
use kube::ResourceExt as _;

use crate::{
    facts::{
        plan::{gate_after_approval, running_release, running_version, why_first_update_waits},
        snapshot::Snapshot,
    },
    verbs::{approval::gated_candidate, target::Target},
};

/// Says when the update starts once it is approved: `after the hold has ended`, or `now`.
pub(super) fn describe_start(
    target: &Target,
    members: &[Snapshot],
    version: &str,
    skips_window: bool,
    now: Timestamp,
) -> String {
    let waits = remaining_waits(target, members, version, now);
    let start =
        if waits.is_empty() { "now".to_owned() } else { format!("after {}", waits.join(", and ")) };

    let Some(window) = target.annotation(AnnotationKey::Window) else { return start };
    if skips_window {
        return format!("{start}, even outside its window");
    }
    if !waits.is_empty() {
        return format!("{start}, inside the window {window}");
    }
    match window.parse::<Windows>().ok().and_then(|windows| windows.closed_until(now)) {
        Some(opens) => {
            format!("inside the window {window}, on {}", opens.strftime("%a %F at %R %Q"))
        }
        None => start,
    }
}

/// Lists what the update waits for besides its approval and its window. Each item is a clause that
/// can follow "after".
fn remaining_waits(
    target: &Target,
    members: &[Snapshot],
    version: &str,
    now: Timestamp,
) -> Vec<String> {
    let is_group = members.len() > 1;
    let mut waits = Vec::new();
    if target.why_read_only().is_some() {
        let namespace = &target.snapshot.namespace;
        waits.push(format!("somebody has added {namespace} to writeNamespaces in Belay's values"));
    }
    if why_first_update_waits(&target.snapshot, &target.prefix, now).is_some() {
        waits.push(format!("it has passed the gate {}", Gate::NotChecked));
    }
    for member in members {
        waits.extend(waits_in_status(target, member, version, is_group));
    }

    if waits.is_empty() {
        // The status shows only the first gate, so check those that come after the approval.
        for member in members.iter().filter(|member| !is_same_tag(running_version(member), version))
        {
            if let Some(ClosedGate { gate, message }) =
                gate_after_approval(member, members, &target.prefix, version, now)
            {
                waits.push(format!("it has passed the gate {gate} on {} ({message})", member.name));
            }
        }
    }

    // Several members can give the same clause, for example about a freeze.
    let mut seen = BTreeSet::new();
    waits.retain(|wait| seen.insert(wait.clone()));
    waits
}

/// Returns the waits that one member's status shows: a hold, a stall or a rollout, and another
/// gate.
fn waits_in_status(
    target: &Target,
    member: &Snapshot,
    version: &str,
    is_group: bool,
) -> Vec<String> {
    let Some(status) = member.status() else { return Vec::new() };
    let name = &member.name;
    let true_condition = |kind| find_true(&status.conditions, kind);
    let mut waits = Vec::new();

    // Read the hold from the workload, because the status may be a moment behind.
    let hold_key = target.prefix.key(AnnotationKey::Hold);
    let hold = member.workload().and_then(|workload| workload.annotations().get(&hold_key));
    if hold.is_some_and(|hold| stops_updates(hold)) {
        waits.push(if is_group {
            format!("the hold of {name} has ended")
        } else {
            "the hold has ended".to_owned()
        });
    }
    // The operator sees a freeze some seconds late, and the user may not be allowed to see it. If
    // the condition is true although the target has no hold of its own, there is one.
    let reports_freeze =
        hold.is_none() && status.hold.is_none() && true_condition("Held").is_some();
    if target.snapshot.is_frozen || reports_freeze {
        waits.push("the hold of the namespace has ended".to_owned());
    }

    // A stall that concerns only an earlier version does not keep this one from starting. And an
    // update waits for the rollout of the running Release only until that has its verdict.
    if let Some(stall) = true_condition("Stalled")
        && !stall.reason.parse().is_ok_and(StalledReason::is_ended_by_update)
    {
        waits.push(format!("{name} is no longer stalled ({})", stall.reason));
    } else if let Some(progress) = true_condition("Progressing")
        && running_release(member)
            .and_then(last_activation)
            .is_none_or(|last| last.verdict.is_none())
    {
        waits.push(format!("{name} is no longer in progress ({})", progress.reason));
    }

    // The approval ends the wait at its own gate. The window, a hold and a rollout in progress each
    // get a clause of their own.
    if let Some(other) = gated_candidate(member, version).and_then(CandidateStatus::known_gate)
        && !other.is_opened_by_approval()
        && !matches!(other, Gate::Hold | Gate::InFlight | Gate::NotChecked)
    {
        waits.push(format!("it has passed the gate {other} on {name}"));
    }
    waits
}
