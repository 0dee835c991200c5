//! Decides when Belay reads the log of a failing version, and when it deletes the lines.
//!
//! Whoever hears of a failure may delete the pods at once, so the read comes before the verdict.
//! The controller ends every read within two seconds, and a plan asks only whether it has ended.
//! A person or Helm may also roll back before any verdict, so Belay makes a provisional read as
//! soon as a new container crashes repeatedly.

use belay_api::{Release, conditions::find, reasons::HealthyReason, target::StalledReason};

use super::{ApplyReason, Intent, Lookup, Plan, Step, rollout::Rollout, target_view::Target};
use crate::{
    failure_log::{FailureState, LogQuery, LogSource, LogSubject, has_log},
    history::{is_proven, open_activation, tag},
    judge::{
        RolloutFailure, RolloutState,
        log_source::{self, Symptom},
    },
    observed::Observed,
    settings::Settings,
};

/// A log that should be read.
struct DueRead {
    subject: LogSubject,
    source: Result<LogSource, String>,
    /// Whether the plan's step may lead to the deletion of the pods.
    precedes_step: bool,
}

/// Adds a read to the plan if one is due, and puts off a step that must wait for it.
pub(super) fn read(target: &Target<'_>, rollout: &Rollout, mut plan: Plan) -> Plan {
    if !target.operator.failure_logs {
        return plan;
    }
    let Some(Some(record)) = target.observed.target.value() else { return plan };
    let due = match target.active {
        Some(active) => read_of_run(target, active, rollout, &plan),
        None => read_of_first_rollout(target, &plan),
    };
    let Some(DueRead { subject, source, precedes_step }) = due else { return plan };

    let facts = &target.observed.automation.failure_log;
    let stored = facts.stored.as_ref().filter(|stored| stored.subject.is_same_run(&subject));
    let mut earlier_reads =
        stored.map(|stored| &stored.subject).into_iter().chain(&facts.attempted);
    let is_done = earlier_reads.any(|earlier| {
        earlier.is_same_run(&subject) && (subject.provisional || !earlier.provisional)
    });
    if is_done {
        return plan;
    }

    plan.lookups.push(Lookup::FailureLog(Box::new(LogQuery {
        target_uid: record.uid.clone(),
        subject,
        source,
        has_earlier_lines: stored.is_some_and(|stored| stored.problem.is_none()),
    })));
    if !precedes_step {
        return plan;
    }
    Plan { step: None, status: None, events: Vec::new(), watches_pods: true, ..plan }
}

fn read_of_run(
    target: &Target<'_>,
    active: &Release,
    rollout: &Rollout,
    plan: &Plan,
) -> Option<DueRead> {
    let run = open_activation(active)?;
    let subject = |provisional| LogSubject {
        version: tag(active).to_owned(),
        ordinal: Some(run.ordinal),
        provisional,
    };

    let (source, precedes_step) = match rollout.state.as_ref()? {
        RolloutState::Failed(failure) if run.verdict.is_none() => {
            (source_of_failure(target, failure), true)
        }
        RolloutState::Failed(_) => return None,
        // Pods that crash after their bake get no verdict, but a policy or a person may roll back.
        RolloutState::Healthy => {
            let Some(Step::Apply(Intent { reason: ApplyReason::Rollback, .. })) = &plan.step else {
                return None;
            };
            (Ok(find_source(target, Symptom::CrashedRepeatedly)?), true)
        }
        // The version that a rollback returns to may crash while it starts. Its lines must not
        // replace those of the failure, unless it fails too.
        _ if is_proven(active) => return None,
        _ => (Ok(find_source(target, Symptom::CrashedRepeatedly)?), false),
    };
    Some(DueRead { subject: subject(!precedes_step), source, precedes_step })
}

/// A workload's first rollout has no Release and no verdict. It fails by stalling.
fn read_of_first_rollout(target: &Target<'_>, plan: &Plan) -> Option<DueRead> {
    if target.has_history() {
        return None;
    }

    let stall = plan.status.as_ref().and_then(|status| find(&status.conditions, "Stalled"));
    let has_failed = stall.is_some_and(|stall| stall.reason.parse() == Ok(StalledReason::Broken));
    let weakest = if has_failed { Symptom::Unready } else { Symptom::CrashedRepeatedly };
    let source = find_source(target, weakest)?;

    let version = target.live_version().tag;
    let subject = LogSubject { version, ordinal: None, provisional: !has_failed };
    Some(DueRead { subject, source: Ok(source), precedes_step: false })
}

fn source_of_failure(target: &Target<'_>, failure: &RolloutFailure) -> Result<LogSource, String> {
    if !has_log(failure.reason) {
        return Err("its container never started".to_owned());
    }
    if target.observed.pods.value().is_none() {
        return Err("the operator could not see the pods".to_owned());
    }

    let flaps = failure.reason == HealthyReason::BakeUnstable;
    let weakest = if flaps { Symptom::Running } else { Symptom::Unready };
    find_source(target, weakest).ok_or_else(|| "no container was running and failing".to_owned())
}

fn find_source(target: &Target<'_>, weakest: Symptom) -> Option<LogSource> {
    let pods = target.observed.pods.value()?;
    log_source::find(pods, weakest, &target.rollout_limits(target.now), target.now)
}

/// Deletes the stored lines if the setting is off, or if nobody will be shown them again. This
/// needs no [`Target`], so it also happens while the workload's settings are invalid.
pub(super) fn delete(observed: &Observed, settings: &Settings) -> Option<Step> {
    let stored = observed.automation.failure_log.stored.as_ref()?;
    let record = observed.target.value()?.as_ref()?;
    if record.status.instance.as_ref() != Some(&settings.instance) {
        return None;
    }

    let is_outdated = observed.releases.value().is_some_and(|releases| {
        let releases: Vec<_> = releases.iter().map(AsRef::as_ref).collect();
        stored.subject.state(&releases) == Some(FailureState::Outdated)
    });
    let must_go = is_outdated || !settings.failure_logs;
    must_go.then(|| Step::DeleteFailureLog { uid: record.uid.clone() })
}
