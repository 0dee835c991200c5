//! Reads the version of an image tag without knowing its release.
//!
//! The hard part is the suffix. In `1.6.0-rc.1-alpine`, the `-rc.1` belongs to the version, while
//! `-alpine` names a variant. A suffix belongs to the version if it looks like a prerelease, or if
//! some release has a similar suffix.

use super::Versions;
use crate::version::{
    TagParts, TagPattern, Version,
    suffix::{SEPARATORS, has_same_words, is_commit},
};

/// The part of an image tag that its release's tag would have.
pub(super) struct ImageVersion {
    /// The version as the release's tag would spell it.
    pub(super) text: String,
    pub(super) has_suffix: bool,
    /// The length of the rest of the image tag.
    pub(super) rest_length: usize,
    /// Whether the release with a suffix like this is marked as a prerelease.
    pub(super) is_marked_prerelease: bool,
}

/// Which releases can show that a suffix belongs to the version.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum KnownSuffixes {
    OfAllReleases,
    OfPrereleasesAndBuilds,
}

/// The version in a release's tag.
struct ReleaseVersion<'r> {
    parts: TagParts<'r>,
    /// Whether the source marks the release as a prerelease.
    is_marked_prerelease: bool,
}

/// A suffix that belongs to the version.
#[derive(Default)]
struct Suffix {
    text: String,
    is_marked_prerelease: bool,
}

impl ImageVersion {
    /// Reads the version in an image tag. Returns `None` if it has no version of the application.
    pub(super) fn parse(
        image_tag: &str,
        releases: &Versions,
        pattern: &TagPattern,
        known_suffixes: KnownSuffixes,
    ) -> Option<Self> {
        let parts = TagParts::parse(image_tag)?;
        let releases = release_versions(releases, pattern);

        // A product is the name before the version, such as `cli` in `cli-v3.0.0`.
        let has_product = !parts.product().is_empty();
        let is_known_product =
            releases.iter().any(|release| release.parts.product() == parts.product());
        // `pr-123` and `cuda12.1` are not versions of the application.
        let looks_like_version = parts.is_separate_word() && parts.is_dotted();
        if has_product && !is_known_product && !looks_like_version {
            return None;
        }

        let prefix = if has_product && is_known_product { parts.prefix } else { "" };
        let suffix = version_suffix(parts, &releases, known_suffixes);
        Some(Self {
            text: format!("{prefix}{}{}", parts.numbers, suffix.text),
            has_suffix: !suffix.text.is_empty(),
            rest_length: parts.suffix.len() - suffix.text.len(),
            is_marked_prerelease: suffix.is_marked_prerelease,
        })
    }
}

fn release_versions<'r>(releases: &'r Versions, pattern: &TagPattern) -> Vec<ReleaseVersion<'r>> {
    let mut versions = Vec::new();
    for release in &releases.items {
        if let Some(parts) = pattern.version_of(&release.tag).and_then(TagParts::parse) {
            versions.push(ReleaseVersion { parts, is_marked_prerelease: release.prerelease });
        }
    }
    versions
}

/// The longest start of an image tag's suffix that belongs to its version. It may be empty.
fn version_suffix(
    parts: TagParts<'_>,
    releases: &[ReleaseVersion<'_>],
    known_suffixes: KnownSuffixes,
) -> Suffix {
    let starts = suffix_starts(parts.suffix);

    let like_releases = releases.iter().filter_map(|release| {
        let is_known_suffix = known_suffixes == KnownSuffixes::OfAllReleases
            || release.is_marked_prerelease
            || release.parts.version().as_ref().is_some_and(Version::is_final);
        if !is_known_suffix {
            return None;
        }
        let text = suffix_like(release.parts.suffix, &starts)?;
        Some(Suffix { text, is_marked_prerelease: release.is_marked_prerelease })
    });
    let like_prerelease = prerelease_suffix(parts.numbers, &starts)
        .map(|text| Suffix { text, is_marked_prerelease: false });

    like_releases.chain(like_prerelease).max_by_key(|suffix| suffix.text.len()).unwrap_or_default()
}

/// The suffix up to each of its separators, and in full: `-rc`, `-rc.1` and `-rc.1-alpine`.
fn suffix_starts(suffix: &str) -> Vec<&str> {
    suffix
        .match_indices(SEPARATORS)
        .map(|(index, _)| &suffix[..index])
        .chain([suffix])
        .filter(|start| !start.is_empty())
        .collect()
}

/// The first of `starts` that resembles a release's suffix, spelled as that release would spell it.
fn suffix_like(release_suffix: &str, starts: &[&str]) -> Option<String> {
    let wanted = release_suffix.trim_start_matches(SEPARATORS);
    let start =
        starts.iter().find(|start| has_same_words(start.trim_start_matches(SEPARATORS), wanted))?;

    // An image tag cannot contain the release's `+`, so put it back.
    let mut text = (*start).to_owned();
    if let Some(plus) = release_suffix.find('+') {
        let separators_before = release_suffix[..plus].matches(SEPARATORS).count();
        let (index, _) = start.match_indices(SEPARATORS).nth(separators_before)?;
        text.replace_range(index..=index, "+");
    }
    Some(text)
}

/// The shortest of `starts` that looks like a prerelease, extended by the numbers that follow it.
fn prerelease_suffix(numbers: &str, starts: &[&str]) -> Option<String> {
    let mut starts = starts.iter().copied();
    let shortest = starts.find(|start| {
        Version::parse(&format!("{numbers}{start}")).is_some_and(|version| version.is_prerelease())
    })?;

    let extended = starts.take_while(|start| ends_with_number_or_commit(start)).last();
    Some(extended.unwrap_or(shortest).to_owned())
}

fn ends_with_number_or_commit(suffix: &str) -> bool {
    let last_word = suffix.rsplit(SEPARATORS).next().unwrap_or_default();
    is_commit(last_word) || last_word.bytes().all(|byte| byte.is_ascii_digit())
}
