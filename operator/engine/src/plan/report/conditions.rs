//! Builds the ReleaseTarget's conditions.
//!
//! `Ready` sums up the others. A failed read comes first, then a stall, failing pods, a hold, and
//! whatever is in progress.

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
        findings::{Conclusions, Progress},
        rollout::{Rollout, Service},
        target::Target,
    },
    stored::FOREIGN_ROLLOUT,
};

/// The condition `Ready`.
struct Ready {
    status: ConditionStatus,
    reason: TargetReadyReason,
    message: String,
}

impl Ready {
    fn new(status: ConditionStatus, reason: TargetReadyReason, message: impl Into<String>) -> Self {
        Self { status, reason, message: message.into() }
    }
}

/// The conditions that need a valid target.
pub(super) struct TargetHealth {
    /// A failed read or a stall overrides it.
    ready: Ready,
    held: Option<(HeldReason, String)>,
    is_observed: bool,
}

pub(super) fn build(
    found: &Conclusions,
    health: Option<TargetHealth>,
    stored: Option<&TargetStatus>,
    now: Timestamp,
) -> Vec<Condition> {
    let stall = found.stall.as_ref().map(|(stall, message)| (stall, message.to_string()));
    let is_observed = health.as_ref().is_some_and(|health| health.is_observed);
    let (ready, held) = health.map(|health| (health.ready, health.held)).unzip();
    let ready = match (&found.unknown, &stall) {
        (Some(why), _) => Ready::new(Unknown, TargetReadyReason::Unknown, why),
        (None, Some((_, message))) => Ready::new(False, TargetReadyReason::Stalled, message),
        (None, None) => {
            ready.unwrap_or_else(|| Ready::new(Unknown, TargetReadyReason::Unknown, ""))
        }
    };

    let condition = |state: TargetState, status, message: &str| {
        state.condition(status, message, None, Time(now))
    };
    let mut summary = condition(ready.reason.into(), ready.status, &ready.message);
    // Belay judges nothing in this mode, so the progress would never end.
    if is_observed && ready.reason == TargetReadyReason::Progressing {
        summary.reason = PassiveReason::Observed.to_string();
        "Belay does not change the workload".clone_into(&mut summary.message);
    }
    let progressing = match &found.progress {
        Some((progress, message)) => condition(progress.reason().into(), True, message),
        None => condition(ProgressingReason::Idle.into(), False, ""),
    };

    let mut conditions = vec![summary, progressing];
    if let Some((stall, message)) = stall {
        conditions.push(condition(stall.reason().into(), True, &message));
    }
    if let Some((reason, message)) = held.flatten() {
        conditions.push(condition(reason.into(), True, &message));
    }
    if let Some((_, message)) = &found.stall
        && let Some(command) = next_command(message, stored)
    {
        conditions.push(Note::NextCommand.condition(True, command, None, Time(now)));
    }
    for (note, message) in found.notes.values() {
        conditions.push(note.condition(True, &message.to_string(), None, Time(now)));
    }

    if let Some(stored) = stored {
        keep_transition_times(&mut conditions, &stored.conditions, now);
    }
    conditions
}

fn keep_transition_times(conditions: &mut [Condition], stored: &[Condition], now: Timestamp) {
    carry_transition_times(conditions, stored);

    // A foreign rollout's deadline counts from this transition time. Reset the time when such a
    // rollout begins, because `Progressing` may already have been true for another reason.
    if stored.iter().any(|condition| condition.message == FOREIGN_ROLLOUT) {
        return;
    }
    for condition in conditions {
        if condition.type_ == "Progressing" && condition.message == FOREIGN_ROLLOUT {
            condition.last_transition_time = Time(now);
        }
    }
}

/// The command that a stall advises. A stall that is copied from the stored status keeps its stored
/// command.
fn next_command<'a>(stall: &'a Message, stored: Option<&'a TargetStatus>) -> Option<&'a str> {
    if let Some(command) = &stall.command {
        return Some(command);
    }

    let stored = &stored?.conditions;
    if find(stored, "Stalled")?.message != stall.cause {
        return None;
    }
    Some(&find(stored, Note::NextCommand.as_str())?.message)
}

pub(super) fn health(
    target: &Target<'_>,
    rollout: &Rollout,
    outcome: &Outcome,
    found: &Conclusions,
) -> TargetHealth {
    let held = held(target);
    let is_leaving = matches!(found.progress, Some((Progress::RollingBack | Progress::Pausing, _)));
    let ready = if let (Some(active), Service::Failing(cause)) = (target.active, &rollout.service)
        && !is_leaving
    {
        let message = format!("{} was healthy, but {cause}", tag(active));
        Ready::new(False, TargetReadyReason::Failed, message)
    } else if let Some((_, message)) = &held {
        Ready::new(Unknown, TargetReadyReason::Held, message)
    } else if let Some((_, message)) = &found.progress {
        Ready::new(Unknown, TargetReadyReason::Progressing, message)
    } else if matches!(rollout.service, Service::Starting) {
        Ready::new(Unknown, TargetReadyReason::Progressing, "its pods are not available yet")
    } else if !matches!(outcome, Outcome::Write(_))
        && let Some(ready) = settled(target, rollout)
    {
        ready
    } else {
        Ready::new(Unknown, TargetReadyReason::Progressing, "")
    };
    TargetHealth { ready, held, is_observed: target.config.mode == Mode::Observe }
}

/// `Ready` of a target with nothing under way.
fn settled(target: &Target<'_>, rollout: &Rollout) -> Option<Ready> {
    let Some(active) = target.active else {
        let message = format!("no Release names {}, which runs", target.live_image());
        return target
            .has_history()
            .then(|| Ready::new(Unknown, TargetReadyReason::Unknown, message));
    };

    match rollout.state.as_ref()? {
        RolloutState::Failed(failure) => {
            Some(Ready::new(False, TargetReadyReason::Failed, &failure.message))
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
            Some(Ready::new(True, reason, format!("{} {state}", tag(active))))
        }
        RolloutState::Rolling { .. } | RolloutState::Paused | RolloutState::Baking { .. } => None,
    }
}

/// Whether a Rollback from a failed Release made this one active.
fn replaced_a_failure(target: &Target<'_>, active: &Release) -> bool {
    target.history.rollback_to(active).is_some_and(|rollback| {
        is_system(rollback)
            || target
                .blocks()
                .any(|(release, block)| must_roll_back(release) && block.went_back_to(tag(active)))
    })
}

/// The reason and the message of the condition `Held`, if the target is held or its namespace is
/// frozen.
fn held(target: &Target<'_>) -> Option<(HeldReason, String)> {
    let with_author = |text: String, record: Option<&HoldRecord>| match record {
        Some(record) => format!("{text} {record}"),
        None => text,
    };

    let Some(hold) = &target.config.hold else {
        if !target.config.is_frozen {
            return None;
        }
        let frozen = format!("the namespace {} is frozen", target.observed.namespace);
        return Some((
            HeldReason::OnHold,
            with_author(frozen, target.neighbours.frozen_by.as_ref()),
        ));
    };

    let record = target.hold_record();
    Some(match hold {
        Hold::Here => {
            (HeldReason::OnHold, with_author("updates are held".to_owned(), record.as_ref()))
        }
        Hold::Tag(tag) if !target.is_held_elsewhere() => {
            (HeldReason::OnHold, with_author(format!("held at {tag}"), record.as_ref()))
        }
        Hold::Tag(tag) => {
            let advice = match target.rollback_command(Some(tag)) {
                Some(command) => format!("to go there: {command}"),
                None => "a hold moves nothing by itself".to_owned(),
            };
            let by = record.map(|record| format!(" ({record})")).unwrap_or_default();
            (HeldReason::Mismatch, format!("held at {tag}{by}, which is not running; {advice}"))
        }
    })
}
