//! Since when a target has been in its state.
//!
//! The condition `Ready` dates only some states. It stays true while a version begins to wait for
//! an approval, for example, so its time would make a new request look old.

use belay_api::{
    NamedValue as _,
    conditions::{TargetCondition, find_true},
    reasons::TargetReadyReason,
    target::{CandidateStatus, Note, TargetStatus},
};
use jiff::Timestamp;

use super::{State, URGENT_NOTES, asks_for_person};
use crate::facts::{
    obstacle::{has_rollout_problem, is_eligible},
    summary::TargetSummary,
};

impl State {
    /// When a target with this status entered the state. Returns `None` if nothing dates that.
    pub fn since(self, status: &TargetStatus) -> Option<Timestamp> {
        let summary = TargetSummary::from_status(Some(status));
        let true_since =
            |kind: &str| Some(find_true(&status.conditions, kind)?.last_transition_time.0);
        let noted_since =
            |notes: &[Note]| notes.iter().filter_map(|note| true_since(note.as_str())).min();
        let waiting = || status.candidates.iter().filter(|candidate| is_eligible(candidate));
        let waits_since = |candidate: &CandidateStatus| Some(candidate.since.as_ref()?.0);
        let asks_since = || {
            waiting()
                .find(|candidate| candidate.known_gate().is_some_and(asks_for_person))
                .and_then(waits_since)
        };

        match self {
            Self::Outage => noted_since(&[Note::Outage]),
            Self::Failing => {
                let has_failed = summary.reason == Some(TargetReadyReason::Failed);
                let failed_since = if has_failed { summary.since } else { None };
                noted_since(&[Note::PodProblem, Note::CrashLoop]).or(failed_since)
            }
            Self::NeedsAttention if has_rollout_problem(&summary) => None,
            Self::NeedsAttention => noted_since(&URGENT_NOTES).or_else(asks_since),
            Self::NeedsApproval => asks_since(),
            Self::Waiting => waiting().next().and_then(waits_since),
            Self::Progressing => true_since(TargetCondition::Progressing.as_str()),
            Self::Stalled | Self::RolledBack | Self::Held | Self::Observed | Self::Ready => {
                summary.since
            }
            Self::Unknown | Self::PodsMissing => None,
        }
    }
}
