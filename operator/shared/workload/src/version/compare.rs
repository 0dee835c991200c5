//! A parsed version, and how it relates to another one.
//!
//! Sorting is not enough to choose an update. `20240105` sorts above `3.2.0`, and `1.6.8123456`
//! above `1.6.4`, but one is a date and the other may end in a commit. The methods here find such
//! cases, so that Belay does not take them for updates.

use std::{borrow::Cow, fmt};

use super::{
    NumberKind, SuffixForm, TagPattern,
    pattern::COMMIT_PLACEHOLDER,
    suffix::{self, Stage, Token},
};

/// The lowest number that has the seven digits of an abbreviated commit.
const MIN_NUMERIC_COMMIT: u64 = 1_000_000;

/// A version as real projects write it, which is often not semver. Digits are compared numerically
/// wherever they appear. A prerelease sorts below its version, and a build above it.
///
/// Versions compare field by field, so the order of the fields matters.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Version {
    /// The numbers without trailing zeros, so that `1.4` equals `1.4.0`.
    pub(super) numbers: Vec<u64>,
    /// Whether the suffix is that of a prerelease, a variant or a final version.
    pub(super) stage: Stage,
    /// The part between the numbers and any `+`, such as `rc.1`.
    pub(super) suffix: Vec<Token>,
    /// The part after `+`.
    pub(super) build: Vec<Token>,
    /// See [`Self::product`].
    pub(super) product: String,
}

/// How a version is numbered, whatever the values of its numbers are.
pub struct Numbering {
    /// The kinds of the numbers, followed by those of the build numbers.
    pub kinds: Vec<NumberKind>,
    pub suffix: SuffixForm,
}

impl Version {
    /// The name before the version, or empty. It has `{commit}` in place of a commit.
    pub fn product(&self) -> &str {
        &self.product
    }

    /// Whether the suffix looks like a prerelease.
    pub fn is_prerelease(&self) -> bool {
        self.stage == Stage::Prerelease
    }

    /// Whether the version has no suffix, or only a build suffix.
    pub fn is_final(&self) -> bool {
        self.stage == Stage::Final
    }

    pub fn has_suffix(&self) -> bool {
        !self.suffix.is_empty() || !self.build.is_empty()
    }

    /// The variant in the suffix, such as `alpine` in `1.6.0-rc.1-alpine`. Empty if there is none.
    pub fn variant(&self) -> String {
        join(suffix::variant(&self.suffix))
    }

    /// Returns the version without the number that the pattern's `{build}` matches, because that
    /// number is not part of the variant.
    pub fn without_build(&self, pattern: &TagPattern) -> Cow<'_, Self> {
        let mut version = Cow::Borrowed(self);
        // A number after `+` is stored in `build`, so the suffix does not have it.
        if pattern.has_build() && self.build.is_empty() {
            version.to_mut().suffix.pop();
        }
        version
    }

    /// Returns the version without its suffix. The part after a `+` stays.
    #[must_use]
    pub fn without_suffix(&self) -> Self {
        Self { suffix: Vec::new(), stage: Stage::Final, ..self.clone() }
    }

    /// Describes how the version is numbered, up to its first `count` numbers.
    pub fn numbering(&self, count: usize) -> Numbering {
        let (parts, builds) = suffix::split_builds(&self.suffix);
        let numbers: Vec<_> = (0..count).map(|index| self.number(index).into()).collect();
        Numbering {
            kinds: NumberKind::guess_all(&numbers, &builds),
            suffix: SuffixForm::new(parts),
        }
    }

    /// Whether one of the two versions has a date in a position where the other has none.
    pub fn differs_by_date(&self, other: &Self) -> bool {
        let count = self.numbers.len().max(other.numbers.len());
        let kinds = self.numbering(count).kinds;
        let other_kinds = other.numbering(count).kinds;

        // The kinds of the build numbers come last, and `take` leaves them out.
        let pairs = kinds.into_iter().zip(other_kinds).take(count);
        pairs.enumerate().any(|(position, (kind, other_kind))| {
            let is_leading = position == 0 && count > 1;
            kind.differs_by_date(other_kind, is_leading)
        })
    }

    /// Whether the two suffixes first differ in a number that may count builds, because it does not
    /// follow a known platform such as `jdk`.
    pub fn may_be_build_of(&self, other: &Self) -> bool {
        suffix::may_count_builds(&self.suffix, &other.suffix)
    }

    /// Whether, at the first position where the numbers differ, this version's number may be a
    /// commit. That is so for `1.6.8123456` and `1.6.4`.
    pub fn differs_by_commit(&self, other: &Self, pattern: &TagPattern) -> bool {
        let mut pairs = self.numbers.iter().zip(&other.numbers);
        let Some((number, _)) = pairs.find(|(left, right)| left != right) else { return false };
        self.looks_like_commit(*number, pattern)
    }

    /// Whether what looks like its version is a commit without letters, as in `main-8123456`.
    pub fn is_only_a_commit(&self, pattern: &TagPattern) -> bool {
        matches!(self.numbers[..], [number] if self.looks_like_commit(number, pattern))
    }

    fn looks_like_commit(&self, number: u64, pattern: &TagPattern) -> bool {
        // If the commit or the build has a known place in the tag, this number is something else.
        let has_other_place = pattern.has_commit()
            || pattern.has_build()
            || self.product.contains(COMMIT_PLACEHOLDER);
        !has_other_place && NumberKind::guess(number.into()).is_commit()
    }

    /// Whether both have the same major and minor number.
    pub fn is_same_minor_as(&self, other: &Self) -> bool {
        self.major() == other.major() && self.minor() == other.minor()
    }

    /// Whether this version is above `other` if only their first `count` numbers are compared.
    pub fn is_above_in_first_numbers(&self, other: &Self, count: usize) -> bool {
        let numbers = (0..count).map(|index| self.number(index));
        let other_numbers = (0..count).map(|index| other.number(index));
        numbers.gt(other_numbers)
    }

    /// Compares only the numbers, and no suffix.
    pub fn has_higher_numbers_than(&self, other: &Self) -> bool {
        self.is_above_in_first_numbers(other, self.numbers.len())
    }

    pub fn major(&self) -> u64 {
        self.number(0)
    }

    fn minor(&self) -> u64 {
        self.number(1)
    }

    /// Returns the number at `index`, or 0 if the version has fewer numbers.
    pub fn number(&self, index: usize) -> u64 {
        self.numbers.get(index).copied().unwrap_or_default()
    }

    /// Whether the version is one long number, which could be a commit hash without letters. Unlike
    /// [`Self::is_only_a_commit`], this also holds for a date such as `20240105`.
    pub fn may_be_commit(&self) -> bool {
        matches!(self.numbers[..], [number] if number >= MIN_NUMERIC_COMMIT)
    }

    /// Whether the two differ only in their suffixes, or could both be commits. Their order is then
    /// a guess that the publication times must confirm.
    pub fn has_same_numbers_or_is_commit(&self, other: &Self) -> bool {
        self.numbers == other.numbers || (self.may_be_commit() && other.may_be_commit())
    }

    /// Whether the order of the two is a guess. That is so if
    /// [`Self::has_same_numbers_or_is_commit`] holds, unless they differ only in the build numbers
    /// after `+`.
    pub fn is_order_a_guess(&self, other: &Self) -> bool {
        let are_builds = self.numbers == other.numbers
            && self.suffix == other.suffix
            && !self.build.is_empty()
            && !other.build.is_empty()
            && suffix::has_same_words(&join(&self.build), &join(&other.build));
        self.has_same_numbers_or_is_commit(other) && !are_builds
    }

    /// The first three numbers, which are all that a range compares.
    pub fn to_semver(&self) -> semver::Version {
        semver::Version::new(self.major(), self.minor(), self.number(2))
    }

    /// The suffix in a form that semver orders the same way, such as `rc.10` for `-rc10`.
    pub(super) fn dotted_suffix(&self) -> String {
        join(&self.suffix)
    }
}

fn join<'t>(tokens: impl IntoIterator<Item = &'t Token>) -> String {
    tokens.into_iter().map(ToString::to_string).collect::<Vec<_>>().join(".")
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.to_semver().fmt(f)?;

        // `to_semver` has only the first three numbers.
        for number in self.numbers.iter().skip(3) {
            write!(f, ".{number}")?;
        }
        for (separator, tokens) in [('-', &self.suffix), ('+', &self.build)] {
            if !tokens.is_empty() {
                write!(f, "{separator}{}", join(tokens))?;
            }
        }
        Ok(())
    }
}

/// Whether a tag is a version with nothing after it.
pub fn is_plain(tag: &str) -> bool {
    Version::parse(tag).is_some_and(|version| !version.has_suffix())
}
