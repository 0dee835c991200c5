//! Typed access to a Rollback.

use belay_api::{
    Rollback,
    rollback::{InitiatorType, RollbackStatus},
};

use crate::stored;

pub fn rollback_name(rollback: &Rollback) -> &str {
    rollback.metadata.name.as_deref().unwrap_or_default()
}

/// Whether Belay created it, and not a user.
pub fn is_system(rollback: &Rollback) -> bool {
    rollback.spec.initiated_by.type_ == InitiatorType::System
}

/// Whether it only follows the Rollback of another member of the group.
pub fn is_group_rollback(rollback: &Rollback) -> bool {
    is_system(rollback) && stored::is_group_principal(&rollback.spec.initiated_by.principal)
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
