//! Parses `Retry-After` in all the formats that servers send.

use std::time::{Duration, SystemTime};

use belay_clock::between;
use belay_connect::duration::{self, InvalidDuration};
use http::{HeaderMap, header};
use jiff::Timestamp;

/// The minimum delay. Some registries ask for microseconds.
pub const MIN_DELAY: Duration = Duration::from_secs(1);
/// The maximum delay. A server that asks for more is retried after this long.
pub const MAX_DELAY: Duration = Duration::from_hours(24);
/// How much of a response body is searched for a delay.
const MAX_SEARCHED_BYTES: usize = 4096;

/// Parses the header: seconds, an HTTP date, or a Go duration.
pub fn in_headers(headers: &HeaderMap, now: Timestamp) -> Option<Duration> {
    let text = headers.get(header::RETRY_AFTER)?.to_str().ok()?.trim();
    parse(text, now).map(|wait| wait.clamp(MIN_DELAY, MAX_DELAY))
}

/// Parses Discord's own header. Its `Retry-After` is in milliseconds, unless the address names a
/// recent version of its API.
pub fn until_reset(headers: &HeaderMap) -> Option<Duration> {
    let seconds = headers.get("x-ratelimit-reset-after")?.to_str().ok()?.parse().ok()?;
    Some(Duration::try_from_secs_f64(seconds).ok()?.clamp(MIN_DELAY, MAX_DELAY))
}

/// Finds a delay that a registry puts in the response body, such as `retry-after: 880.5µs, …`.
pub fn in_body(body: &[u8], now: Timestamp) -> Option<Duration> {
    let start = body.get(..MAX_SEARCHED_BYTES).unwrap_or(body);
    let text = String::from_utf8_lossy(start).to_ascii_lowercase();
    let (_, rest) = text.split_once("retry-after:")?;
    let value = rest.trim_start().split([',', '"', ' ', '\n', '}']).next()?;
    parse(value, now).map(|wait| wait.clamp(MIN_DELAY, MAX_DELAY))
}

fn parse(text: &str, now: Timestamp) -> Option<Duration> {
    if let Ok(time) = httpdate::parse_http_date(text) {
        return Some(time.duration_since(SystemTime::from(now)).unwrap_or_default());
    }
    // HTTP allows only `GMT`, but some servers write an offset such as `+0000`.
    if let Ok(time) = jiff::fmt::rfc2822::parse(text) {
        return Some(between(now, time.timestamp()));
    }

    match duration::parse(text) {
        Ok(delay) => Some(delay),
        Err(InvalidDuration::TooLong(_)) => Some(MAX_DELAY),
        Err(InvalidDuration::Syntax(_)) => None,
    }
}

/// Parses an unsigned integer, saturating on overflow.
pub fn parse_unsigned(text: &str) -> Option<u64> {
    if text.is_empty() || !text.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    Some(text.parse().unwrap_or(u64::MAX))
}

/// Parses the `Date` header. Other times in the response are relative to it.
pub fn parse_date_header(headers: &HeaderMap) -> Option<Timestamp> {
    let text = headers.get(header::DATE)?.to_str().ok()?;
    jiff::fmt::rfc2822::parse(text).ok().map(|time| time.timestamp())
}

#[cfg(test)]
mod tests {
    use http::HeaderValue;
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case("17", Some(17.0))]
    #[case(" 17 ", Some(17.0))]
    #[case("0", Some(1.0))]
    #[case("880us", Some(1.0))]
    #[case("1500ms", Some(1.5))]
    #[case("2m", Some(120.0))]
    #[case("Sun, 01 Mar 2026 12:00:30 GMT", Some(30.0))]
    #[case("Sun, 01 Mar 2026 11:00:00 GMT", Some(1.0))]
    #[case("99999999999", Some(86_400.0))]
    #[case("99999999999999999999999", Some(86_400.0))]
    #[case("99999999999999999999999h", Some(86_400.0))]
    #[case("Fri, 31 Dec 9999 23:59:59 GMT", Some(86_400.0))]
    #[case("Sunday, 01-Mar-26 12:00:30 GMT", Some(30.0))]
    #[case("Sun, 01 Mar 2026 13:00:30 +0100", Some(30.0))]
    #[case("Sun, 01 Mar 12026 12:00:30 GMT", None)]
    #[case("Sun, 01 Mar soon 12:00:30 GMT", None)]
    #[case("Fri, 31 Dec 9999", None)]
    #[case("Fri, 31 Foo 9999 23:59:59 GMT", None)]
    #[case("1e400s", None)]
    #[case("soon", None)]
    #[case("-1", None)]
    #[case("", None)]
    fn a_wait_is_read_in_each_form_and_kept_within_bounds(
        #[case] text: &str,
        #[case] seconds: Option<f64>,
    ) {
        let now: Timestamp = "2026-03-01T12:00:00Z".parse().unwrap();
        let mut headers = HeaderMap::new();
        headers.insert(header::RETRY_AFTER, HeaderValue::from_str(text).unwrap());
        assert_eq!(in_headers(&headers, now), seconds.map(Duration::from_secs_f64));
    }

    #[rstest]
    #[case(r#"{"errors":[{"message":"retry-after: 880.5µs, allowed: 44000/minute"}]}"#, Some(1))]
    #[case("Retry-After: 30", Some(30))]
    #[case("too many requests", None)]
    #[case("retry-after: soon", None)]
    #[case("", None)]
    fn a_delay_in_a_response_body_is_read(#[case] body: &str, #[case] seconds: Option<u64>) {
        let now: Timestamp = "2026-03-01T12:00:00Z".parse().unwrap();
        assert_eq!(in_body(body.as_bytes(), now), seconds.map(Duration::from_secs));
    }

    #[rstest]
    #[case("2.5", Some(2.5))]
    #[case("0.1", Some(1.0))]
    #[case("-1", None)]
    #[case("NaN", None)]
    fn the_time_until_a_reset_is_read(#[case] text: &'static str, #[case] seconds: Option<f64>) {
        let mut headers = HeaderMap::new();
        headers.insert("x-ratelimit-reset-after", HeaderValue::from_static(text));
        assert_eq!(until_reset(&headers), seconds.map(Duration::from_secs_f64));
    }

    #[test]
    fn the_date_of_an_answer_is_read() {
        let mut headers = HeaderMap::new();
        assert_eq!(parse_date_header(&headers), None);
        headers.insert(header::DATE, HeaderValue::from_static("Sun, 01 Mar 2026 12:00:00 GMT"));
        assert_eq!(parse_date_header(&headers), Some("2026-03-01T12:00:00Z".parse().unwrap()));
    }
}
