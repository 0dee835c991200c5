//! Reads the conditions of a ReleaseTarget's stored status.

use std::str::FromStr;

use belay_api::{
    NamedValue as _,
    conditions::{self, TargetCondition},
    target::{Note, ProgressingReason, StalledReason, TargetStatus},
};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use crate::plan::findings::Stall;

/// The conditions that are true in a stored status.
pub(crate) struct StoredConditions<'a> {
    /// `Progressing`, if it is true.
    pub(crate) progress: Option<TrueCondition<'a, ProgressingReason>>,
    pub(crate) stall: Option<TrueCondition<'a, StalledReason>>,
    all: &'a [Condition],
}

/// A condition that is true.
#[derive(Clone, Copy)]
pub(crate) struct TrueCondition<'a, R> {
    /// `None` if only a later version of Belay knows the reason.
    pub(crate) reason: Option<R>,
    pub(crate) message: &'a str,
    /// When the condition became true, with whatever reason.
    pub(crate) since: Timestamp,
}

impl<'a> StoredConditions<'a> {
    pub(crate) fn new(status: Option<&'a TargetStatus>) -> Self {
        let conditions = status.map(|status| status.conditions.as_slice()).unwrap_or_default();
        Self {
            progress: find_true(conditions, TargetCondition::Progressing.as_str()),
            stall: find_true(conditions, TargetCondition::Stalled.as_str()),
            all: conditions,
        }
    }

    pub(crate) fn progress_reason(&self) -> Option<ProgressingReason> {
        self.progress?.reason
    }

    /// The stall that the status shows, with its message, if it is one of `stalls`. Among those
    /// with one reason, list the ones that have a note first.
    pub(crate) fn stalled_by(&self, stalls: &[Stall]) -> Option<(Stall, &'a str)> {
        let stored = self.stall?;
        let stall = stalls.iter().find(|stall| {
            Some(stall.reason()) == stored.reason
                && stall.note().is_none_or(|note| self.note(note).is_some())
        })?;
        Some((*stall, stored.message))
    }

    pub(crate) fn note(&self, note: Note) -> Option<TrueCondition<'a, Note>> {
        find_true(self.all, note.as_str())
    }
}

/// The condition of this type, if its status is `True`.
fn find_true<'a, R: FromStr>(
    conditions: &'a [Condition],
    type_: &str,
) -> Option<TrueCondition<'a, R>> {
    let condition = conditions::find_true(conditions, type_)?;
    Some(TrueCondition {
        reason: condition.reason.parse().ok(),
        message: &condition.message,
        since: condition.last_transition_time.0,
    })
}
