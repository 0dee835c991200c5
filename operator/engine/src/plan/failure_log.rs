//! Decides when Belay reads the log of a failing version, and when it deletes the lines.
//!
//! Whoever hears of a failure may delete the pods at once, so the read comes before the verdict.
//! The controller reports every read as ended within two seconds, and a plan waits only for that.
//! Helm may also roll back before any verdict, so Belay makes provisional reads of a new container
//! that crashes repeatedly or stays unready.

use belay_api::{Release, conditions::find, reasons::HealthyReason, target::StalledReason};
use jiff::{SignedDuration, Timestamp};

use super::{ApplyReason, Intent, Lookup, Plan, Rollout, Step, target_view::Target};
use crate::{
    history::{is_proven, open_activation},
    judge::{
        RolloutFailure, RolloutState,
        log_source::{self, Symptom},
    },
    observed::Observed,
    settings::Settings,
    stored::failure_log::{FailureState, LogQuery, LogSource, LogSubject, has_log},
    support::time,
};

/// The seconds after which Belay first reads the log of an unready container. The cause may be
/// logged later, so it reads again whenever that time has doubled.
const FIRST_UNREADY_READ: i64 = 15;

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
        Some(active) => read_of_run(target, active, rollout, &mut plan),
        None => read_of_first_rollout(target, &plan),
    };
    let Some(DueRead { subject, source, precedes_step }) = due else { return plan };

    let facts = &target.observed.automation.failure_log;
    let stored = facts.stored.as_ref().filter(|stored| stored.subject.is_same_run(&subject));
    let mut earlier_reads =
        stored.map(|stored| &stored.subject).into_iter().chain(&facts.attempted);
    if earlier_reads.any(|earlier| earlier.covers(&subject)) {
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
    plan: &mut Plan,
) -> Option<DueRead> {
    let run = open_activation(active)?;
    let subject = LogSubject::for_run(active, run);
    let rolls_back =
        matches!(plan.step, Some(Step::Apply(Intent { reason: ApplyReason::Rollback, .. })));

    let source = match rollout.state.as_ref()? {
        // Pods that crash after their bake get no verdict, but a policy or a person may roll back.
        RolloutState::Healthy if rolls_back => Ok(find_source(target, Symptom::CrashedRepeatedly)?),
        _ if run.verdict.is_some() => return None,
        // The version that a rollback returns to may fail because of the one that failed first.
        // Its own pods stay, so `kubectl logs` still shows their lines.
        _ if is_proven(active) && has_lines_of_undone_failure(target) => return None,
        RolloutState::Failed(failure) => source_of_failure(target, failure),
        _ if rolls_back => Ok(find_source(target, Symptom::Unready)?),
        _ if is_proven(active) => return None,
        _ => return provisional_read(target, subject, &mut plan.wake),
    };
    Some(DueRead { subject, source, precedes_step: true })
}

fn has_lines_of_undone_failure(target: &Target<'_>) -> bool {
    let Some(stored) = &target.observed.automation.failure_log.stored else { return false };
    let releases: Vec<_> = target.releases().collect();
    stored.problem.is_none() && stored.subject.state(&releases) == Some(FailureState::Undone)
}

/// The last provisional read that has become due. `wake` is moved to the time of the next one.
fn provisional_read(
    target: &Target<'_>,
    mut subject: LogSubject,
    wake: &mut Option<Timestamp>,
) -> Option<DueRead> {
    subject.provisional = true;
    if let Some(source) = find_source(target, Symptom::CrashedRepeatedly) {
        return Some(DueRead { subject, source: Ok(source), precedes_step: false });
    }

    let since = log_source::unready_since(target.last_seen_pods())?;
    let mut next_read = FIRST_UNREADY_READ;
    while next_read <= time::between(since, target.now).as_secs() {
        subject.unready_for = Some(next_read);
        next_read *= 2;
    }
    time::keep_earliest(wake, time::after_signed(since, SignedDuration::from_secs(next_read)));

    let source = subject.unready_for.and(find_source(target, Symptom::Unready))?;
    Some(DueRead { subject, source: Ok(source), precedes_step: false })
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
    let subject =
        LogSubject { version, ordinal: None, provisional: !has_failed, unready_for: None };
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
