//! Assembles the plan, with the ReleaseTarget's whole status.

mod conditions;
mod demand;
mod notes;
mod status;

use belay_api::{
    annotations::Mode,
    conditions::find_true,
    target::{Gate, TargetStatus},
};
use jiff::Timestamp;

use self::conditions::TargetHealth;
use super::{
    Plan, Rollout, SharedLimitDemand, StageOutcome, findings::Findings, target_view::Target,
};
use crate::{
    observed::{Accuracy, WorkloadFacts},
    settings::Settings,
};

pub(super) fn report(
    target: &Target<'_>,
    rollout: &Rollout,
    outcome: StageOutcome,
    mut findings: Findings,
) -> Plan {
    notes::add(target, &mut findings);
    let conclusions = findings.conclude();

    // The number of other targets' rollouts and their failures may be only an estimate. That is
    // enough to hold an update back, but the status must not state it as a fact.
    let is_guess = target.neighbours.other_targets_accuracy != Accuracy::Exact
        && (conclusions.waits_at(Gate::FailedElsewhere)
            || conclusions.waits_at(Gate::ConcurrencyLimit));
    let status = if is_guess || matches!(outcome, StageOutcome::Undecided) {
        None
    } else {
        Some(Box::new(status::build(target, rollout, &outcome, &conclusions)))
    };
    let watches_pods = demand::watches_pods(target, rollout, &outcome, &conclusions);
    let demand = demand::build(target, rollout, &outcome, &conclusions, watches_pods);

    let step = match outcome {
        StageOutcome::Write(step) => Some(step),
        StageOutcome::Undecided | StageOutcome::Preparing | StageOutcome::Idle => None,
    };
    let is_status_stored = status.is_some() && status.as_deref() == target.stored_status;
    // An idle step is a write that can wait. The controller makes it only if it writes nothing
    // else.
    let idle_step = if step.is_some() {
        None
    } else if let Some(idle_step) = conclusions.plan.idle_step {
        Some(idle_step)
    } else if target.settings.mode == Mode::Apply && is_status_stored {
        // Saving a copy for backups is the least urgent write, so it waits until the
        // ReleaseTarget's status is up to date.
        target.history.save_status()
    } else {
        None
    };

    Plan { step, idle_step, status, watches_pods, demand, ..conclusions.plan }
}

/// Makes the ReleaseTarget name this operator, and changes nothing else in an existing one.
pub(super) fn claim(target: &Target<'_>, findings: Findings) -> Plan {
    if target.stored_status.is_none() {
        return report(target, &Rollout::default(), StageOutcome::Idle, findings);
    }

    let status = status::with_identity(target.stored_status, target.workload, target.operator);
    Plan { status: Some(Box::new(status)), ..findings.conclude().plan }
}

/// The plan for a workload that is stalled before any stage has run, as by invalid annotations.
pub(super) fn stalled(
    findings: Findings,
    workload: &WorkloadFacts,
    settings: &Settings,
    stored: Option<&TargetStatus>,
    now: Timestamp,
) -> Plan {
    let conclusions = findings.conclude();
    let conditions = conditions::build(&conclusions, TargetHealth::unknown(), stored, now);

    let identity = status::with_identity(stored, workload, settings);
    let status = TargetStatus { waiting: None, conditions, ..identity };
    let watches_pods = conclusions.needs_pods;
    let demand = SharedLimitDemand { is_after_verdict: watches_pods, ..Default::default() };
    Plan { status: Some(Box::new(status)), watches_pods, demand, ..conclusions.plan }
}

/// The plan after a failed read: `Ready` becomes Unknown, and everything else stays.
pub(super) fn failed_read(
    why: &str,
    workload: &WorkloadFacts,
    settings: &Settings,
    stored: Option<&TargetStatus>,
    now: Timestamp,
) -> Plan {
    let mut findings = Findings::default();
    findings.report_failed_read(why);

    let mut status = status::with_identity(stored, workload, settings);
    let new_conditions =
        conditions::build(&findings.conclude(), TargetHealth::unknown(), stored, now);
    let stored_conditions = std::mem::replace(&mut status.conditions, new_conditions);

    // Put every stored condition back, except `Ready`.
    for old in stored_conditions {
        match status.conditions.iter_mut().find(|new| new.type_ == old.type_) {
            Some(new) if new.type_ != "Ready" => *new = old,
            Some(_ready) => {}
            None => status.conditions.push(old),
        }
    }

    // A rollout that was under way keeps its pod watch.
    let watches_pods = find_true(&status.conditions, "Progressing").is_some();
    Plan { status: Some(Box::new(status)), watches_pods, ..Plan::default() }
}
