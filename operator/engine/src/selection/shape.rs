//! The shape of an image tag. A repository holds far more than releases: variants, floating tags such
//! as `1.6`, and builds of branches. Only a tag of the running tag's shape can follow it.

use std::ops::RangeInclusive;

use super::{Versions, form::own_version};
use crate::version::{TagParts, TagPattern, TagTemplate, Version};

/// A number of this length is a date or a commit, not a build number or a major version.
const LONG_NUMBER: usize = 7;

/// The kind of a version's first number. A date is higher than any major version, and a commit that
/// has only digits is higher than most dates.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum FirstNumber {
    Short,
    Year,
    Date { digits: usize },
    Long { digits: usize },
}

impl FirstNumber {
    /// `count` is how many numbers the version has.
    fn of(number: &str, count: usize) -> Self {
        let has = |at, range: RangeInclusive<u32>| {
            number
                .get(at)
                .and_then(|part: &str| part.parse().ok())
                .is_some_and(|n| range.contains(&n))
        };
        let has_year = has(0..4, 2000..=2099);
        match number.len() {
            4 if has_year && count > 1 => Self::Year,
            digits if digits < LONG_NUMBER => Self::Short,
            // Unix time has ten digits, and would change its kind in 2033.
            digits @ (8 | 12..) if has_year && has(4..6, 1..=12) => Self::Date { digits },
            digits => Self::Long { digits },
        }
    }
}

/// What stays the same from one version to the next: all of `v1.6.0-debian-12-r4` but `1.6.0` and `4`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Shape {
    /// Whether the tag has the `v` that the pattern leaves optional; `None` for either.
    has_v: Option<bool>,
    product: String,
    /// How many numbers the version has, and the kind of the first; `None` for any two or more.
    numbers: Option<(usize, FirstNumber)>,
    /// The suffix without a prerelease, with `#` for each build number and commit.
    suffix: String,
}

impl Shape {
    /// The shape and the version of a tag that matches the pattern.
    pub(super) fn of(tag: &str, pattern: &TagPattern) -> Option<(Self, Version)> {
        let (shape, version) = Self::of_version(pattern.version_of(tag)?)?;
        Some((Self { has_v: Some(tag.starts_with('v')), ..shape }, version))
    }

    fn of_version(text: &str) -> Option<(Self, Version)> {
        let parts = TagParts::of(text)?;
        let version = parts.version()?;
        let count = parts.numbers.split(['.', '-']).count();
        let first = FirstNumber::of(parts.numbers.split(['.', '-']).next()?, count);
        let shape = Self {
            has_v: None,
            product: version.product().to_owned(),
            numbers: Some((count, first)),
            suffix: version.suffix_shape(),
        };
        Some((shape, version))
    }

    /// The shape that follows the running tag, and that tag's version if it has one. After a tag such
    /// as `latest` it is any plain version.
    pub(super) fn after(
        image_tag: &str,
        pattern: &TagPattern,
        template: Option<&TagTemplate>,
    ) -> (Self, Option<Version>) {
        let direct = pattern.version_of(image_tag);
        let text = match template {
            None => direct.map(ToOwned::to_owned),
            Some(template) => template
                .version_in(image_tag, pattern)
                .filter(|text| Version::find(text).is_some_and(|one| one.variant().is_empty())),
        };
        // Otherwise the annotations ask for another variant than the one that runs.
        let without_variant = || own_version(image_tag, &Versions::default(), pattern, false);
        let text = text.or_else(|| Some(without_variant()?.text));
        let Some((shape, version)) = text.as_deref().and_then(Self::of_version) else {
            return (Self::default(), None);
        };
        (Self { has_v: direct.map(|_| image_tag.starts_with('v')), ..shape }, Some(version))
    }

    pub(super) fn admits(&self, tag: &Self) -> bool {
        self.has_v.is_none_or(|has_v| tag.has_v == Some(has_v))
            && self.suffix == tag.suffix
            && self.is_same_series(tag)
    }

    /// Whether `tag` differs only in its variant or its `v`, as it does after a project renamed them.
    pub(super) fn resembles(&self, tag: &Self) -> bool {
        let builds = |shape: &Self| shape.suffix.matches('#').count();
        self.is_same_series(tag) && builds(tag) <= builds(self)
    }

    fn is_same_series(&self, tag: &Self) -> bool {
        let is_dotted = tag.numbers.is_some_and(|(count, _)| count > 1);
        self.product == tag.product
            && if self.numbers.is_some() { self.numbers == tag.numbers } else { is_dotted }
    }
}
