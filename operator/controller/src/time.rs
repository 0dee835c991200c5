//! Converts the API server's timestamps into delays for timers.

use std::time::Duration;

use belay_engine::Timestamp;

/// Returns the time from `start` to `end`, or zero if `end` is earlier.
pub(crate) fn time_between(start: Timestamp, end: Timestamp) -> Duration {
    Duration::try_from(end.duration_since(start)).unwrap_or_default()
}
