//! The shape of an image tag. A repository holds far more than releases: variants, short tags such
//! as `1.6`, and builds of branches. Only a tag of the running tag's shape can follow it.

use super::{
    Versions,
    edition::{Edition, is_hotfix_word, is_word},
    image_version::{ImageVersion, KnownSuffixes},
};
use crate::version::{
    NumberKind, Numbering, TagParts, TagPattern, TagTemplate, Version, suffix::SEPARATORS,
};

/// Words that mark the build of a branch, of a pull request or of a day.
const NIGHTLY_WORDS: &[&str] = &[
    "nightly",
    "daily",
    "edge",
    "canary",
    "next",
    "unstable",
    "experimental",
    "test",
    "dev",
    "develop",
    "main",
    "master",
    "pr",
];
/// Words after which a pipeline puts the number of its run.
const RUN_WORDS: &[&str] = &["build", "b", "ci", "run"];
/// No platform has a version of this many digits, so such a number counts a pipeline's runs.
const RUN_DIGITS: usize = 5;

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

/// Why a tag cannot follow the running one, from the smallest difference to the largest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Difference {
    /// The same edition on the same operating system: `1.7.0-alpine3.21` beside
    /// `1.6.0-alpine3.20`, or `1.7.0` beside `v1.6.0` or `1.6.0-hotfix`.
    Base,
    /// `1.6.0-jdk21` beside `1.6.0-jdk17`.
    VariantNumber,
    /// The same edition on another system: `1.7.0-bookworm` or `1.7.0` beside `1.6.0-alpine`.
    System,
    /// `1.7.0` beside `1.6.0-fix-login`.
    WithoutFix,
    /// `1.7.0-slim` beside `1.6.0`.
    Variant,
    /// `1.20260101.0` beside `1.6.0`.
    Scheme,
    /// `1.7` beside `1.6.0`.
    Length,
    /// `1.7.0-3` or `1.7.0-hotfix` beside `1.6.0`, which may matter but is no ordinary release.
    Build,
    /// `1.7.0-4f1c9a2`, `1.7.0-20260101` or `1.7.0-nightly` beside `1.6.0`.
    Nightly,
    /// The tag does not resemble the running one at all.
    Unrelated,
}

impl Difference {
    /// Whether such a tag names an ordinary release that is numbered like the running one.
    pub(super) fn is_release(self) -> bool {
        self <= Self::Variant || self == Self::Length
    }
}

impl Shape {
    /// The shape and the version of a tag that matches the pattern.
    pub(super) fn parse(tag: &str, pattern: &TagPattern) -> Option<(Self, Version)> {
        let (shape, version) = Self::parse_version(pattern.version_of(tag)?, pattern)?;
        Some((Self { has_v: Some(tag.starts_with('v')), ..shape }, version))
    }

    /// The shape and the version of a tag, whatever `tag-pattern` is.
    pub(super) fn parse_whole(tag: &str) -> Option<(Self, Version)> {
        Self::parse(tag, &TagPattern::default())
    }

    /// The shape of the whole running tag, if the pattern may spell out its base image or its build
    /// number. No tag matches such a pattern once the publisher has changed that part.
    pub(super) fn with_pattern_text(image_tag: &str, pattern: &TagPattern) -> Option<Self> {
        if *pattern == TagPattern::default() {
            return None;
        }

        let (_, matched) = Self::parse(image_tag, pattern)?;
        let (whole, version) = Self::parse_whole(image_tag)?;
        let may_change = whole.edition().system.is_some() || whole.has_build();
        // A pattern such as `16.{version}-alpine` is meant to leave the higher versions out.
        (may_change && version.to_semver() == matched.to_semver()).then_some(whole)
    }

    /// The version of a tag that differs from this shape at most in its base image's release.
    pub(super) fn successor_version(&self, tag: &str) -> Option<Version> {
        let (shape, version) = Self::parse_whole(tag)?;
        let is_similar = matches!(self.difference(&shape), None | Some(Difference::Base));
        (is_similar && self.has_v == shape.has_v).then_some(version)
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
            // with the template `{version}`, the running tag does not match the template. Neither
            // does a hotfix.
            Some(template) => template.version_in(image_tag, pattern).filter(|text| {
                Version::find(text).is_some_and(|version| version.variant().is_empty())
                    && !text.split(SEPARATORS).any(is_hotfix_word)
            }),
        };

        let parsed = match text {
            Some(text) => Self::parse_version(&text, pattern),
            None => Self::of_other_variant(image_tag, pattern),
        };
        let Some((shape, version)) = parsed else { return (Self::default(), None) };

        let has_v = if matched.is_some() { Some(image_tag.starts_with('v')) } else { None };
        (Self { has_v, ..shape }, Some(version))
    }

    /// If the running tag does not match, the annotations ask for a different variant. Returns the
    /// shape of that, and the running version without its own variant.
    fn of_other_variant(image_tag: &str, pattern: &TagPattern) -> Option<(Self, Version)> {
        let text = version_without_variant(image_tag, pattern)?;
        let (shape, version) = Self::parse_version(&text, pattern)?;
        let Some(suffix) = pattern.first_build_suffix() else { return Some((shape, version)) };

        // With `{build}`, the pattern's suffix is a part of each version, and so of the shape.
        let (shape, _) = Self::parse_version(&format!("{text}{suffix}"), pattern)?;
        Some((shape, version))
    }

    /// How many numbers the version has.
    pub(super) fn number_count(&self) -> usize {
        self.number_count.unwrap_or_default()
    }

    /// How `tag` differs from this shape. Returns `None` if it can follow a tag of this shape.
    pub(super) fn difference(&self, tag: &Self) -> Option<Difference> {
        let same_product = self.product == tag.product;
        let ends_hotfix = is_hotfix_word(&self.product) && tag.product.is_empty();
        if !(same_product || ends_hotfix) || self.is_dotted() != tag.is_dotted() {
            return Some(Difference::Unrelated);
        }

        let same_length = self.has_length_of(tag);
        let same_scheme = self.has_scheme_of(tag);
        let same_suffix = self.suffix == tag.suffix;
        let same_v = self.has_v.is_none() || self.has_v == tag.has_v;

        if same_product && same_suffix && same_v {
            if !same_scheme {
                return Some(Difference::Scheme);
            }
            return if same_length { None } else { Some(Difference::Length) };
        }

        if !same_scheme || !same_length {
            return Some(Difference::Unrelated);
        }
        Some(self.suffix_difference(tag))
    }

    fn suffix_difference(&self, tag: &Self) -> Difference {
        let own = self.edition();
        let other = tag.edition();

        if tag.is_nightly_beside(self) {
            Difference::Nightly
        } else if other.is_hotfix() || tag.adds_only_a_number_to(self) {
            Difference::Build
        } else if own.is_same_as(&other) {
            if own.system == other.system { Difference::Base } else { Difference::System }
        } else if self.differs_only_in_numbers_from(tag) {
            Difference::VariantNumber
        } else if own.may_be_hotfix_of(&other) && own.system == other.system {
            Difference::WithoutFix
        } else {
            Difference::Variant
        }
    }

    /// Whether it has a commit, a date, a high build number or a word such as `nightly`, and the
    /// running tag has no such part.
    fn is_nightly_beside(&self, running: &Self) -> bool {
        let is_new = |part: &str| running.parts().all(|own| own != part);
        let has_nightly_part = self.parts().any(|part| {
            let is_run = part.len() >= RUN_DIGITS && !is_word(part);
            (part == "@" || is_run || NIGHTLY_WORDS.contains(&part)) && is_new(part)
        });

        let mut builds = self.kinds.iter().skip(self.number_count());
        has_nightly_part || (!running.has_build() && builds.any(|kind| !kind.is_small()))
    }

    fn adds_only_a_number_to(&self, running: &Self) -> bool {
        let mut parts = self.parts();
        if !running.parts().all(|own| parts.next() == Some(own)) {
            return false;
        }

        match parts.collect::<Vec<_>>()[..] {
            ["#"] => true,
            [number] => !is_word(number) && self.edition().has_unknown_number(),
            [word, "#"] => RUN_WORDS.contains(&word),
            _ => false,
        }
    }

    pub(super) fn edition(&self) -> Edition<'_> {
        Edition::parse(&self.suffix)
    }

    pub(super) fn is_hotfix(&self) -> bool {
        is_hotfix_word(&self.product) || self.edition().is_hotfix()
    }

    pub(super) fn has_build(&self) -> bool {
        self.suffix.contains('#')
    }

    /// Whether it has no commit, and no build number except at its end.
    pub(super) fn varies_only_at_end(&self) -> bool {
        let before_build = self.suffix.strip_suffix('#').unwrap_or(&self.suffix);
        !before_build.contains(['#', '@']) && !self.product.contains("{commit}")
    }

    /// Whether the two suffixes differ, but have the same letters.
    pub(super) fn differs_only_in_numbers_from(&self, tag: &Self) -> bool {
        self.suffix != tag.suffix && self.suffix_letters().eq(tag.suffix_letters())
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

    fn parts(&self) -> impl Iterator<Item = &str> {
        self.suffix.split_terminator('-')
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
