//! Formats ages as kubectl does (apimachinery's `HumanDuration`), with at most two units.

use jiff::{SignedDuration, Timestamp};

const MINUTE: i64 = 60;
const HOUR: i64 = 60 * MINUTE;
const DAY: i64 = 24 * HOUR;
const YEAR: i64 = 365 * DAY;

/// Formats the time from `since` to `now`.
pub fn format_between(since: Timestamp, now: Timestamp) -> String {
    format_duration(now.duration_since(since))
}

/// Formats a duration, such as `41s`, `6m30s`, `3d4h` or `212d`.
pub fn format_duration(length: SignedDuration) -> String {
    let seconds = length.as_secs();
    match seconds {
        // Tolerate one second of clock skew between machines.
        ..-1 => "<invalid>".to_owned(),
        -1 => "0s".to_owned(),
        _ if seconds < 2 * MINUTE => format!("{seconds}s"),
        _ if seconds < 10 * MINUTE => two_units(seconds / MINUTE, 'm', seconds % MINUTE, 's'),
        _ if seconds < 3 * HOUR => format!("{}m", seconds / MINUTE),
        _ if seconds < 8 * HOUR => two_units(seconds / HOUR, 'h', seconds / MINUTE % 60, 'm'),
        _ if seconds < 2 * DAY => format!("{}h", seconds / HOUR),
        _ if seconds < 8 * DAY => two_units(seconds / DAY, 'd', seconds / HOUR % 24, 'h'),
        _ if seconds < 2 * YEAR => format!("{}d", seconds / DAY),
        _ if seconds < 8 * YEAR => two_units(seconds / YEAR, 'y', seconds / DAY % 365, 'd'),
        _ => format!("{}y", seconds / YEAR),
    }
}

/// Formats two counts with their units, and leaves out the second if it is zero.
fn two_units(major: i64, major_unit: char, minor: i64, minor_unit: char) -> String {
    if minor == 0 {
        format!("{major}{major_unit}")
    } else {
        format!("{major}{major_unit}{minor}{minor_unit}")
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    // The table of apimachinery's own test of HumanDuration.
    #[rstest]
    #[case(-2, "<invalid>")]
    #[case(-1, "0s")]
    #[case(0, "0s")]
    #[case(1, "1s")]
    #[case(70, "70s")]
    #[case(119, "119s")]
    #[case(190, "3m10s")]
    #[case(600, "10m")]
    #[case(2820, "47m")]
    #[case(3 * HOUR, "3h")]
    #[case(3 * HOUR + 5 * MINUTE, "3h5m")]
    #[case(8 * HOUR, "8h")]
    #[case(47 * HOUR, "47h")]
    #[case(2 * DAY, "2d")]
    #[case(7 * DAY + 23 * HOUR, "7d23h")]
    #[case(8 * DAY + HOUR, "8d")]
    #[case(212 * DAY, "212d")]
    #[case(2 * YEAR - 1, "729d")]
    #[case(2 * YEAR, "2y")]
    #[case(2 * YEAR + DAY, "2y1d")]
    #[case(8 * YEAR, "8y")]
    #[case(9 * YEAR + 100 * DAY, "9y")]
    fn ages_are_formatted_as_in_kubectl(#[case] seconds: i64, #[case] expected: &str) {
        assert_eq!(format_duration(SignedDuration::from_secs(seconds)), expected);
    }
}
