//! Parses durations as Go programs write them, and as kubectl and Helm accept them.
//!
//! kube has such a parser too, but it panics on `1m-5s` and on huge values.

use std::time::Duration;

/// Go's limit, about 292 years. Much more would overflow a deadline.
const LONGEST: Duration = Duration::from_nanos(i64::MAX.unsigned_abs());

#[derive(Debug, thiserror::Error)]
pub enum InvalidDuration {
    #[error("{0:?} is not a duration such as 30s, 5m or 1h30m")]
    Syntax(String),
    #[error("{0:?} is too long; use a duration such as 30s, 5m or 1h30m")]
    TooLong(String),
}

/// Parses a Go duration such as `10s`, `1m30s` or `500ms`. A bare number means seconds.
pub fn parse(text: &str) -> Result<Duration, InvalidDuration> {
    let is_bare_number = text.bytes().all(|byte| byte.is_ascii_digit());
    let seconds = if is_bare_number { text.parse().ok() } else { add_up_seconds(text) };
    let seconds = seconds.ok_or_else(|| InvalidDuration::Syntax(text.to_owned()))?;

    match Duration::try_from_secs_f64(seconds) {
        Ok(duration) if duration <= LONGEST => Ok(duration),
        _ => Err(InvalidDuration::TooLong(text.to_owned())),
    }
}

/// Adds up one or more numbers, each of which is followed by its unit.
fn add_up_seconds(text: &str) -> Option<f64> {
    let mut total = 0.0;
    let mut rest = text;
    loop {
        let number_end = rest.find(|char: char| !char.is_ascii_digit() && char != '.')?;
        let (number, tail) = rest.split_at(number_end);
        let number: f64 = number.parse().ok()?;

        let unit_end = tail.find(|char: char| !char.is_alphabetic()).unwrap_or(tail.len());
        let (unit, tail) = tail.split_at(unit_end);
        total += match unit {
            "ns" => number / 1e9,
            // Go accepts both the micro sign and the Greek letter mu, which look the same.
            "us" | "µs" | "μs" => number / 1e6,
            "ms" => number / 1e3,
            "s" => number,
            "m" => number * 60.0,
            "h" => number * 3600.0,
            _ => return None,
        };

        if tail.is_empty() {
            return Some(total);
        }
        rest = tail;
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case("10s", 10_000)]
    #[case("1m30s", 90_000)]
    #[case("1.5h", 5_400_000)]
    #[case("500ms", 500)]
    #[case("2500µs", 2)]
    #[case("0", 0)]
    #[case("7", 7_000)]
    fn a_duration_is_read_as_go_does(#[case] text: &str, #[case] milliseconds: u128) {
        assert_eq!(parse(text).unwrap().as_millis(), milliseconds);
    }

    #[rstest]
    fn text_that_is_not_a_duration_is_refused(
        #[values("", "x", "1y", "-1s", "1m-5s", "s", "1e400s", "1..s", "1.5")] text: &str,
    ) {
        assert!(matches!(parse(text), Err(InvalidDuration::Syntax(_))));
    }

    #[rstest]
    fn a_duration_beyond_the_limit_of_go_is_refused(
        #[values("18446744073709551615", "2562048h", "99999999999999999999999h")] text: &str,
    ) {
        assert!(matches!(parse(text), Err(InvalidDuration::TooLong(_))));
    }
}
