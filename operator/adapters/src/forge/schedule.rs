//! Computes when to poll a repository next.
//!
//! A fixed interval would exceed GitHub's rate limit as repositories are added. Without a
//! credential, for example, ten repositories can each be polled only every 750 seconds.

use std::time::Duration;

use belay_clock::{after, between};
use belay_engine::support::backoff;
use jiff::Timestamp;
use sha2::{Digest as _, Sha256};

use super::Quota;

/// The interval between anonymous requests. GitHub allows 60 an hour, and this leaves some spare.
const ANONYMOUS_SPACING: Duration = Duration::from_secs(75);
/// The interval between authenticated requests, whatever the quota. GitHub's secondary limit is 900
/// a minute.
const AUTHENTICATED_SPACING: Duration = Duration::from_millis(100);
/// The maximum back-off after failures.
const MAX_BACKOFF: Duration = Duration::from_mins(10);

/// The outcome of the last poll.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PollOutcome {
    /// The poll needs no back-off. Either everything was read, or GitHub rejected the credential,
    /// in which case the client backs off by itself.
    Read,
    /// The poll failed.
    Failed {
        /// Consecutive failures, including this one.
        in_a_row: u32,
    },
    /// GitHub asked for no more requests before `until`.
    Throttled { until: Timestamp },
}

/// The inputs of the polling interval.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PollPace {
    /// The configured minimum interval.
    pub interval: Duration,
    pub is_anonymous: bool,
    /// How many repositories share this credential.
    pub repository_count: u32,
    /// How many requests the last poll took.
    pub requests_per_poll: u32,
    /// The remaining rate limit.
    pub quota: Option<Quota>,
}

/// Returns when to poll a repository next.
///
/// The configured interval is stretched so that a round over all repositories fits the rate limit,
/// which without a credential means 75 s per request. With less than a tenth of the quota left, it
/// is stretched to last until the window ends. It doubles with each consecutive failure, up to ten
/// minutes. Jitter shortens it by up to a tenth, but never shortens a delay that GitHub asked for.
///
/// `seed` should differ between repositories and between polls.
pub fn next_poll(now: Timestamp, outcome: PollOutcome, pace: &PollPace, seed: u64) -> Timestamp {
    let mut interval = interval_within_quota(now, pace);
    if let PollOutcome::Failed { in_a_row } = outcome {
        interval = interval.max(backoff::delay(interval, in_a_row, MAX_BACKOFF));
    }

    match outcome {
        PollOutcome::Throttled { until } => {
            // Add jitter after the deadline, so that polls neither bunch up nor come early.
            let spread = scaled(interval, random_fraction(seed));
            after(until.max(now), spread.min(MAX_BACKOFF))
        }
        PollOutcome::Read | PollOutcome::Failed { .. } => {
            let jitter = scaled(interval / 10, random_fraction(seed));
            after(now, interval.saturating_sub(jitter))
        }
    }
}

/// Stretches the configured interval so that a round over all repositories fits the rate limit.
fn interval_within_quota(now: Timestamp, pace: &PollPace) -> Duration {
    let requests_per_round =
        pace.repository_count.max(1).saturating_mul(pace.requests_per_poll.max(1));
    let spacing = if pace.is_anonymous { ANONYMOUS_SPACING } else { AUTHENTICATED_SPACING };
    let interval = pace.interval.max(spacing.saturating_mul(requests_per_round));

    let Some(quota) = pace.quota.filter(|quota| quota.is_low()) else { return interval };
    let remaining = u32::try_from(quota.remaining).unwrap_or(u32::MAX).max(1);
    let until_reset = between(now, quota.reset);
    let stretched = until_reset.saturating_mul(requests_per_round) / remaining;
    interval.max(stretched.min(until_reset))
}

/// Derives a pseudo-random fraction from the seed, in units of 2^-16.
fn random_fraction(seed: u64) -> u16 {
    let [first, second, ..]: [u8; 32] = Sha256::digest(seed.to_le_bytes()).into();
    u16::from_le_bytes([first, second])
}

/// Returns `duration * fraction / 2^16`.
fn scaled(duration: Duration, fraction: u16) -> Duration {
    let nanos = duration.as_nanos().saturating_mul(u128::from(fraction)) >> 16;
    Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use rstest::rstest;

    use super::*;

    fn now() -> Timestamp {
        "2026-03-01T12:00:00Z".parse().unwrap()
    }

    fn at(seconds: u64) -> Timestamp {
        after(now(), Duration::from_secs(seconds))
    }

    const PACE: PollPace = PollPace {
        interval: Duration::from_mins(1),
        is_anonymous: false,
        repository_count: 1,
        requests_per_poll: 1,
        quota: None,
    };

    fn quota(limit: u64, remaining: u64, reset: u64) -> Quota {
        Quota { limit, remaining, reset: at(reset) }
    }

    #[rstest]
    #[case::plain(PACE, 60)]
    #[case::hundred(PollPace { repository_count: 100, ..PACE }, 60)]
    #[case::thousand_of_two(PollPace { repository_count: 1_000, requests_per_poll: 2, ..PACE }, 200)]
    #[case::anonymous(PollPace { is_anonymous: true, ..PACE }, 75)]
    #[case::anonymous_ten(PollPace { is_anonymous: true, repository_count: 10, ..PACE }, 750)]
    #[case::slower_by_choice(
        PollPace { interval: Duration::from_mins(5), is_anonymous: true, repository_count: 2, ..PACE },
        300
    )]
    #[case::plenty(PollPace { quota: Some(quota(5_000, 500, 3_000)), ..PACE }, 60)]
    #[case::little(PollPace { repository_count: 10, quota: Some(quota(5_000, 100, 3_000)), ..PACE }, 300)]
    #[case::almost_nothing(
        PollPace { repository_count: 10, quota: Some(quota(5_000, 1, 3_000)), ..PACE }, 3_000
    )]
    #[case::none_but_soon(PollPace { quota: Some(quota(5_000, 0, 10)), ..PACE }, 60)]
    fn the_interval_is_stretched_to_fit_the_rate_limit(
        #[case] pace: PollPace,
        #[case] seconds: u64,
    ) {
        let full = Duration::from_secs(seconds);
        for seed in 0..50 {
            let wait = between(now(), next_poll(now(), PollOutcome::Read, &pace, seed));
            assert!(wait <= full && wait >= full * 9 / 10, "{wait:?}");
        }
    }

    #[rstest]
    #[case(1, 60)]
    #[case(2, 120)]
    #[case(4, 480)]
    #[case(5, 600)]
    #[case(u32::MAX, 600)]
    fn consecutive_failures_double_the_interval_up_to_ten_minutes(
        #[case] in_a_row: u32,
        #[case] seconds: u64,
    ) {
        let next = next_poll(now(), PollOutcome::Failed { in_a_row }, &PACE, 7);
        let wait = between(now(), next).as_secs_f64();
        let full = Duration::from_secs(seconds).as_secs_f64();
        assert!(wait <= full && wait >= full * 0.9, "{wait}");
    }

    #[test]
    fn seeds_spread_the_times() {
        let times: std::collections::BTreeSet<_> =
            (0..100).map(|seed| next_poll(now(), PollOutcome::Read, &PACE, seed)).collect();
        assert!(times.len() > 90, "{}", times.len());
    }

    proptest! {
        #[test]
        fn a_requested_delay_is_never_shortened(
            seed: u64,
            wait in 0_u64..100_000,
            repository_count in 0_u32..10_000,
            is_anonymous: bool,
        ) {
            let pace = PollPace { is_anonymous, repository_count, ..PACE };
            let until = at(wait);
            let next = next_poll(now(), PollOutcome::Throttled { until }, &pace, seed);
            prop_assert!(next >= until);
            prop_assert!(between(until, next) <= MAX_BACKOFF);
        }

        #[test]
        fn extreme_inputs_do_not_overflow(
            seed: u64,
            interval: u64,
            repository_count: u32,
            requests_per_poll: u32,
            limit: u64,
            remaining: u64,
            in_a_row: u32,
        ) {
            let quota = Some(Quota { limit, remaining, reset: Timestamp::MAX });
            let interval = Duration::from_secs(interval);
            let pace = PollPace { interval, is_anonymous: false, repository_count, requests_per_poll, quota };
            let next = next_poll(now(), PollOutcome::Failed { in_a_row }, &pace, seed);
            prop_assert!(next >= now());
        }
    }
}
