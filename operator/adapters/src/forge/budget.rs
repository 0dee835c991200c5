//! Tracks a credential's rate limit, and the delays that GitHub asks for.
//!
//! GitHub may ban a client that keeps calling while it is rate limited. All requests with one
//! credential therefore share a [`Budget`], and none is sent before the time that it names.
//!
//! GitHub has two kinds of limit. The *primary* one is a quota of requests per hour, which each
//! response reports. The *secondary* ones guard against bursts, and show only when they are hit.

use std::time::Duration;

use belay_clock::{after, between};
use belay_engine::support::backoff;
use http::{HeaderMap, StatusCode};
use jiff::Timestamp;

use crate::retry_after;

/// The delay after a secondary rate limit that names none. It doubles up to the maximum.
const SECONDARY_DELAY: Duration = Duration::from_mins(1);
const MAX_SECONDARY_DELAY: Duration = Duration::from_hours(1);
/// The delay after a primary rate limit that names no reset time.
const PRIMARY_DELAY: Duration = Duration::from_mins(1);
/// The delay after the first 401.
const MIN_REJECTED_DELAY: Duration = Duration::from_secs(2);
/// The maximum delay after a 401. GitHub locks an account out after many requests with a bad token.
const MAX_REJECTED_DELAY: Duration = Duration::from_mins(10);
/// A quota is low when fewer requests are left than its limit divided by this.
const LOW_QUOTA_DIVISOR: u64 = 10;

/// The `x-ratelimit-*` headers, with the reset converted to the local clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Quota {
    /// Requests per hour.
    pub limit: u64,
    pub remaining: u64,
    /// When the window ends.
    pub reset: Timestamp,
}

impl Quota {
    pub(super) fn is_low(self) -> bool {
        self.remaining.saturating_mul(LOW_QUOTA_DIVISOR) < self.limit
    }

    fn is_exhausted(self) -> bool {
        self.remaining == 0
    }
}

/// The rate-limit state of one credential. It does no I/O, and takes the time as an argument.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Budget {
    quota: Option<Quota>,
    /// The end of the longest delay that GitHub has asked for.
    not_before: Option<Timestamp>,
    /// How many consecutive responses reported a secondary limit without a delay.
    secondary_limits: u32,
    rejected: Option<Rejections>,
}

/// A series of consecutive responses with the status 401.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Rejections {
    first: Timestamp,
    last: Timestamp,
}

impl Budget {
    /// Whether GitHub rejected the credential and it is too early to retry. The delay equals the
    /// time for which rejections have lasted, so it doubles.
    pub fn is_rejected(&self, now: Timestamp) -> bool {
        let Some(Rejections { first, last }) = self.rejected else { return false };
        let delay = between(first, last).clamp(MIN_REJECTED_DELAY, MAX_REJECTED_DELAY);
        now < after(last, delay)
    }

    /// Returns the end of the delay, if GitHub must not be called now.
    pub fn throttled_until(&self, now: Timestamp) -> Option<Timestamp> {
        let quota_reset = self.quota.filter(|quota| quota.is_exhausted()).map(|quota| quota.reset);
        self.not_before.max(quota_reset).filter(|until| now < *until)
    }

    /// Returns the last reported quota, unless its window has ended.
    pub fn quota(&self, now: Timestamp) -> Option<Quota> {
        self.quota.filter(|quota| now < quota.reset)
    }

    /// Whether GitHub may be called, but few requests are left.
    pub fn is_low(&self, now: Timestamp) -> bool {
        self.throttled_until(now).is_none() && self.quota(now).is_some_and(Quota::is_low)
    }

    /// Records a response. `mentions_limit` is whether its body mentions a rate limit, which is all
    /// that tells some secondary limits from a plain denial.
    ///
    /// Returns the time to wait until: the later of `Retry-After` and the reset of an exhausted
    /// quota. Without either, the delay starts at a minute and doubles with each consecutive limit.
    pub fn record_response(
        &mut self,
        status: StatusCode,
        headers: &HeaderMap,
        mentions_limit: bool,
        now: Timestamp,
    ) -> Option<Timestamp> {
        let quota = read_quota(headers, now);
        if let Some(quota) = quota {
            self.merge_quota(quota);
        }

        self.rejected = if status == StatusCode::UNAUTHORIZED {
            let first = self.rejected.map_or(now, |rejections| rejections.first);
            Some(Rejections { first, last: now })
        } else {
            None
        };

        let may_be_limit = matches!(status, StatusCode::FORBIDDEN | StatusCode::TOO_MANY_REQUESTS);
        if !may_be_limit {
            // A server error does not show that the limit is over, so the delay keeps doubling.
            if !status.is_server_error() {
                self.secondary_limits = 0;
            }
            return None;
        }

        let requested = retry_after::in_headers(headers, now).map(|wait| after(now, wait));
        let quota_reset = match quota {
            // Add a second, because the reset time is in whole seconds.
            Some(quota) if quota.is_exhausted() => {
                Some(after(quota.reset.max(now), Duration::from_secs(1)))
            }
            _ => None,
        };
        let until = match requested.max(quota_reset) {
            Some(until) => until,
            // The quota is exhausted, but the response does not say when it is reset.
            None if header_number(headers, "x-ratelimit-remaining") == Some(0) => {
                after(now, PRIMARY_DELAY)
            }
            None if status == StatusCode::TOO_MANY_REQUESTS || mentions_limit => {
                after(now, self.next_secondary_delay())
            }
            // Single sign-on, an IP allow list or a missing permission: waiting does not help.
            None => return None,
        };

        self.not_before = self.not_before.max(Some(until));
        Some(until)
    }

    /// Counts a secondary limit that names no delay, and returns the delay to use for it.
    fn next_secondary_delay(&mut self) -> Duration {
        self.secondary_limits = self.secondary_limits.saturating_add(1);
        backoff::delay(SECONDARY_DELAY, self.secondary_limits, MAX_SECONDARY_DELAY)
    }

    /// Forgets the quota, because a new token has its own. A requested delay stays, because
    /// secondary limits apply to the caller, not to the token.
    pub fn reset_for_new_token(&mut self) {
        self.quota = None;
        self.rejected = None;
    }

    /// Restores the quota after a response that reported the quota of another credential.
    pub(crate) fn set_quota(&mut self, quota: Option<Quota>) {
        self.quota = quota;
    }

    /// Merges a reported quota. Responses can arrive out of order, so within one window the lowest
    /// remaining count is the latest.
    fn merge_quota(&mut self, new: Quota) {
        // Converting the reset between two clocks makes it vary by a second or so.
        let slack = Duration::from_secs(2);
        self.quota = Some(match self.quota {
            // The response belongs to an earlier window.
            Some(old) if after(new.reset, slack) < old.reset => old,
            // The response belongs to the current window.
            Some(old) if new.reset <= after(old.reset, slack) && new.limit == old.limit => {
                Quota { remaining: old.remaining.min(new.remaining), ..new }
            }
            _ => new,
        });
    }
}

fn header_number(headers: &HeaderMap, name: &str) -> Option<u64> {
    retry_after::parse_unsigned(headers.get(name)?.to_str().ok()?.trim())
}

fn read_quota(headers: &HeaderMap, now: Timestamp) -> Option<Quota> {
    let remaining = header_number(headers, "x-ratelimit-remaining")?;
    let limit = header_number(headers, "x-ratelimit-limit").unwrap_or(remaining);
    let reset = header_number(headers, "x-ratelimit-reset")?;

    // Treat a time that is out of range as far in the future.
    let reset = i64::try_from(reset).ok().and_then(|reset| Timestamp::from_second(reset).ok());
    let reset = reset.unwrap_or(Timestamp::MAX);

    // Measure the delay on the server's clock, which may differ from ours, and cap it at a day.
    let wait = between(retry_after::parse_date_header(headers).unwrap_or(now), reset);
    Some(Quota { limit, remaining, reset: after(now, wait.min(retry_after::MAX_DELAY)) })
}

#[cfg(test)]
mod tests {
    use http::{HeaderName, HeaderValue};
    use rstest::rstest;

    use super::*;

    const NOW: i64 = 1_772_366_400;

    fn now() -> Timestamp {
        Timestamp::from_second(NOW).unwrap()
    }

    fn at(seconds: i64) -> Timestamp {
        Timestamp::from_second(NOW + seconds).unwrap()
    }

    fn headers(pairs: &[(&'static str, &str)]) -> HeaderMap {
        let pair = |(name, value): &(&'static str, &str)| {
            (HeaderName::from_static(name), HeaderValue::from_str(value).unwrap())
        };
        pairs.iter().map(pair).collect()
    }

    fn rate(remaining: u64, reset: i64) -> HeaderMap {
        headers(&[
            ("x-ratelimit-limit", "60"),
            ("x-ratelimit-remaining", &remaining.to_string()),
            ("x-ratelimit-reset", &(NOW + reset).to_string()),
        ])
    }

    fn with(mut headers: HeaderMap, name: &'static str, value: &str) -> HeaderMap {
        headers.insert(name, HeaderValue::from_str(value).unwrap());
        headers
    }

    #[rstest]
    #[case::retry_after(403, headers(&[("retry-after", "17")]), false, Some(17))]
    #[case::retry_after_429(429, headers(&[("retry-after", "17")]), false, Some(17))]
    #[case::window(403, rate(0, 100), false, Some(101))]
    #[case::window_429(429, rate(0, 100), false, Some(101))]
    #[case::window_is_later(403, with(rate(0, 100), "retry-after", "17"), false, Some(101))]
    #[case::retry_is_later(403, with(rate(0, 10), "retry-after", "17"), false, Some(17))]
    #[case::no_reset(403, headers(&[("x-ratelimit-remaining", "0")]), false, Some(60))]
    #[case::reset_is_past(403, rate(0, -5), false, Some(1))]
    #[case::date_beyond_all_years(
        429,
        headers(&[("retry-after", "Fri, 31 Dec 9999 23:59:59 GMT")]),
        false,
        Some(86_400)
    )]
    #[case::reset_beyond_all_years(
        403,
        with(rate(0, 1), "x-ratelimit-reset", "99999999999999"),
        false,
        Some(86_401)
    )]
    #[case::reset_is_no_number(403, with(rate(0, 1), "x-ratelimit-reset", "1e3"), false, Some(60))]
    #[case::bare_429(429, rate(9, 100), false, Some(60))]
    #[case::mentioned_in_the_body(403, rate(9, 100), true, Some(60))]
    #[case::bare_403(403, rate(9, 100), false, None)]
    #[case::unauthorised(401, headers(&[("retry-after", "17")]), false, None)]
    #[case::success(200, rate(0, 100), false, None)]
    fn the_longest_requested_delay_applies(
        #[case] status: u16,
        #[case] headers: HeaderMap,
        #[case] mentions_limit: bool,
        #[case] expected: Option<i64>,
    ) {
        let mut budget = Budget::default();
        let status = StatusCode::from_u16(status).unwrap();
        let wait = budget.record_response(status, &headers, mentions_limit, now());
        let expected = expected.map(at);
        assert_eq!(wait, expected);
        if let Some(wait) = wait {
            assert_eq!(budget.throttled_until(now()), Some(wait));
            assert_eq!(budget.throttled_until(wait), None);
        }
    }

    #[test]
    fn an_exhausted_quota_blocks_the_next_request() {
        let mut budget = Budget::default();
        budget.record_response(StatusCode::OK, &rate(0, 100), false, now());
        assert_eq!(budget.throttled_until(now()), Some(at(100)));
        assert!(!budget.is_low(now()));
        assert_eq!(budget.throttled_until(at(100)), None);
        assert!(!budget.is_low(at(100)));
    }

    #[test]
    fn a_secondary_limit_without_a_time_doubles_until_a_call_succeeds() {
        let mut budget = Budget::default();
        let no_headers = HeaderMap::new();
        let mut waits = Vec::new();
        for _ in 0..8 {
            let wait =
                budget.record_response(StatusCode::FORBIDDEN, &no_headers, true, now()).unwrap();
            waits.push(between(now(), wait).as_secs());
        }
        assert_eq!(waits, [60, 120, 240, 480, 960, 1920, 3600, 3600]);

        budget.record_response(StatusCode::BAD_GATEWAY, &no_headers, false, now());
        let wait = budget.record_response(StatusCode::FORBIDDEN, &no_headers, true, now()).unwrap();
        assert_eq!(wait, at(3600), "a failure is not a success");

        budget.record_response(StatusCode::NOT_MODIFIED, &no_headers, false, now());
        let wait = budget.record_response(StatusCode::FORBIDDEN, &no_headers, true, now()).unwrap();
        assert_eq!(wait, at(60));
        assert_eq!(budget.throttled_until(now()), Some(at(3600)), "a wait is never shortened");
    }

    #[test]
    fn the_reset_time_is_measured_on_the_servers_clock() {
        let mut budget = Budget::default();
        // The server's clock is an hour ahead.
        let headers = with(rate(0, 3600 + 100), "date", "Sun, 01 Mar 2026 13:00:00 GMT");
        let wait = budget.record_response(StatusCode::FORBIDDEN, &headers, false, now()).unwrap();
        assert_eq!(wait, at(101));
    }

    #[test]
    fn a_late_response_does_not_raise_the_remaining_quota() {
        let mut budget = Budget::default();
        let left = |budget: &Budget| budget.quota(now()).unwrap().remaining;
        for (remaining, reset, expected) in
            [(10, 100, 10), (11, 100, 10), (9, 100, 9), (50, 20, 9), (60, 200, 60)]
        {
            budget.record_response(StatusCode::OK, &rate(remaining, reset), false, now());
            assert_eq!(left(&budget), expected, "{remaining} until {reset}");
        }
    }

    #[rstest]
    #[case(60, false)]
    #[case(6, false)]
    #[case(5, true)]
    #[case(0, false)]
    fn the_budget_is_low_below_a_tenth_of_the_limit(#[case] remaining: u64, #[case] is_low: bool) {
        let mut budget = Budget::default();
        budget.record_response(StatusCode::OK, &rate(remaining, 100), false, now());
        assert_eq!(budget.is_low(now()), is_low);
    }

    #[test]
    fn a_server_without_limits_never_closes() {
        let mut budget = Budget::default();
        budget.record_response(StatusCode::OK, &HeaderMap::new(), false, now());
        assert_eq!((budget.throttled_until(now()), budget.quota(now())), (None, None));
    }

    #[test]
    fn a_new_token_resets_the_quota_but_keeps_the_delay() {
        let mut budget = Budget::default();
        budget.record_response(StatusCode::OK, &rate(0, 100), false, now());
        budget.reset_for_new_token();
        assert_eq!(budget.throttled_until(now()), None);

        budget.record_response(
            StatusCode::FORBIDDEN,
            &headers(&[("retry-after", "30")]),
            false,
            now(),
        );
        budget.reset_for_new_token();
        assert_eq!(budget.throttled_until(now()), Some(at(30)));
    }
}
