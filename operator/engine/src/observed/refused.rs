//! What a plan learns about the writes that keep failing.

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use crate::{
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
    /// Since when the apply has been failing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failing_since: Option<Timestamp>,
    pub at: Timestamp,
    pub cause: RefusalCause,
}

impl RefusedApply {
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
    /// Whether the step has failed for long enough to stall the target.
    pub is_overdue: bool,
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
