//! Typed access to a Rollback.

use belay_api::{
    NamedValue as _, Rollback,
    conditions::{RollbackCondition, find, find_true},
    reasons::InProgressReason,
    rollback::{InitiatorType, RollbackStatus},
    target::Note,
};

/// Begins the `initiatedBy.principal` of a Rollback that follows another member of the group.
const GROUP_PRINCIPAL: &str = "group ";

pub fn rollback_name(rollback: &Rollback) -> &str {
    rollback.metadata.name.as_deref().unwrap_or_default()
}

/// Whether Belay created it, and not a user.
pub fn is_system(rollback: &Rollback) -> bool {
    rollback.spec.initiated_by.type_ == InitiatorType::System
}

/// Whether it only follows the Rollback of another member of the group.
pub fn is_group_rollback(rollback: &Rollback) -> bool {
    is_system(rollback) && rollback.spec.initiated_by.principal.starts_with(GROUP_PRINCIPAL)
}

/// The `initiatedBy.principal` of such a Rollback.
pub(crate) fn group_principal(group: &str) -> String {
    format!("{GROUP_PRINCIPAL}{group}")
}

pub fn has_started(rollback: &Rollback) -> bool {
    rollback.status.as_ref().is_some_and(|status| status.start_time.is_some())
}

pub fn has_ended(rollback: &Rollback) -> bool {
    rollback.status.as_ref().is_some_and(RollbackStatus::is_terminal)
}

pub fn attempts(rollback: &Rollback) -> Option<i32> {
    rollback.status.as_ref()?.attempt_count
}

/// The API server's words, if it does not accept the Rollback's write and Belay keeps trying.
pub fn refusal(rollback: &Rollback) -> Option<&str> {
    let status = rollback.status.as_ref().filter(|status| !status.is_terminal())?;
    Some(&find_true(&status.conditions, Note::KeepsTrying.as_str())?.message)
}

/// Whether it has a [`refusal`]. Nothing waits for such a Rollback, because it may never arrive.
pub fn is_refused(rollback: &Rollback) -> bool {
    refusal(rollback).is_some()
}

/// Whether it has not ended, and is not refused.
pub fn is_under_way(rollback: &Rollback) -> bool {
    !has_ended(rollback) && !is_refused(rollback)
}

/// Whether a denied or failed write does not end it. That is so for an automatic Rollback, and for
/// a person's that has replaced a refused one.
pub(crate) fn keeps_trying(rollback: &Rollback) -> bool {
    is_system(rollback) || is_refused(rollback)
}

/// The reason of its condition `InProgress`.
pub fn progress_reason(rollback: &Rollback) -> Option<InProgressReason> {
    let conditions = &rollback.status.as_ref()?.conditions;
    find(conditions, RollbackCondition::InProgress.as_str())?.reason.parse().ok()
}

/// Whether it is refused, and its last attempt is over.
pub(crate) fn awaits_next_attempt(rollback: &Rollback) -> bool {
    matches!(
        progress_reason(rollback),
        Some(InProgressReason::AttemptDenied | InProgressReason::AttemptFailed)
    )
}

/// The name of the Release that its spec asks for. Without one, Belay chooses.
pub(crate) fn named_destination(rollback: &Rollback) -> Option<&str> {
    let name = rollback.spec.to_release_ref.name.as_str();
    if name.is_empty() { None } else { Some(name) }
}

/// The name of the Release that it leaves, known once it has started.
pub fn from_release_name(rollback: &Rollback) -> Option<&str> {
    Some(&rollback.status.as_ref()?.from_release_ref.as_ref()?.name)
}

/// The name of the Release that it goes to, known once it has started.
pub fn to_release_name(rollback: &Rollback) -> Option<&str> {
    Some(&rollback.status.as_ref()?.to_release_ref.as_ref()?.name)
}
