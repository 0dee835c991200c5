//! The shape of an image tag. A repository holds far more than releases: variants, floating tags
//! such as `1.6`, and builds of branches. Only a tag of the running tag's shape can follow it.

use super::{Versions, form::own_version};
use crate::version::{Kind, TagParts, TagPattern, TagTemplate, Version};

/// The parts of a tag that stay the same from one version to the next. In `v1.6.0-debian-12-r4`,
/// that is everything except `1.6.0` and `4`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Shape {
    /// Whether the tag has the `v` that the pattern leaves optional; `None` for either.
    has_v: Option<bool>,
    product: String,
    /// How many numbers the version has; `None` for any two or more.
    count: Option<usize>,
    /// The kinds of those numbers, and then of the build numbers.
    kinds: Vec<Kind>,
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
    pub(super) fn of(tag: &str, pattern: &TagPattern) -> Option<(Self, Version)> {
        let (shape, version) = Self::of_version(pattern.version_of(tag)?, pattern)?;
        Some((Self { has_v: Some(tag.starts_with('v')), ..shape }, version))
    }

    fn of_version(text: &str, pattern: &TagPattern) -> Option<(Self, Version)> {
        let parts = TagParts::of(text)?;
        let version = parts.version()?;
        if version.is_only_a_commit(pattern) {
            return None;
        }

        let count = parts.numbers.split(['.', '-']).count();
        let (suffix, kinds) = version.without_build(pattern).shape(count);
        let product = version.product().to_owned();
        Some((Self { has_v: None, product, count: Some(count), kinds, suffix }, version))
    }

    /// Returns the shape that a tag needs to follow the running `image_tag`, and the running
    /// version if the tag has one. If it has none, like `latest`, any plain version can follow.
    pub(super) fn after(
        image_tag: &str,
        pattern: &TagPattern,
        template: Option<&TagTemplate>,
    ) -> (Self, Option<Version>) {
        let direct = pattern.version_of(image_tag);
        let text = match template {
            None => direct.map(ToOwned::to_owned),
            Some(template) => template.version_in(image_tag, pattern).filter(|text| {
                Version::find(text).is_some_and(|version| version.variant().is_empty())
            }),
        };

        // If the running tag does not match, the annotations ask for a different variant, so use
        // the running version without its variant.
        let without_variant = || own_version(image_tag, &Versions::default(), pattern, false);
        let text = text.or_else(|| Some(without_variant()?.text));
        let Some((shape, version)) = text.and_then(|text| Self::of_version(&text, pattern)) else {
            return (Self::default(), None);
        };
        let has_v = direct.is_some().then(|| image_tag.starts_with('v'));
        (Self { has_v, ..shape }, Some(version))
    }

    /// How many numbers the version has.
    pub(super) fn count(&self) -> usize {
        self.count.unwrap_or_default()
    }

    /// `None` if `tag` can follow a tag of this shape.
    pub(super) fn difference(&self, tag: &Self) -> Option<Difference> {
        let is_dotted = |shape: &Self| shape.count.is_none_or(|count| count > 1);
        if self.product != tag.product || is_dotted(self) != is_dotted(tag) {
            return Some(Difference::Unrelated);
        }

        let same_length = self.count.is_none() || self.count == tag.count;
        let same_suffix = self.suffix == tag.suffix;
        let shared =
            if same_length && same_suffix { usize::MAX } else { self.count().min(tag.count()) };
        let mut pairs = self.kinds.iter().zip(&tag.kinds).take(shared).enumerate();
        let same_scheme =
            pairs.all(|(place, (own, other))| own.goes_with(*other, place == 0 && is_dotted(self)));
        let same_variant = same_suffix && self.has_v.is_none_or(|has_v| tag.has_v == Some(has_v));
        let words = |shape: &Self| {
            shape.suffix.replace(|character: char| !character.is_ascii_alphabetic(), "")
        };

        Some(match (same_variant, same_scheme, same_length) {
            (true, true, true) => return None,
            (true, false, _) => Difference::Scheme,
            (true, true, false) => Difference::Length,
            (false, true, true) if tag.suffix.contains('@') && !self.suffix.contains('@') => {
                Difference::Commit
            }
            (false, true, true) if !same_suffix && words(self) == words(tag) => {
                Difference::VariantNumber
            }
            (false, true, true) => Difference::Variant,
            (false, ..) => Difference::Unrelated,
        })
    }
}
