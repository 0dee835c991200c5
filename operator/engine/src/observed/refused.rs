//! The operator's memory of refused applies. A restart loses it, which costs one more try.

use std::mem;

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use super::Refusal;
use crate::{intent::Intent, selection::FALLBACKS, time};

/// The delay after a refusal doubles from this one. It is short because admission often denies an
/// image only until its signature is pushed.
const FIRST_DELAY: SignedDuration = SignedDuration::from_secs(15);
const LONGEST_DELAY: SignedDuration = SignedDuration::from_mins(5);

/// A refused apply.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Refused {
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
    pub cause: Refusal,
}

impl Refused {
    /// Counts how often in a row an apply was refused in this way, and brings `denied` up to date.
    pub fn record(
        last: Option<&Self>,
        denied: &mut Vec<Self>,
        intent: &Intent,
        cause: Refusal,
        at: Timestamp,
    ) -> Self {
        let same = last.into_iter().chain(denied.iter()).find(|old| {
            old.release == intent.release
                && old.attempt == intent.attempt
                && mem::discriminant(&old.cause) == mem::discriminant(&cause)
        });
        let times = same.map_or(0, |old| old.times).saturating_add(1);
        let Intent { release, attempt, generation, .. } = intent.clone();
        let refused = Self { release, attempt, times, generation, at, cause };

        denied.retain(|old| old.release != refused.release);
        if attempt.is_none() && matches!(refused.cause, Refusal::Denied { .. }) {
            denied.truncate(FALLBACKS);
            denied.insert(0, refused.clone());
        }
        refused
    }

    /// When an update is tried again.
    pub(crate) fn retry_time(&self) -> Timestamp {
        let delay = FIRST_DELAY * (1_i32 << self.times.saturating_sub(1).min(5));
        time::plus(self.at, delay.min(LONGEST_DELAY))
    }
}
