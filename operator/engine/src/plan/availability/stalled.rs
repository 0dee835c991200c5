//! Keeps the alarm on for a target that is stalled before any stage runs.
//!
//! A mistake in the settings or an unreadable object stops updates, but the pods can still fail.

use belay_api::{
    NamedValue as _, Release,
    annotations::{AnnotationKey, Mode},
    conditions::{ConditionStatus::True, State as _, carry_transition_times},
};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::{classify::Alarm, outage_note, release_condition};
use crate::{
    annotations::{default_deadline, parse_deadline},
    history::open_activation,
    observed::Observed,
    plan::{
        Plan,
        findings::Findings,
        target_view::{PodView, StoredConditions},
    },
    settings::Settings,
};

/// Adds the alarm or the all-clear to a plan with which `admit` has stalled the target. Any other
/// plan stays as it is.
pub(in crate::plan) fn watch_stalled(
    observed: &Observed,
    settings: &Settings,
    now: Timestamp,
    mut plan: Plan,
) -> Plan {
    let is_stalled = plan.messages.stall.is_some() && plan.step.is_none();
    let Some(status) = plan.status.as_mut().filter(|_| is_stalled) else { return plan };
    let Some(Some(workload)) = observed.workload.value() else { return plan };

    let record = observed.target.value().and_then(Option::as_ref);
    let stored_status = record.map(|record| &record.status);
    let releases: Vec<&Release> =
        observed.releases.value().into_iter().flatten().map(AsRef::as_ref).collect();
    let followed: Vec<_> = status.containers.iter().filter_map(|name| name.parse().ok()).collect();
    let setting = |key| workload.annotation(&settings.prefix, key);
    let deadline = setting(AnnotationKey::Deadline).and_then(|text| parse_deadline(text).ok());

    let alarm = Alarm {
        view: PodView {
            observed,
            workload,
            stored: &StoredConditions::new(stored_status),
            followed: &followed,
            deadline: deadline.unwrap_or(default_deadline(workload.rollout.progress_deadline)),
            min_uptime: settings.timings.early_failure_after,
            now,
        },
        stored_status,
        releases: &releases,
        active: releases.iter().copied().find(|release| open_activation(release).is_some()),
        is_only_observed: setting(AnnotationKey::Mode) == Some(Mode::Observe.as_str())
            || !settings.may_write(&observed.namespace),
        // A Rollback does not go on in such a stall.
        is_rolling_back: false,
    };
    let mut findings = Findings::default();
    let availability = alarm.assess(&mut findings).availability;
    if let Some(step) = release_condition::record_recovery(&releases, &availability, now) {
        return Plan { step: Some(step), ..Plan::default() };
    }

    outage_note::note(&availability, &mut findings);
    let conclusions = findings.conclude();
    let mut notes: Vec<_> = conclusions
        .notes
        .values()
        .map(|(note, message)| note.condition(True, &message.to_string(), None, Time(now)))
        .collect();
    if let Some(stored) = stored_status {
        carry_transition_times(&mut notes, &stored.conditions);
    }
    status.conditions.extend(notes);

    plan.wake = plan.wake.into_iter().chain(conclusions.plan.wake).min();
    plan.watches_pods = conclusions.needs_pods;
    plan.demand.is_after_verdict = conclusions.needs_pods;
    plan
}
