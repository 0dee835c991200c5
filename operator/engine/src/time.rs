//! Saturating time arithmetic. Users may write any duration.

use belay_api::Duration;
use jiff::{SignedDuration, Timestamp};

/// Adds `duration`, saturating at the latest representable time.
pub(crate) fn after(time: Timestamp, duration: Duration) -> Timestamp {
    plus(time, signed(duration))
}

/// Adds a signed `duration`, saturating at the latest representable time.
pub(crate) fn plus(time: Timestamp, duration: SignedDuration) -> Timestamp {
    time.saturating_add(duration).unwrap_or(Timestamp::MAX).min(latest())
}

/// The latest representable time, in whole seconds because Kubernetes stores no fractions.
fn latest() -> Timestamp {
    Timestamp::from_second(Timestamp::MAX.as_second()).unwrap_or(Timestamp::MAX)
}

/// The time from `start` to `end`, or zero if `end` is earlier.
pub(crate) fn between(start: Timestamp, end: Timestamp) -> SignedDuration {
    end.duration_since(start).max(SignedDuration::ZERO)
}

pub(crate) fn signed(duration: Duration) -> SignedDuration {
    SignedDuration::from_secs(i64::try_from(duration.as_secs()).unwrap_or(i64::MAX))
}

/// Converts to whole seconds. A negative duration becomes zero.
pub(crate) fn unsigned(duration: SignedDuration) -> Duration {
    Duration::from_secs(u64::try_from(duration.as_secs()).unwrap_or_default())
}

/// Moves `wake` to `time` if that is earlier.
pub(crate) fn keep_earliest(wake: &mut Option<Timestamp>, time: Timestamp) {
    *wake = Some(wake.map_or(time, |wake| wake.min(time)));
}

/// Rounds down to a whole second. Kubernetes stores no fractions, and a stored time must equal the
/// planned one.
pub(crate) fn whole_second(now: Timestamp) -> Timestamp {
    let floor =
        jiff::TimestampRound::new().smallest(jiff::Unit::Second).mode(jiff::RoundMode::Floor);
    now.round(floor).unwrap_or(Timestamp::MIN)
}
