//! Guesses whether a number in a tag is a counter, a date or a commit hash.
//!
//! Only numbers of the same kind can be compared. A date is higher than any release number, and a
//! commit hash without letters is higher than most dates. So a stray tag `20240105` would otherwise
//! look like an update from `3.2.0`.

use std::ops::RangeInclusive;

/// A number with fewer digits is not a commit hash, and may look like a date by coincidence.
const LONG_DIGITS: usize = 7;
/// All numbers with at most this many digits are counters.
const COUNTER_DIGITS: usize = 3;
const MAX_COUNTER: u128 = 999;
/// A number of this length may be a year, such as `2026`, or a year and a month, such as `2310`.
const SHORTEST_DATE_DIGITS: usize = 4;

/// The positions of the numbers in `MAJOR.MINOR.PATCH`.
const MINOR_POSITION: usize = 1;
const PATCH_POSITION: usize = 2;

/// The values that each pair of digits can have in a date: century, year, month, day and hour.
const DATE: [RangeInclusive<u8>; 5] = [20..=20, 0..=99, 1..=12, 1..=31, 0..=23];
/// The same for a date without a century, which is taken to be between 2015 and 2039.
const SHORT_DATE: [RangeInclusive<u8>; 4] = [15..=39, 1..=12, 1..=31, 0..=23];
/// The first two digits of a Unix time between 2001 and 2099, in seconds or milliseconds.
const UNIX_TIME: [RangeInclusive<u8>; 1] = [10..=40];

/// What a number probably means, and how long it is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NumberKind {
    meaning: Meaning,
    /// The number of digits, but at least 3, so that all counters below 1,000 have the same kind.
    digits: usize,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Meaning {
    Counter,
    /// It starts with a year of four digits.
    Date,
    /// It starts with a year of two digits.
    ShortDate,
    UnixTime,
    Commit,
}

impl NumberKind {
    /// Guesses the kind of a number from its digits alone.
    pub fn guess(number: u128) -> Self {
        if number <= MAX_COUNTER {
            return Self { meaning: Meaning::Counter, digits: COUNTER_DIGITS };
        }

        let text = number.to_string();
        let digits = text.len();
        // A date has two digits for each of its parts, and may end after any of them. A Unix time
        // has 10 digits in seconds, and 13 in milliseconds.
        let meaning = match digits {
            4 | 6 | 8 | 10 | 12.. if pairs_match(&text, &DATE) => Meaning::Date,
            4 | 6 | 8 | 10 | 12 if pairs_match(&text, &SHORT_DATE) => Meaning::ShortDate,
            10 | 13 if pairs_match(&text, &UNIX_TIME) => Meaning::UnixTime,
            _ if has_commit_length(digits) => Meaning::Commit,
            _ => Meaning::Counter,
        };
        Self { meaning, digits }
    }

    /// Whether the number is below 1,000.
    pub fn is_small(self) -> bool {
        self.digits <= COUNTER_DIGITS
    }

    /// The kinds of a version's numbers, followed by those of the build numbers in its suffix.
    pub(super) fn guess_all(numbers: &[u128], builds: &[u128]) -> Vec<Self> {
        let mut kinds = Vec::with_capacity(numbers.len() + builds.len());
        let mut follows_date = false;

        // A build number is judged as if it stood in the position of the patch number.
        let builds = builds.iter().map(|build| (PATCH_POSITION, build));
        for (position, number) in numbers.iter().enumerate().chain(builds) {
            let mut kind = Self::guess(*number);
            if kind.is_counter_at(position, follows_date) {
                kind.meaning = Meaning::Counter;
            }
            follows_date |= kind.is_date();
            kinds.push(kind);
        }
        kinds
    }

    /// Whether the number's position makes it a counter. A short number late in the version is one,
    /// even if it looks like a date, as `2048` and `2310` do.
    fn is_counter_at(self, position: usize, follows_date: bool) -> bool {
        if follows_date && !self.is_long() {
            return true;
        }

        // A year can be the patch number at the latest, and a year with a month the minor number.
        match (self.digits, self.meaning) {
            (SHORTEST_DATE_DIGITS, Meaning::Date) => position > PATCH_POSITION,
            (SHORTEST_DATE_DIGITS, Meaning::ShortDate) => position > MINOR_POSITION,
            _ => false,
        }
    }

    fn is_date(self) -> bool {
        matches!(self.meaning, Meaning::Date | Meaning::ShortDate | Meaning::UnixTime)
    }

    pub fn is_commit(self) -> bool {
        self.meaning == Meaning::Commit
    }

    /// Whether it is too long to be anything but a date or a build number.
    pub(super) fn is_long(self) -> bool {
        self.digits >= LONG_DIGITS
    }

    /// Whether the two numbers can stand in the same position in versions of one numbering scheme.
    /// `is_leading` says that this position is the first of several.
    pub fn is_comparable_with(self, other: Self, is_leading: bool) -> bool {
        let are_short = !self.is_long() && !other.is_long();
        if self.is_date() || other.is_date() {
            // A counter can reach values that look like dates, such as 2026 and 260101. That is not
            // assumed for the first of several numbers, so `9999.1` cannot follow `2026.1`.
            let may_be_one_counter = self.digits == other.digits && are_short && !is_leading;
            self == other || may_be_one_counter
        } else {
            are_short || self.digits == other.digits
        }
    }

    /// Whether one of the two is a date, and the other cannot belong to the same numbering scheme.
    pub(super) fn differs_by_date(self, other: Self, is_leading: bool) -> bool {
        (self.is_date() || other.is_date()) && !self.is_comparable_with(other, is_leading)
    }
}

/// Whether Git or a build tool commonly prints a commit hash with this many digits.
pub(super) fn has_commit_length(digits: usize) -> bool {
    matches!(digits, 7..=10 | 12 | 40)
}

/// Whether each pair of digits is in its range, as far as the text goes.
fn pairs_match(text: &str, ranges: &[RangeInclusive<u8>]) -> bool {
    ranges.iter().enumerate().all(|(index, range)| {
        let Some(pair) = text.get(2 * index..2 * index + 2) else { return true };
        pair.parse().is_ok_and(|pair| range.contains(&pair))
    })
}
