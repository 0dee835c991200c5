//! Guesses whether a number in a tag is a counter, a date or a commit hash. Only numbers of the same kind
//! can be compared: a date is higher than any release number, and an all-digit commit hash is higher than
//! most dates.

use std::ops::RangeInclusive;

/// A number with fewer digits is not a commit hash, and may look like a date by coincidence.
const LONG: usize = 7;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Kind {
    meaning: Meaning,
    /// The number of digits, but at least 3, so that all counters below 1,000 have the same kind.
    digits: usize,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Meaning {
    Count,
    /// It starts with a year of four digits.
    Date,
    /// It starts with a year of two digits.
    ShortDate,
    UnixTime,
    Commit,
}

impl Kind {
    pub fn of(number: u128) -> Self {
        if number < 1_000 {
            return Self { meaning: Meaning::Count, digits: 3 };
        }
        let text = number.to_string();
        let (digits, starts) = (text.len(), |with: &[RangeInclusive<u8>]| starts_with(&text, with));
        let meaning = match digits {
            4 | 6 | 8 | 10 | 12.. if starts(&[20..=20, 0..=99, 1..=12, 1..=31, 0..=23]) => {
                Meaning::Date
            }
            4 | 6 | 8 | 10 | 12 if starts(&[15..=39, 1..=12, 1..=31, 0..=23]) => Meaning::ShortDate,
            10 | 13 if starts(&[10..=40]) => Meaning::UnixTime,
            _ if has_commit_length(digits) => Meaning::Commit,
            _ => Meaning::Count,
        };
        Self { meaning, digits }
    }

    /// The kinds of a version's numbers, followed by those of the build numbers in its suffix.
    pub(super) fn of_all(numbers: &[u128], builds: &[u128]) -> Vec<Self> {
        let mut has_date = false;
        let places = numbers.iter().enumerate().chain(builds.iter().map(|build| (2, build)));
        let kinds = places.map(|(place, number)| {
            let kind = Self::of(*number);
            // A short number late in the version is a counter, even if it looks like a date, as `2048` and
            // `2310` do.
            let is_count = match (kind.digits, kind.meaning) {
                (..LONG, _) if has_date => true,
                (4, Meaning::Date) => place > 2,
                (4, Meaning::ShortDate) => place > 1,
                _ => false,
            };
            let kind = if is_count { Self { meaning: Meaning::Count, ..kind } } else { kind };
            has_date |= kind.is_date();
            kind
        });
        kinds.collect()
    }

    fn is_date(self) -> bool {
        matches!(self.meaning, Meaning::Date | Meaning::ShortDate | Meaning::UnixTime)
    }

    pub fn is_commit(self) -> bool {
        self.meaning == Meaning::Commit
    }

    /// Whether it is too long to be anything but a date or a build number.
    pub(super) fn is_long(self) -> bool {
        self.digits >= LONG
    }

    /// Whether the two numbers can stand in the same position in versions of one numbering scheme. `leads`
    /// says that this position is the first of several.
    pub fn goes_with(self, other: Self, leads: bool) -> bool {
        let are_short = !self.is_long() && !other.is_long();
        if self.is_date() || other.is_date() {
            // A counter can reach values that look like dates, such as 2026 and 260101.
            self == other || (self.digits == other.digits && are_short && !leads)
        } else {
            are_short || self.digits == other.digits
        }
    }

    /// Whether one of the two is a date, and the other cannot belong to the same numbering scheme.
    pub(super) fn differs_by_date(self, other: Self, leads: bool) -> bool {
        (self.is_date() || other.is_date()) && !self.goes_with(other, leads)
    }
}

/// The lengths that tools give a commit hash.
pub(super) fn has_commit_length(digits: usize) -> bool {
    matches!(digits, 7..=10 | 12 | 40)
}

/// Whether each pair of digits is in its range, as far as the text goes.
fn starts_with(text: &str, ranges: &[RangeInclusive<u8>]) -> bool {
    let pair = |index: usize| text.get(2 * index..2 * index + 2)?.parse().ok();
    ranges.iter().enumerate().all(|(index, range)| pair(index).is_none_or(|n| range.contains(&n)))
}
