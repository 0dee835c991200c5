//! The ReleaseTarget's conditions.

use belay_api::{
    NamedValue as _, Release,
    annotations::Mode,
    conditions::{
        ConditionStatus::{self, False, True, Unknown},
        State as _, carry_transition_times, find,
    },
    reasons::{HeldReason, PassiveReason, TargetReadyReason},
    target::{Note, ProgressingReason, TargetState, TargetStatus},
};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};

use crate::{
    annotations::Hold,
    history::{is_system, must_roll_back, tag},
    hold::HoldRecord,
    judge::RolloutState,
    message::Message,
    plan::{
        Outcome,
        findings::{Found, Progress},
        rollout::{Rollout, Service},
        target::Target,
    },
    stored::FOREIGN_ROLLOUT,
};

type Ready = (ConditionStatus, TargetReadyReason, String);

/// The conditions that need a valid target.
pub(super) struct Health {
    /// A failed read or a stall overrides it.
    ready: Ready,
    held: Option<(HeldReason, String)>,
    is_observed: bool,
}

pub(super) fn build(
    found: &Found,
    health: Option<Health>,
    stored: Option<&TargetStatus>,
    now: Timestamp,
) -> Vec<Condition> {
    let stall = found.stall.as_ref().map(|(stall, message)| (stall, message.to_string()));
    let is_observed = health.as_ref().is_some_and(|health| health.is_observed);
    let (ready, held) = health.map(|health| (health.ready, health.held)).unzip();
    let (status, reason, message) = match (&found.unknown, &stall) {
        (Some(why), _) => (Unknown, TargetReadyReason::Unknown, why.clone()),
        (None, Some((_, message))) => (False, TargetReadyReason::Stalled, message.clone()),
        (None, None) => ready.unwrap_or((Unknown, TargetReadyReason::Unknown, String::new())),
    };
    let condition = |state: TargetState, status, message: &str| {
        state.condition(status, message, None, Time(now))
    };
    let mut summary = condition(reason.into(), status, &message);
    // Belay judges nothing in this mode, so the progress would never end.
    if is_observed && reason == TargetReadyReason::Progressing {
        summary.reason = PassiveReason::Observed.to_string();
        "Belay does not change the workload".clone_into(&mut summary.message);
    }
    let mut all = vec![
        summary,
        match &found.progress {
            Some((progress, message)) => condition(progress.reason().into(), True, message),
            None => condition(ProgressingReason::Idle.into(), False, ""),
        },
    ];
    all.extend(stall.map(|(stall, message)| condition(stall.reason().into(), True, &message)));
    all.extend(held.flatten().map(|(reason, message)| condition(reason.into(), True, &message)));
    let command = found.stall.as_ref().and_then(|(_, message)| next_command(message, stored));
    all.extend(command.map(|command| Note::NextCommand.condition(True, command, None, Time(now))));
    let notes = found.notes.values();
    all.extend(
        notes.map(|(note, message)| note.condition(True, &message.to_string(), None, Time(now))),
    );
    if let Some(stored) = stored {
        carry_transition_times(&mut all, &stored.conditions);
        // A foreign rollout's deadline counts from this transition time. Reset the time when such a
        // rollout begins, because `Progressing` may already have been true for another reason.
        let is_foreign = |one: &Condition| one.message == FOREIGN_ROLLOUT;
        if !stored.conditions.iter().any(is_foreign) {
            let began = all.iter_mut().filter(|one| one.type_ == "Progressing" && is_foreign(one));
            began.for_each(|one| one.last_transition_time = Time(now));
        }
    }
    all
}

/// A stall that is kept from the stored status keeps its command too.
fn next_command<'a>(stall: &'a Message, stored: Option<&'a TargetStatus>) -> Option<&'a str> {
    stall.command.as_deref().or_else(|| {
        find(&stored?.conditions, "Stalled").filter(|stalled| stalled.message == stall.cause)?;
        Some(&find(&stored?.conditions, Note::NextCommand.as_str())?.message)
    })
}

pub(super) fn health(
    target: &Target<'_>,
    rollout: &Rollout,
    outcome: &Outcome,
    found: &Found,
) -> Health {
    let held = held(target);
    let is_leaving = matches!(found.progress, Some((Progress::RollingBack | Progress::Pausing, _)));
    let ready = if let (Some(active), Service::Failing(cause)) = (target.active, &rollout.service)
        && !is_leaving
    {
        let message = format!("{} was healthy, but {cause}", tag(active));
        (False, TargetReadyReason::Failed, message)
    } else if let Some((_, message)) = &held {
        (Unknown, TargetReadyReason::Held, message.clone())
    } else if let Some((_, message)) = &found.progress {
        (Unknown, TargetReadyReason::Progressing, message.clone())
    } else if matches!(rollout.service, Service::Starting) {
        (Unknown, TargetReadyReason::Progressing, "its pods are not available yet".to_owned())
    } else {
        let settled = (!matches!(outcome, Outcome::Write(_))).then(|| settled(target, rollout));
        settled.flatten().unwrap_or((Unknown, TargetReadyReason::Progressing, String::new()))
    };
    Health { ready, held, is_observed: target.config.mode == Mode::Observe }
}

/// `Ready` of a target with nothing under way.
fn settled(target: &Target<'_>, rollout: &Rollout) -> Option<Ready> {
    let Some(active) = target.active else {
        let message = format!("no Release names {}, which runs", target.live_image());
        return target.has_history().then_some((Unknown, TargetReadyReason::Unknown, message));
    };
    match rollout.state.as_ref()? {
        RolloutState::Failed(failure) => {
            Some((False, TargetReadyReason::Failed, failure.message.clone()))
        }
        RolloutState::Healthy | RolloutState::ScaledToZero => {
            let reason = if replaced_a_failure(target, active) {
                TargetReadyReason::RolledBack
            } else {
                TargetReadyReason::Ready
            };
            let state = if rollout.state == Some(RolloutState::Healthy) {
                "runs"
            } else {
                "is in place; there are no replicas"
            };
            Some((True, reason, format!("{} {state}", tag(active))))
        }
        RolloutState::Rolling { .. } | RolloutState::Paused | RolloutState::Baking { .. } => None,
    }
}

/// Whether a Rollback from a failed Release made this one active.
fn replaced_a_failure(target: &Target<'_>, active: &Release) -> bool {
    target.history.rollback_to(active).is_some_and(|rollback| {
        is_system(rollback)
            || target.blocks().any(|(release, block)| {
                must_roll_back(release) && block.to.as_ref().is_some_and(|to| to.tag == tag(active))
            })
    })
}

fn held(target: &Target<'_>) -> Option<(HeldReason, String)> {
    let signed = |text: String, record: Option<&HoldRecord>| match record {
        Some(record) => format!("{text} {record}"),
        None => text,
    };
    let Some(hold) = &target.config.hold else {
        if !target.config.is_frozen {
            return None;
        }
        let frozen = format!("the namespace {} is frozen", target.observed.namespace);
        return Some((HeldReason::OnHold, signed(frozen, target.neighbours.frozen_by.as_ref())));
    };
    let record = target.hold_record();
    Some(match hold {
        Hold::Here => (HeldReason::OnHold, signed("updates are held".to_owned(), record.as_ref())),
        Hold::Tag(tag) if !target.is_held_elsewhere() => {
            (HeldReason::OnHold, signed(format!("held at {tag}"), record.as_ref()))
        }
        Hold::Tag(tag) => {
            let advice = target.rollback_command(Some(tag)).map_or_else(
                || "a hold moves nothing by itself".to_owned(),
                |command| format!("to go there: {command}"),
            );
            let by = record.map(|record| format!(" ({record})")).unwrap_or_default();
            (HeldReason::Mismatch, format!("held at {tag}{by}, which is not running; {advice}"))
        }
    })
}
