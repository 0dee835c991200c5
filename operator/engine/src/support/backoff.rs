//! The one place that doubles a delay.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};

use super::time;

/// The delay after so many `failures` in a row. It is `first` after the first, and doubles with
/// each further one, up to `longest`. No count can make it overflow.
pub fn delay(first: Duration, failures: impl TryInto<i64>, longest: Duration) -> Duration {
    let failures = failures.try_into().unwrap_or(i64::MAX);
    let doublings = u32::try_from(failures.max(1) - 1).unwrap_or(u32::MAX);
    first.saturating_mul(2_u32.saturating_pow(doublings)).min(longest)
}

/// When the [`delay`] ends that has begun at `start`.
pub(crate) fn end(
    start: Timestamp,
    first: belay_api::Duration,
    failures: impl TryInto<i64>,
    longest: SignedDuration,
) -> Timestamp {
    let delay = delay(Duration::from_secs(first.as_secs()), failures, longest.unsigned_abs());
    time::after(start, belay_api::Duration::from_secs(delay.as_secs()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_delay_doubles_from_the_second_failure_up_to_the_longest() {
        let seconds = [i64::MIN, 0, 1, 2, 3, 4, 40, i64::MAX].map(|failures| {
            delay(Duration::from_secs(3), failures, Duration::from_secs(20)).as_secs()
        });
        assert_eq!(seconds, [3, 3, 3, 6, 12, 20, 20, 20]);
    }
}
