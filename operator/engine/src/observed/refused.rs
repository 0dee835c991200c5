//! The operator's memory of refused writes. A restart loses it, which costs one more try.

use std::mem;

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use crate::{
    intent::Intent,
    selection::MAX_FALLBACKS,
    settings::Timings,
    support::{backoff, time},
};

/// The delay after a refusal doubles up to this one.
const LONGEST_DELAY: SignedDuration = SignedDuration::from_mins(5);

/// A refused apply.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RefusedApply {
    /// The name of the Release that was being applied.
    pub release: String,
    /// The Rollback's attempt, or `None` for an update.
    #[serde(default)]
    pub attempt: Option<i32>,
    /// The uid of that Rollback. The refusal does not apply to another one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rollback_uid: Option<String>,
    /// Whether only a dry run was refused.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_dry_run: bool,
    /// The number of consecutive refusals.
    #[serde(default)]
    pub times: u32,
    /// The workload's generation at the time. The refusal does not apply to another generation.
    pub generation: i64,
    /// Since when the apply has been failing without a denial.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failing_since: Option<Timestamp>,
    pub at: Timestamp,
    pub cause: RefusalCause,
}

impl RefusedApply {
    /// Builds the record of a refusal, and counts how often in a row the apply was refused in this
    /// way. `last` is the previous refusal. `denied` lists the updates that admission has denied,
    /// latest first, and is brought up to date.
    pub fn record(
        last: Option<&Self>,
        denied: &mut Vec<Self>,
        intent: &Intent,
        cause: RefusalCause,
        at: Timestamp,
    ) -> Self {
        let is_same_apply = |old: &&Self| {
            old.release == intent.release
                && old.attempt == intent.attempt
                && old.rollback_uid == intent.rollback_uid
        };
        let mut of_same_apply = last.into_iter().chain(denied.iter()).filter(is_same_apply);
        let earlier =
            of_same_apply.find(|old| mem::discriminant(&old.cause) == mem::discriminant(&cause));

        let first_failure = last.filter(is_same_apply).and_then(|old| old.failing_since);
        let failing_since = match cause {
            RefusalCause::Failed { .. } => first_failure.or(Some(at)),
            // Each retry is unforced at first, so conflicts may alternate with the failures.
            RefusalCause::Conflict { .. } => first_failure,
            RefusalCause::Denied { .. } => None,
        };

        let refused = Self {
            release: intent.release.clone(),
            attempt: intent.attempt,
            rollback_uid: intent.rollback_uid.clone(),
            is_dry_run: intent.is_dry_run(),
            times: earlier.map_or(0, |old| old.times).saturating_add(1),
            generation: intent.generation,
            failing_since,
            at,
            cause,
        };

        // The plan passes over the updates that admission has denied, and tries lower versions.
        denied.retain(|old| old.release != refused.release);
        let is_update = refused.attempt.is_none();
        if is_update && matches!(refused.cause, RefusalCause::Denied { .. }) {
            // With the new entry, the list has room for the chosen version and all its fallbacks.
            denied.truncate(MAX_FALLBACKS);
            denied.insert(0, refused.clone());
        }
        refused
    }

    /// Whether an accepted dry run shows that this refusal is over.
    pub fn is_ended_by_dry_run(&self) -> bool {
        match self.cause {
            // A Rollback sends no dry run, so that one was about another image.
            _ if self.attempt.is_some() => false,
            // The plan forces the apply only if it knows of the conflict.
            RefusalCause::Conflict { .. } => false,
            RefusalCause::Denied { .. } => true,
            // An API server that cannot store anything still accepts dry runs.
            RefusalCause::Failed { .. } => self.is_dry_run,
        }
    }

    /// When the target stalls, if the apply keeps failing.
    pub(crate) fn stall_time(&self, timings: &Timings) -> Timestamp {
        time::after(self.failing_since.unwrap_or(self.at), timings.write_timeout)
    }

    /// When an update is tried again.
    pub(crate) fn retry_time(&self, timings: &Timings) -> Timestamp {
        backoff::end(self.at, timings.refusal_delay, self.times, LONGEST_DELAY)
    }
}

/// A refused write to a ScaledObject's pause.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PauseRefused {
    pub scaled_object: String,
    /// Whether the write was to remove a pause rather than claim one.
    #[serde(default)]
    pub is_drop: bool,
    /// The number of consecutive refusals.
    #[serde(default)]
    pub times: u32,
    pub at: Timestamp,
    pub cause: RefusalCause,
}

/// The last failure of any other step that keeps failing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FailedWrite {
    /// Names the write, and quotes the API server.
    pub error: String,
    pub is_denied: bool,
}

/// Why a write was refused.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum RefusalCause {
    /// These field managers own the fields, and the apply was not forced.
    Conflict { managers: Vec<String> },
    /// The API server or admission control rejected it.
    Denied {
        /// The truncated error message.
        message: String,
    },
    /// The request failed, and may succeed later.
    Failed {
        /// The truncated error message.
        message: String,
    },
}
