//! Finds the version in a tag that a person has chosen.
//!
//! People name a fix after a ticket or a day, as in `517-repair-checkout`. If that counted as
//! version 517, no ordinary release would ever be above it.

use crate::version::{TagParts, TagPattern, Version};

/// The version that a tag has, whatever other tags look like. A commit has none.
pub fn version_of(tag: &str, pattern: &TagPattern) -> Option<Version> {
    let version = Version::find(version_text(tag, pattern))?;
    if version.is_only_a_commit(pattern) { None } else { Some(version) }
}

/// The version in the tag `chosen`, which is to replace the tag `running`. Its numbers count if it
/// has the form of `running`, is a plain dotted version, or contains a dotted version that is
/// numbered like `running`.
pub fn version_in_choice(chosen: &str, running: &str, pattern: &TagPattern) -> Option<Version> {
    let text = version_text(chosen, pattern);
    let parts = TagParts::parse(text)?;
    let own = version_of(chosen, pattern);
    let starts_tag = starts_with_version(chosen, pattern);
    if (starts_tag && parts.suffix.is_empty()) || has_form_of(chosen, running, pattern) {
        return own;
    }

    let running_parts = version_parts(running, pattern);
    let Some((running_parts, running)) = running_parts.zip(version_of(running, pattern)) else {
        return if starts_tag { own } else { None };
    };
    let alike = |parts: TagParts<'_>| {
        let is_alike =
            parts.is_dotted() && (separators(parts).eq(separators(running_parts)) || starts_tag);
        parts.version().filter(|version| is_alike && !version.differs_by_date(&running))
    };
    if starts_tag {
        return alike(parts);
    }

    // The version may follow the ticket, as in `517-fix-1.4.2`.
    let later = text.match_indices(['-', '_']).filter_map(|(end, _)| {
        TagParts::parse(&text[end + 1..]).filter(TagParts::is_separate_word)
    });
    [parts].into_iter().chain(later).find_map(alike)
}

/// Whether two tags differ only in the values of their numbers, or in a prerelease.
pub fn has_form_of(tag: &str, other: &str, pattern: &TagPattern) -> bool {
    let parse = |tag| version_parts(tag, pattern).zip(version_of(tag, pattern));
    let Some(((parts, version), (other_parts, other))) = parse(tag).zip(parse(other)) else {
        return false;
    };

    let suffix = |version: &Version| version.without_build(pattern).numbering(0).suffix;
    version.product() == other.product()
        && parts.is_dotted() == other_parts.is_dotted()
        && !version.differs_by_date(&other)
        && suffix(&version) == suffix(&other)
}

/// Whether a tag starts with a dotted version, as `2.7.0-r4` does, and `517-fix` does not.
pub fn starts_with_version(tag: &str, pattern: &TagPattern) -> bool {
    version_parts(tag, pattern)
        .is_some_and(|parts| parts.product().is_empty() && parts.numbers.contains('.'))
}

fn version_parts<'t>(tag: &'t str, pattern: &TagPattern) -> Option<TagParts<'t>> {
    TagParts::parse(version_text(tag, pattern))
}

/// The part of a tag that holds its version. A chosen tag need not match the target's pattern.
fn version_text<'t>(tag: &'t str, pattern: &TagPattern) -> &'t str {
    pattern.version_of(tag).unwrap_or(tag)
}

/// The characters between the numbers, which tell `2026-12-25` from `1.4.2`.
fn separators(parts: TagParts<'_>) -> impl Iterator<Item = char> {
    parts.numbers.chars().filter(|character| !character.is_ascii_digit())
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case("1.4.2", "517-repair-checkout", None)]
    #[case("1.4.2", "57-fix", None)]
    #[case("1.4.2", "517", None)]
    #[case("1.4.2", "pr-12.3", None)]
    #[case("1.4.2", "SHOP-2041", None)]
    #[case("1.4.2", "20261225", None)]
    #[case("1.4.2", "2026-12-25", None)]
    #[case("1.4.2", "hotfix-2026-12-25", None)]
    #[case("1.4.2", "hotfix-2026.12.25", None)]
    #[case("1.4.2", "2026.12.25-hotfix", None)]
    #[case("1.4.2", "24.12.2026-hotfix", None)]
    #[case("1.4.2", "sha-8123456", None)]
    #[case("1.4.2", "2.0", Some("2.0.0"))]
    #[case("1.4.2", "2026.1.0", Some("2026.1.0"))]
    #[case("1.4.2", "2.0-alpine3.20.1", Some("2.0.0"))]
    #[case("1.4.2", "1.5.0-pr12", Some("1.5.0"))]
    #[case("1.4.2", "hotfix-1.0.0", Some("1.0.0"))]
    #[case("v1.4.2", "517-fix-1.4.3", Some("1.4.3"))]
    #[case("1.4.2-alpine", "2026-12-25-1.4.3", Some("1.4.3"))]
    #[case("517", "518", Some("518.0.0"))]
    #[case("517", "9000-fix-login", None)]
    #[case("main-58", "main-59", Some("59.0.0"))]
    #[case("2026-12-01", "hotfix-2026-12-25", Some("2026.12.25"))]
    #[case("2026.1.0", "hotfix-2026-12-25", None)]
    #[case("latest", "1.0.0-hotfix", Some("1.0.0"))]
    #[case("4f1c9a2", "517-fix", None)]
    fn only_numbers_that_are_a_version_count(
        #[case] running: &str,
        #[case] chosen: &str,
        #[case] expected: Option<&str>,
    ) {
        let version = version_in_choice(chosen, running, &TagPattern::default());

        assert_eq!(version.map(|version| version.to_semver().to_string()).as_deref(), expected);
    }
}
