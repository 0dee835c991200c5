//! Saturating time arithmetic. Users may write any duration, so a sum must not overflow.
//!
//! Annotations and options have the [`Duration`] of `belay-api`, which is whole seconds and never
//! negative. Constants and computed durations are jiff's [`SignedDuration`].

use belay_api::Duration;
use jiff::{SignedDuration, Timestamp};

/// The time that lies `duration` after `time`, or the latest representable time.
pub(crate) fn after(time: Timestamp, duration: Duration) -> Timestamp {
    after_signed(time, signed(duration))
}

/// Like [`after`], for a [`SignedDuration`].
pub(crate) fn after_signed(time: Timestamp, duration: SignedDuration) -> Timestamp {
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

/// Moves `wake`, the time of the next reconcile, to `time` if that is earlier or none is set.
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
