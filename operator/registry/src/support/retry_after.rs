//! Parses `Retry-After` in all the formats that servers send.

use std::time::Duration;

use belay_clock::between;
use http::{HeaderMap, header};
use jiff::Timestamp;

/// The minimum delay. Some registries ask for microseconds.
pub const MIN_DELAY: Duration = Duration::from_secs(1);
/// The maximum delay. A server that asks for more is retried after this long.
pub const MAX_DELAY: Duration = Duration::from_hours(24);
/// How much of a response body is searched for a delay.
const MAX_SEARCHED_BYTES: usize = 4096;

/// Parses the header: seconds, an HTTP date, or a Go duration with a single unit.
pub fn in_headers(headers: &HeaderMap, now: Timestamp) -> Option<Duration> {
    let text = headers.get(header::RETRY_AFTER)?.to_str().ok()?.trim();
    parse(text, now).map(|wait| wait.clamp(MIN_DELAY, MAX_DELAY))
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
    if let Some(seconds) = parse_unsigned(text) {
        return Some(Duration::from_secs(seconds));
    }
    if let Ok(time) = jiff::fmt::rfc2822::parse(text) {
        return Some(between(now, time.timestamp()));
    }
    if is_out_of_range(text) {
        return Some(MAX_DELAY);
    }
    parse_go_duration(text)
}

/// Parses a duration with a single unit, such as `1.5s`.
fn parse_go_duration(text: &str) -> Option<Duration> {
    let unit_start =
        text.find(|character: char| !character.is_ascii_digit() && character != '.')?;
    let (number, unit) = text.split_at(unit_start);
    let number: f64 = number.parse().ok()?;
    let seconds = match unit {
        "ns" => number / 1e9,
        // Go accepts both the micro sign and the Greek letter mu, which look the same.
        "us" | "µs" | "μs" => number / 1e6,
        "ms" => number / 1e3,
        "s" => number,
        "m" => number * 60.0,
        "h" => number * 3600.0,
        _ => return None,
    };
    Some(Duration::try_from_secs_f64(seconds).unwrap_or(MAX_DELAY))
}

/// Parses an unsigned integer, saturating on overflow.
pub fn parse_unsigned(text: &str) -> Option<u64> {
    if text.is_empty() || !text.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    Some(text.parse().unwrap_or(u64::MAX))
}

/// Whether `text` is a date beyond jiff's range, such as the end of the year 9999. Such a date asks
/// for a long delay, so it must not be ignored as malformed.
fn is_out_of_range(text: &str) -> bool {
    // Drop the weekday, which would be wrong for the substituted year.
    let date = text.split_once(',').map_or(text, |(_, date)| date);
    let mut words: Vec<&str> = date.split_whitespace().collect();
    let [_day, _month, year, ..] = &mut words[..] else { return false };
    if parse_unsigned(year).is_none_or(|year| year < 9999) {
        return false;
    }

    // If the date is valid with an earlier year, only its year was the problem.
    *year = "9998";
    jiff::fmt::rfc2822::parse(&words.join(" ")).is_ok()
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
    #[case("Sun, 01 Mar 12026 12:00:30 GMT", Some(86_400.0))]
    #[case("01 Mar 99999999999999999999 12:00:30 GMT", Some(86_400.0))]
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

    #[test]
    fn the_date_of_an_answer_is_read() {
        let mut headers = HeaderMap::new();
        assert_eq!(parse_date_header(&headers), None);
        headers.insert(header::DATE, HeaderValue::from_static("Sun, 01 Mar 2026 12:00:00 GMT"));
        assert_eq!(parse_date_header(&headers), Some("2026-03-01T12:00:00Z".parse().unwrap()));
    }
}
