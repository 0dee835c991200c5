//! Checks that this operator may act on the workload at all.

use std::ops::ControlFlow::{self, Break, Continue};

use belay_api::{
    Release,
    annotations::{AnnotationKey, Mode},
    target::{EventReason, StalledReason},
};
use jiff::{SignedDuration, Timestamp};

use super::{
    Notice, Plan, Step,
    findings::{Findings, Stall},
    pause, report,
    saved_settings::SavedSettings,
    target::{NoTarget, Target},
};
use crate::{
    annotations::{Adopt, COPIES_LOST, target_name},
    message::Message,
    observed::{Neighbours, Observed, TargetRecord, WorkloadFacts},
    settings::Settings,
    stored::ONE_REPOSITORY,
    time,
};

/// Continues with the target, or breaks with the finished plan if the other stages must not run.
pub(super) fn admit<'a>(
    observed: &'a Observed,
    settings: &'a Settings,
    now: Timestamp,
) -> ControlFlow<Plan, Target<'a>> {
    let workload = observed.workload.value().and_then(Option::as_ref).filter(|one| !one.deleting);
    // The garbage collector removes the ReleaseTarget of a deleted workload.
    let (Some(workload), Some(record)) = (workload, observed.target.value()) else {
        return Break(Plan::default());
    };
    let record = record.as_ref();
    let stored = record.map(|record| &record.status);
    let is_our_record = record.is_none_or(|record| {
        record.status.instance.as_ref() == Some(&settings.instance) && is_about(record, workload)
    });
    if is_our_record && let Some(plan) = correct_settings(observed, workload, record, settings, now)
    {
        return Break(plan);
    }

    let target = match Target::new(observed, settings, now) {
        Ok(target) => target,
        Err(NoTarget::NotFollowed) => {
            let Some(releases) = observed.releases.value() else { return Break(Plan::default()) };
            let releases: Vec<&Release> = releases.iter().map(AsRef::as_ref).collect();
            let step =
                record.and_then(|record| unfollow(record, workload, &releases, settings, now));
            return Break(Plan { step, ..Plan::default() });
        }
        Err(NoTarget::Unknown(why)) => {
            let mut plan = report::unknown(why, workload, settings, stored, now);
            plan.status.take_if(|_| !is_our_record);
            return Break(plan);
        }
        Err(NoTarget::Invalid(problems)) => {
            let instance = stored.and_then(|stored| stored.instance.as_deref());
            let is_foreign = observed.neighbours.value().map_or(!is_our_record, |neighbours| {
                neighbours.duplicate_of.is_some()
                    || other_operator(instance, neighbours, settings).is_some()
            });
            return Break(if is_foreign {
                event_only(StalledReason::InvalidConfig, problems)
            } else if let Some(step) = pause::drop_any(observed, stored, settings, now) {
                Plan { step: Some(step), ..Plan::default() }
            } else {
                report::invalid(problems.into(), workload, settings, stored, now)
            });
        }
    };
    claim(&target)?;
    if let Some(message) = awaits_opt_in(&target) {
        return Break(report::invalid(message, workload, settings, stored, now));
    }
    Continue(target)
}

/// Nothing may be decided from settings that nobody has meant, not even that they are invalid.
fn correct_settings(
    observed: &Observed,
    workload: &WorkloadFacts,
    record: Option<&TargetRecord>,
    settings: &Settings,
    now: Timestamp,
) -> Option<Plan> {
    let WorkloadFacts { kind, name, annotations, .. } = workload;
    let target = target_name(&settings.prefix, kind, name, annotations)?;
    if observed.neighbours.value()?.duplicate_of.is_some() {
        return None;
    }
    let mut releases: Vec<&Release> =
        observed.releases.value()?.iter().map(AsRef::as_ref).collect();
    releases.retain(|release| release.config().target_name == target.as_str());

    let saved = SavedSettings::new(workload, &releases, settings, now);
    let correction = if record.is_some() { saved.restore()? } else { saved.before_following()? };

    // The status comes first, so that it shows why nothing moves if the write is refused.
    if let Some(record) = record
        && correction.message.is_some()
    {
        let why = "the workload's annotations were replaced; Belay puts its settings back";
        let plan = report::unknown(why, workload, settings, Some(&record.status), now);
        if plan.status.as_deref() != Some(&record.status) {
            return Some(Plan {
                wake: Some(time::plus(now, SignedDuration::from_secs(1))),
                ..plan
            });
        }
    }
    let notice = correction.message.map(|message| Notice::of(EventReason::Restored, message));
    Some(Plan {
        step: Some(correction.step),
        notices: notice.into_iter().collect(),
        ..Plan::default()
    })
}

/// An earlier version of Belay refused to follow containers from several image repositories. Upgrading
/// Belay must not start an update of such a workload, so it stays stalled until the user opts in by
/// holding and then resuming it.
fn awaits_opt_in(target: &Target<'_>) -> Option<Message> {
    let (_, message) = target.was.stalled_by(&[Stall::InvalidConfig])?;
    let was_refused = message.contains(ONE_REPOSITORY);
    if !was_refused || target.has_one_image() || target.config.hold.is_some() {
        return None;
    }
    let (hold, resume) = (target.command("hold"), target.command("resume"));
    Some(Message::advising(
        format!("before Belay's upgrade this was refused ({ONE_REPOSITORY})"),
        format!("to update all of them now: {hold}, then {resume}"),
    ))
}

/// Belay acts only after the ReleaseTarget names this operator.
fn claim(target: &Target<'_>) -> ControlFlow<Plan> {
    let Target { config, settings, neighbours, .. } = target;
    let (name, instance) = (&config.target, target.stored.and_then(|one| one.instance.as_deref()));
    let is_adopted =
        |other: &str| matches!(&config.adopt, Some(Adopt::Instance { lease }) if lease == other);
    if let Some(other) = other_operator(instance, neighbours, settings).filter(|o| !is_adopted(o)) {
        let key = settings.prefix.key(AnnotationKey::Adopt);
        let message = format!(
            "the operator {other} follows the target {name}; to take it over: {key}: \
             instance={other}"
        );
        return Break(event_only(StalledReason::AnotherOperator, message));
    }
    if let Some(older) = &neighbours.duplicate_of {
        let key = settings.prefix.key(AnnotationKey::Target);
        let message = format!(
            "{older} has the target {name} and is older; to follow this one too: use another {key}"
        );
        return Break(event_only(StalledReason::DuplicateTarget, message));
    }
    if instance == Some(&settings.instance) {
        return Continue(());
    }
    let mut findings = Findings::default();
    if let Some(other) = instance {
        findings.event(EventReason::TakenOver, format!("taken over from the operator {other}"));
    }
    findings.wake_soon(target.now);
    Break(report::claim(target, findings))
}

/// Reports a stall when another operator or workload owns the ReleaseTarget. Two writers of one
/// status would overwrite each other forever.
fn event_only(reason: StalledReason, message: String) -> Plan {
    Plan { notices: vec![Notice::stalled(reason, message)], ..Plan::default() }
}

/// The instance in the stored status, if it is another operator and still holds its Lease.
fn other_operator<'a>(
    instance: Option<&'a str>,
    neighbours: &Neighbours,
    settings: &Settings,
) -> Option<&'a str> {
    instance.filter(|other| {
        *other != settings.instance && neighbours.held_leases.iter().any(|lease| lease == other)
    })
}

/// If two targets paused the same ScaledObject, each would resume it during the other's rollout.
pub(super) fn shared_scaled_object(target: &Target<'_>) -> Option<String> {
    let older = target.neighbours.scaled_object_of.as_ref()?;
    let name = target.config.scaled_object.as_ref()?;
    let key = target.settings.prefix.key(AnnotationKey::ScaledObject);
    Some(format!(
        "{older} has the ScaledObject {name} and is older; to follow this one too: use another {key}"
    ))
}

/// Deletes a ReleaseTarget that `workload` no longer uses, unless it now belongs to another workload.
///
/// A workload that has only lost the copies of its settings keeps it. It gets the annotation by
/// which Belay reads them from the pod template. One that has lost them by an undo gets them back.
/// `releases` are those of the ReleaseTarget.
pub fn unfollow(
    record: &TargetRecord,
    workload: &WorkloadFacts,
    releases: &[&Release],
    settings: &Settings,
    now: Timestamp,
) -> Option<Step> {
    if !is_about(record, workload) {
        return None;
    }
    if let Some(step) = SavedSettings::new(workload, releases, settings, now).before_unfollowing() {
        return Some(step);
    }

    let key = AnnotationKey::Copies;
    if workload.lacks_copies && !workload.annotations.contains_key(&settings.prefix.key(key)) {
        return Some(Step::annotate(workload, settings, &[(key, Some(COPIES_LOST.to_owned()))]));
    }
    Some(Step::DeleteTarget { uid: record.uid.clone() })
}

/// Removes that annotation once the workload has settings of its own again.
pub(super) fn forget_lost_copies(target: &Target<'_>) -> Option<Step> {
    let key = AnnotationKey::Copies;
    let is_stale = target.config.mode == Mode::Apply
        && !target.workload.lacks_copies
        && target.annotation(key).is_some();
    is_stale.then(|| Step::annotate(target.workload, target.settings, &[(key, None)]))
}

fn is_about(record: &TargetRecord, workload: &WorkloadFacts) -> bool {
    record.status.workload.as_ref().is_none_or(|one| one.uid == workload.uid)
}
