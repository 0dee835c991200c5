//! Stage 4: assembles the plan, with the ReleaseTarget's whole status.

mod conditions;
mod demand;
mod notes;
mod status;

use belay_api::{
    annotations::Mode,
    conditions::find,
    target::{Gate, TargetStatus},
};
use jiff::Timestamp;

use super::{
    Outcome, Plan,
    findings::{Findings, Stall},
    rollout::Rollout,
    target::Target,
};
use crate::{
    message::Message,
    observed::{Accuracy, WorkloadFacts},
    settings::Settings,
};

pub(super) fn report(
    target: &Target<'_>,
    rollout: &Rollout,
    outcome: Outcome,
    mut findings: Findings,
) -> Plan {
    notes::add(target, &mut findings);
    let found = findings.conclude();
    // What is known about other targets may be only an estimate. That is enough to hold an update back,
    // but the status must not state it as a fact.
    let is_guess = target.neighbours.accuracy != Accuracy::Exact
        && (found.waits_at(Gate::FailedElsewhere) || found.waits_at(Gate::ConcurrencyLimit));
    let status = (!is_guess && !matches!(outcome, Outcome::Undecided))
        .then(|| Box::new(status::build(target, rollout, &outcome, &found)));
    let (pods, demand) = demand::of(target, rollout, &outcome, &found);
    let step = match outcome {
        Outcome::Write(step) => Some(step),
        Outcome::Undecided | Outcome::Preparing | Outcome::Idle => None,
    };
    let is_at_rest = step.is_none()
        && target.config.mode == Mode::Apply
        && status.is_some()
        && status.as_deref() == target.stored;
    let idle_step = found.plan.idle_step.clone().filter(|_| step.is_none());
    let idle_step = idle_step.or_else(|| is_at_rest.then(|| target.history.save_status())?);
    Plan { step, idle_step, status, pods, demand, ..found.plan }
}

/// Makes the ReleaseTarget name this operator, and changes nothing else in an existing one.
pub(super) fn claim(target: &Target<'_>, findings: Findings) -> Plan {
    if target.stored.is_none() {
        return report(target, &Rollout::default(), Outcome::Idle, findings);
    }
    let status = status::identified(target.stored, target.workload, target.settings);
    Plan { status: Some(Box::new(status)), ..findings.conclude().plan }
}

/// The plan for a workload with invalid annotations.
pub(super) fn invalid(
    problems: Message,
    workload: &WorkloadFacts,
    settings: &Settings,
    stored: Option<&TargetStatus>,
    now: Timestamp,
) -> Plan {
    let mut findings = Findings::default();
    findings.stall(Stall::InvalidConfig, problems);
    let found = findings.conclude();
    let status = TargetStatus {
        waiting: None,
        conditions: conditions::build(&found, None, stored, now),
        ..status::identified(stored, workload, settings)
    };
    Plan { status: Some(Box::new(status)), ..found.plan }
}

/// The plan after a failed read: `Ready` becomes Unknown, and everything else stays.
pub(super) fn unknown(
    why: &str,
    workload: &WorkloadFacts,
    settings: &Settings,
    stored: Option<&TargetStatus>,
    now: Timestamp,
) -> Plan {
    let mut findings = Findings::default();
    findings.unknown(why);
    let mut status = status::identified(stored, workload, settings);
    let new = conditions::build(&findings.conclude(), None, stored, now);
    for kept in std::mem::replace(&mut status.conditions, new) {
        match status.conditions.iter_mut().find(|one| one.type_ == kept.type_) {
            Some(one) if one.type_ != "Ready" => *one = kept,
            Some(_) => {}
            None => status.conditions.push(kept),
        }
    }
    // A rollout that was under way keeps its pod watch.
    let pods = find(&status.conditions, "Progressing").is_some_and(|one| one.status == "True");
    Plan { status: Some(Box::new(status)), pods, ..Plan::default() }
}
