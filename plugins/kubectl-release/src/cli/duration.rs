//! Parses durations in the form that kubectl accepts.

use std::time::Duration;

#[derive(Debug, thiserror::Error)]
#[error("{0:?} is not a duration such as 30s, 5m or 1h30m")]
pub(crate) struct InvalidDuration(String);

/// Parses a Go duration such as `10s`, `1m30s` or `500ms`. A bare number means seconds.
pub(crate) fn parse(text: &str) -> Result<Duration, InvalidDuration> {
    let duration = match text.parse() {
        Ok(seconds) => Some(Duration::from_secs(seconds)),
        Err(_) => parse_with_units(text),
    };

    match duration {
        // Go has the same limit, about 292 years. Much more would overflow a deadline.
        Some(duration) if i64::try_from(duration.as_nanos()).is_ok() => Ok(duration),
        _ => Err(InvalidDuration(text.to_owned())),
    }
}

/// Adds up one or more numbers, each of which is followed by its unit.
fn parse_with_units(text: &str) -> Option<Duration> {
    let mut total = Duration::ZERO;
    let mut rest = text;
    loop {
        let number_end = rest.find(|char: char| !char.is_ascii_digit() && char != '.')?;
        let (number, tail) = rest.split_at(number_end);
        let number: f64 = number.parse().ok()?;

        let unit_end = tail.find(|char: char| !char.is_alphabetic()).unwrap_or(tail.len());
        let (unit, tail) = tail.split_at(unit_end);
        let seconds_per_unit = match unit {
            "ms" => 0.001,
            "s" => 1.0,
            "m" => 60.0,
            "h" => 3600.0,
            _ => return None,
        };

        let part = Duration::try_from_secs_f64(number * seconds_per_unit).ok()?;
        total = total.checked_add(part)?;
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
    #[case("0", 0)]
    #[case("7", 7_000)]
    fn a_duration_is_read_as_go_does(#[case] text: &str, #[case] milliseconds: u128) {
        assert_eq!(parse(text).unwrap().as_millis(), milliseconds);
    }

    #[rstest]
    fn text_that_is_not_a_duration_is_refused(
        #[values("", "x", "1y", "-1s", "s", "1e400s", "1..s", "18446744073709551615", "2562048h")]
        text: &str,
    ) {
        parse(text).unwrap_err();
    }
}
