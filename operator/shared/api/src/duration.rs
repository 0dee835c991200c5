//! Durations as users write them: `30m`, `1h30m`, `45s`.

use std::{
    fmt::{self, Write as _},
    str::FromStr,
};

use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A unit of time, such as the `m` in `30m`.
struct Unit {
    letter: char,
    seconds: u64,
}

/// The units, in the order in which they are written.
const UNITS: [Unit; 3] = [
    Unit { letter: 'h', seconds: 3600 },
    Unit { letter: 'm', seconds: 60 },
    Unit { letter: 's', seconds: 1 },
];
/// The most digits before a unit, as in [`Duration::PATTERN`].
const MAX_DIGITS: usize = 7;

/// A duration in whole seconds, written as hours, minutes and seconds in that order, each at most
/// once: `90s`, `30m`, `1h30m`, `0s`.
///
/// The syntax is a subset of Go's `time.ParseDuration` and CEL's `duration()`, so CRD rules can
/// compare durations. It displays in normalized form: `90m` becomes `1h30m`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Duration(u64);

/// Text that is not a valid [`Duration`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("read {text:?} as a duration: expected hours, minutes and seconds such as 30m or 1h30m")]
pub struct InvalidDuration {
    text: String,
}

impl Duration {
    /// The pattern for CRDs, with up to seven digits per unit.
    pub(crate) const PATTERN: &str = "^([0-9]{1,7}h)?([0-9]{1,7}m)?([0-9]{1,7}s)?$";
    /// The length of `0s`. The schema needs it, because the pattern also matches an empty text.
    const MIN_LENGTH: usize = 2;
    /// The longest text that [`Self::PATTERN`] matches.
    pub(crate) const MAX_LENGTH: usize = 24;

    /// Creates a duration from seconds.
    pub const fn from_secs(seconds: u64) -> Self {
        Self(seconds)
    }

    /// Returns the duration in seconds.
    pub const fn as_secs(self) -> u64 {
        self.0
    }
}

impl From<Duration> for std::time::Duration {
    fn from(duration: Duration) -> Self {
        Self::from_secs(duration.0)
    }
}

impl fmt::Display for Duration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0 == 0 {
            return f.pad("0s");
        }

        let mut text = String::new();
        let mut rest = self.0;
        for unit in UNITS {
            let count = rest / unit.seconds;
            rest %= unit.seconds;
            if count > 0 {
                write!(text, "{count}{}", unit.letter)?;
            }
        }
        f.pad(&text)
    }
}

impl FromStr for Duration {
    type Err = InvalidDuration;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match parse_seconds(text) {
            Some(seconds) => Ok(Self(seconds)),
            None => Err(InvalidDuration { text: crate::limits::excerpt(text) }),
        }
    }
}

fn parse_seconds(text: &str) -> Option<u64> {
    let mut seconds = 0;
    let mut rest = text;
    for unit in UNITS {
        let Some((digits, after_unit)) = rest.split_once(unit.letter) else { continue };
        if digits.len() > MAX_DIGITS || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
            return None;
        }

        let count: u64 = digits.parse().ok()?;
        seconds += count * unit.seconds;
        rest = after_unit;
    }

    if rest.is_empty() && !text.is_empty() { Some(seconds) } else { None }
}

impl Serialize for Duration {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Duration {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        crate::values::deserialize_str(deserializer)
    }
}

impl schemars::JsonSchema for Duration {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> std::borrow::Cow<'static, str> {
        "Duration".into()
    }

    fn json_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
        schemars::json_schema!({
            "type": "string",
            "minLength": Self::MIN_LENGTH,
            "maxLength": Self::MAX_LENGTH,
            "pattern": Self::PATTERN,
        })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use rstest::rstest;

    use super::Duration;

    #[rstest]
    #[case("0s", 0, "0s")]
    #[case("0h0m0s", 0, "0s")]
    #[case("45s", 45, "45s")]
    #[case("30m", 1800, "30m")]
    #[case("90m", 5400, "1h30m")]
    #[case("1h30m", 5400, "1h30m")]
    #[case("1h1s", 3601, "1h1s")]
    #[case("007s", 7, "7s")]
    #[case("9999999h", 35_999_996_400, "9999999h")]
    fn a_duration_reads_and_prints_in_its_shortest_form(
        #[case] text: &str,
        #[case] seconds: u64,
        #[case] printed: &str,
    ) {
        let duration: Duration = text.parse().unwrap();
        assert_eq!(duration.as_secs(), seconds);
        assert_eq!(duration.to_string(), printed);
    }

    #[rstest]
    #[case("")]
    #[case("30")]
    #[case("m")]
    #[case("-1m")]
    #[case("+1m")]
    #[case("1.5h")]
    #[case("1d")]
    #[case("1ms")]
    #[case("1s1m")]
    #[case("1m1m")]
    #[case(" 1m")]
    #[case("1m ")]
    #[case("12345678s")]
    #[case("99999999999999999999999999h")]
    #[case("1e400h")]
    #[case("１m")]
    fn invalid_duration_is_rejected(#[case] text: &str) {
        text.parse::<Duration>().unwrap_err();
    }

    proptest! {
        #[test]
        fn printed_duration_parses_back(seconds in 0_u64..36_000_000_000) {
            let duration = Duration::from_secs(seconds);
            prop_assert_eq!(duration.to_string().parse::<Duration>().unwrap(), duration);
        }

        #[test]
        fn parsing_never_panics(text in ".{0,40}") {
            drop(text.parse::<Duration>());
        }
    }
}
