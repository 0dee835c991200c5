//! The shape of an image tag. A repository holds far more than releases: variants, short tags such
//! as `1.6`, and builds of branches. Only a tag of the running tag's shape can follow it.

use super::{
    Versions,
    image_version::{ImageVersion, KnownSuffixes},
};
use crate::version::{NumberKind, Numbering, TagParts, TagPattern, TagTemplate, Version};

/// The parts of a tag that stay the same from one version to the next. In `v1.6.0-debian-12-r4`,
/// that is everything except `1.6.0` and `4`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Shape {
    /// Whether the tag has the `v` that the pattern leaves optional; `None` for either.
    has_v: Option<bool>,
    /// The name before the version, such as `cli` in `cli-v3.0.0`. It may be empty.
    product: String,
    /// How many numbers the version has; `None` for any two or more.
    number_count: Option<usize>,
    /// The kinds of those numbers, and then of the build numbers.
    kinds: Vec<NumberKind>,
    /// The suffix without a prerelease, with `#` for each build number and `@` for a commit.
    suffix: String,
}

/// Why a tag cannot follow the running one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Difference {
    /// `1.6.0-jdk21` beside `1.6.0-jdk17`.
    VariantNumber,
    /// `1.7.0-slim` or `v1.7.0` beside `1.6.0`.
    Variant,
    /// `1.20260101.0` beside `1.6.0`.
    Scheme,
    /// `1.7` beside `1.6.0`.
    Length,
    /// `1.7.0-4f1c9a2` beside `1.6.0`.
    Commit,
    /// The tag does not resemble the running one at all.
    Unrelated,
}

impl Shape {
    /// The shape and the version of a tag that matches the pattern.
    pub(super) fn parse(tag: &str, pattern: &TagPattern) -> Option<(Self, Version)> {
        let (shape, version) = Self::parse_version(pattern.version_of(tag)?, pattern)?;
        Some((Self { has_v: Some(tag.starts_with('v')), ..shape }, version))
    }

    fn parse_version(text: &str, pattern: &TagPattern) -> Option<(Self, Version)> {
        let parts = TagParts::parse(text)?;
        let version = parts.version()?;
        // Commits have no order, so such a tag is not a version.
        if version.is_only_a_commit(pattern) {
            return None;
        }

        let count = parts.numbers.split(['.', '-']).count();
        let Numbering { kinds, suffix } = version.without_build(pattern).numbering(count);
        let product = version.product().to_owned();
        Some((Self { has_v: None, product, number_count: Some(count), kinds, suffix }, version))
    }

    /// Returns the shape that a tag needs to follow the running `image_tag`, and the running
    /// version if the tag has one. If it has none, like `latest`, any plain version can follow.
    pub(super) fn required_after(
        image_tag: &str,
        pattern: &TagPattern,
        template: Option<&TagTemplate>,
    ) -> (Self, Option<Version>) {
        let matched = pattern.version_of(image_tag);
        let text = match template {
            None => matched.map(ToOwned::to_owned),
            // The template must account for the whole variant. If one is left over, as `-alpine` is
            // with the template `{version}`, the running tag does not match the template.
            Some(template) => template.version_in(image_tag, pattern).filter(|text| {
                Version::find(text).is_some_and(|version| version.variant().is_empty())
            }),
        };

        // If the running tag does not match, the annotations ask for a different variant, so use
        // the running version without its variant.
        let text = text.or_else(|| version_without_variant(image_tag, pattern));
        let Some((shape, version)) = text.and_then(|text| Self::parse_version(&text, pattern))
        else {
            return (Self::default(), None);
        };

        let has_v = if matched.is_some() { Some(image_tag.starts_with('v')) } else { None };
        (Self { has_v, ..shape }, Some(version))
    }

    /// How many numbers the version has.
    pub(super) fn number_count(&self) -> usize {
        self.number_count.unwrap_or_default()
    }

    /// How `tag` differs from this shape. Returns `None` if it can follow a tag of this shape.
    pub(super) fn difference(&self, tag: &Self) -> Option<Difference> {
        if self.product != tag.product || self.is_dotted() != tag.is_dotted() {
            return Some(Difference::Unrelated);
        }

        let same_length = self.has_length_of(tag);
        let same_scheme = self.has_scheme_of(tag);
        let same_suffix = self.suffix == tag.suffix;
        let same_v = self.has_v.is_none() || self.has_v == tag.has_v;

        if same_suffix && same_v {
            if !same_scheme {
                return Some(Difference::Scheme);
            }
            return if same_length { None } else { Some(Difference::Length) };
        }

        if !same_scheme || !same_length {
            Some(Difference::Unrelated)
        } else if tag.has_commit() && !self.has_commit() {
            Some(Difference::Commit)
        } else if !same_suffix && self.suffix_letters().eq(tag.suffix_letters()) {
            Some(Difference::VariantNumber)
        } else {
            Some(Difference::Variant)
        }
    }

    fn has_length_of(&self, tag: &Self) -> bool {
        self.number_count.is_none() || self.number_count == tag.number_count
    }

    /// Whether the numbers of both tags are of the same kinds, such as dates.
    fn has_scheme_of(&self, tag: &Self) -> bool {
        // The build numbers can be compared only if everything before them is alike.
        let comparable = if self.has_length_of(tag) && self.suffix == tag.suffix {
            self.kinds.len()
        } else {
            self.number_count().min(tag.number_count())
        };

        let mut pairs = self.kinds.iter().zip(&tag.kinds).take(comparable).enumerate();
        pairs.all(|(index, (kind, other))| {
            let is_major = index == 0 && self.is_dotted();
            kind.is_comparable_with(*other, is_major)
        })
    }

    /// Whether the version has more than one number.
    fn is_dotted(&self) -> bool {
        self.number_count.is_none_or(|count| count > 1)
    }

    fn has_commit(&self) -> bool {
        self.suffix.contains('@')
    }

    fn suffix_letters(&self) -> impl Iterator<Item = char> {
        self.suffix.chars().filter(char::is_ascii_alphabetic)
    }
}

fn version_without_variant(image_tag: &str, pattern: &TagPattern) -> Option<String> {
    let no_releases = Versions::default();
    let suffixes = KnownSuffixes::OfPrereleasesAndBuilds;
    ImageVersion::parse(image_tag, &no_releases, pattern, suffixes).map(|version| version.text)
}
