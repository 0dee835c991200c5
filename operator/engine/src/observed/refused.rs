//! The operator's memory of refused writes. A restart loses it, which costs one more try.

use std::mem;

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use crate::{intent::Intent, selection::MAX_FALLBACKS, time};

/// The delay after a refusal doubles from this one. It is short because admission often denies an
/// image only until its signature is pushed.
const FIRST_DELAY: SignedDuration = SignedDuration::from_secs(15);
const LONGEST_DELAY: SignedDuration = SignedDuration::from_mins(5);
/// After this many doublings, the delay is above [`LONGEST_DELAY`].
const MAX_DOUBLINGS: u32 = 5;

/// A refused apply.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RefusedApply {
    /// The name of the Release that was being applied.
    pub release: String,
    /// The Rollback's attempt, or `None` for an update.
    #[serde(default)]
    pub attempt: Option<i32>,
    /// The number of consecutive refusals.
    #[serde(default)]
    pub times: u32,
    /// The workload's generation at the time. The refusal does not apply to another generation.
    pub generation: i64,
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
        let earlier = last.into_iter().chain(denied.iter()).find(|old| {
            old.release == intent.release
                && old.attempt == intent.attempt
                && mem::discriminant(&old.cause) == mem::discriminant(&cause)
        });
        let times = earlier.map_or(0, |old| old.times).saturating_add(1);
        let Intent { release, attempt, generation, .. } = intent.clone();
        let refused = Self { release, attempt, times, generation, at, cause };

        // The plan passes over the updates that admission has denied, and tries lower versions.
        denied.retain(|old| old.release != refused.release);
        let is_update = attempt.is_none();
        if is_update && matches!(refused.cause, RefusalCause::Denied { .. }) {
            // With the new entry, the list has room for the chosen version and all its fallbacks.
            denied.truncate(MAX_FALLBACKS);
            denied.insert(0, refused.clone());
        }
        refused
    }

    /// When an update is tried again.
    pub(crate) fn retry_time(&self) -> Timestamp {
        let doublings = self.times.saturating_sub(1).min(MAX_DOUBLINGS);
        let delay = FIRST_DELAY * 2_i32.pow(doublings);
        time::after_signed(self.at, delay.min(LONGEST_DELAY))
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
