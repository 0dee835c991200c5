//! Reads the conditions of a ReleaseTarget's stored status.

use belay_api::{
    NamedValue as _,
    conditions::{TargetCondition, find},
    target::{Note, ProgressingReason, StalledReason, TargetStatus},
};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use crate::plan::findings::Stall;

pub(crate) struct Conditions<'a> {
    /// `Progressing`, if it is true.
    pub(crate) progress: Option<Reported<'a, ProgressingReason>>,
    pub(crate) stall: Option<Reported<'a, StalledReason>>,
    all: &'a [Condition],
}

#[derive(Clone, Copy)]
pub(crate) struct Reported<'a, R> {
    /// `None` if a newer operator wrote it.
    pub(crate) reason: Option<R>,
    pub(crate) message: &'a str,
    /// When the condition became true, with whatever reason.
    pub(crate) since: Timestamp,
}

impl<'a> Conditions<'a> {
    pub(crate) fn of(status: Option<&'a TargetStatus>) -> Self {
        let all = status.map(|status| status.conditions.as_slice()).unwrap_or_default();
        Self {
            progress: reported(all, TargetCondition::Progressing.as_str()),
            stall: reported(all, TargetCondition::Stalled.as_str()),
            all,
        }
    }

    pub(crate) fn progress_reason(&self) -> Option<ProgressingReason> {
        self.progress?.reason
    }

    /// The one of these stalls that the status shows, and its message.
    pub(crate) fn stalled_by(&self, stalls: &[Stall]) -> Option<(Stall, &'a str)> {
        let stored = self.stall?;
        let stall = stalls.iter().find(|stall| Some(stall.reason()) == stored.reason)?;
        Some((*stall, stored.message))
    }

    pub(crate) fn note(&self, note: Note) -> Option<Reported<'a, Note>> {
        reported(self.all, note.as_str())
    }
}

fn reported<'a, R: std::str::FromStr>(
    all: &'a [Condition],
    type_: &str,
) -> Option<Reported<'a, R>> {
    let condition = find(all, type_).filter(|one| one.status == "True")?;
    Some(Reported {
        reason: condition.reason.parse().ok(),
        message: &condition.message,
        since: condition.last_transition_time.0,
    })
}
