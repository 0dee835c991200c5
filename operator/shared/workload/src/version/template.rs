//! The annotation `tag-template`, which derives the image tag from a release.
//!
//! An image's tag often differs from the release's: `v1.2.3` may be pushed as `1.2.3-alpine`, which
//! the template `{version}-alpine` describes. Belay also reads a template backwards, to find out
//! which release a running image belongs to.

use std::{collections::BTreeSet, str::FromStr};

use super::{InvalidRule, MAX_RULE_LENGTH, TagParts, TagPattern, display_as_text};
use crate::image::is_tag;

const EXPECTED: &str = "a tag template";
/// The most release tags that one image tag is traced back to.
const MAX_POSSIBLE_TAGS: usize = 4;
/// The length of an abbreviated commit in Git and most build pipelines.
const SHORT_COMMIT_LENGTH: usize = 7;
const FULL_COMMIT_LENGTH: usize = 40;

/// A template for image tags, such as `{version}` or `{tag}-alpine`. `+` is not valid in an image
/// tag and becomes `_`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TagTemplate {
    text: String,
    pieces: Vec<TemplatePiece>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum TemplatePiece {
    Text(String),
    Placeholder(Placeholder),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Placeholder {
    /// The version that the pattern found in the release's tag.
    Version,
    /// The release's whole tag.
    Tag,
    /// The version up to its `+`.
    Release,
    /// The version with `-` instead of `+`.
    Dashed,
    /// The version without a build suffix such as `-r10` or `-lts`.
    Base,
    Commit,
    ShortCommit,
}

impl Placeholder {
    const ALL: [Self; 7] = [
        Self::Version,
        Self::Tag,
        Self::Release,
        Self::Dashed,
        Self::Base,
        Self::Commit,
        Self::ShortCommit,
    ];

    pub fn name(self) -> &'static str {
        match self {
            Self::Version => "{version}",
            Self::Tag => "{tag}",
            Self::Release => "{release}",
            Self::Dashed => "{dashed}",
            Self::Base => "{base}",
            Self::Commit => "{commit}",
            Self::ShortCommit => "{short-commit}",
        }
    }

    /// Returns the replacement text, or `None` if it needs an unknown commit.
    pub fn value(self, tag: &str, version: &str, commit: Option<&str>) -> Option<String> {
        let (release, _build) = version.split_once('+').unwrap_or((version, ""));
        let value = match self {
            Self::Version => version,
            Self::Tag => tag,
            Self::Release => release,
            Self::Dashed => return Some(version.replace('+', "-")),
            Self::Base => without_build_suffix(release),
            Self::Commit => commit?,
            Self::ShortCommit => commit?.get(..SHORT_COMMIT_LENGTH)?,
        };
        Some(value.replace('+', "_"))
    }

    /// Restores the `+` that this placeholder may have replaced in `text`. `{dashed}` has written
    /// it as `-`, and the others as `_`.
    fn restore_plus(self, text: &str) -> String {
        let parts = if self == Self::Dashed { text.rsplit_once('-') } else { text.split_once('_') };
        match parts {
            Some((release, build)) => format!("{release}+{build}"),
            None => text.to_owned(),
        }
    }

    fn is_commit(self) -> bool {
        matches!(self, Self::Commit | Self::ShortCommit)
    }
}

/// Removes a suffix such as `-r10`. The suffix of a prerelease or a variant stays.
fn without_build_suffix(version: &str) -> &str {
    let Some(parts) = TagParts::parse(version) else { return version };

    let is_final = parts.version().is_some_and(|parsed| parsed.is_final());
    if is_final { version.strip_suffix(parts.suffix).unwrap_or(version) } else { version }
}

impl TagTemplate {
    /// Renders a release's image tag. Returns `None` if the tag is invalid or needs an unknown
    /// commit.
    pub fn render(&self, tag: &str, version: &str, commit: Option<&str>) -> Option<String> {
        let mut image_tag = String::new();
        for piece in &self.pieces {
            match piece {
                TemplatePiece::Text(text) => image_tag.push_str(&text.replace('+', "_")),
                TemplatePiece::Placeholder(placeholder) => {
                    image_tag.push_str(&placeholder.value(tag, version, commit)?);
                }
            }
            // This is already longer than any valid tag, so stop before it grows further.
            if image_tag.len() > MAX_RULE_LENGTH {
                return None;
            }
        }

        if is_tag(&image_tag) { Some(image_tag) } else { None }
    }

    /// Whether the template uses `{commit}` or `{short-commit}`.
    pub fn needs_commit(&self) -> bool {
        self.pieces.iter().any(|piece| match piece {
            TemplatePiece::Placeholder(placeholder) => placeholder.is_commit(),
            TemplatePiece::Text(_) => false,
        })
    }

    /// Recovers the version from an image tag. This works only for a template with one placeholder.
    pub fn version_in(&self, image_tag: &str, pattern: &TagPattern) -> Option<String> {
        let (placeholder, value) = self.match_placeholder(image_tag)?;
        let value = placeholder.restore_plus(value);
        let version = match placeholder {
            Placeholder::Tag => pattern.version_of(&value)?.to_owned(),
            _ => value,
        };

        if version.is_empty() { None } else { Some(version) }
    }

    /// Returns the template's only placeholder, and the part of `image_tag` that it matches.
    /// Returns `None` for a template with several placeholders, or with one for the commit.
    fn match_placeholder<'t>(&self, image_tag: &'t str) -> Option<(Placeholder, &'t str)> {
        let mut before = String::new();
        let mut after = String::new();
        let mut only_placeholder = None;
        for piece in &self.pieces {
            match (piece, only_placeholder) {
                (TemplatePiece::Text(text), None) => before.push_str(&text.replace('+', "_")),
                (TemplatePiece::Text(text), Some(_)) => after.push_str(&text.replace('+', "_")),
                (TemplatePiece::Placeholder(placeholder), None) if !placeholder.is_commit() => {
                    only_placeholder = Some(*placeholder);
                }
                (TemplatePiece::Placeholder(_), _) => return None,
            }
        }

        let value = image_tag.strip_prefix(before.as_str())?.strip_suffix(after.as_str())?;
        Some((only_placeholder?, value))
    }
}

/// Returns up to four release tags that could have produced `image_tag`. With the defaults, `1.2.3`
/// gives `1.2.3` and `v1.2.3`. The result is empty if the template cannot be reversed.
pub fn possible_tags(
    image_tag: &str,
    pattern: &TagPattern,
    template: &TagTemplate,
) -> BTreeSet<String> {
    let Some((placeholder, value)) = template.match_placeholder(image_tag) else {
        return BTreeSet::new();
    };

    let spellings = [value.to_owned(), placeholder.restore_plus(value)];
    let guesses = spellings.into_iter().flat_map(|text| match placeholder {
        Placeholder::Tag => vec![text],
        _ => pattern.tags_of(&text),
    });

    let mut possible = BTreeSet::new();
    for tag in guesses {
        let Some(version) = pattern.version_of(&tag) else { continue };
        // No commit is needed, because a template with one never matches above.
        let rendered = template.render(&tag, version, None);
        if rendered.as_deref() == Some(image_tag) && possible.len() < MAX_POSSIBLE_TAGS {
            possible.insert(tag);
        }
    }
    possible
}

impl Default for TagTemplate {
    fn default() -> Self {
        Self {
            text: "{version}".to_owned(),
            pieces: vec![TemplatePiece::Placeholder(Placeholder::Version)],
        }
    }
}

impl FromStr for TagTemplate {
    type Err = InvalidRule;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let invalid = |problem: &str| InvalidRule::new(EXPECTED, text, problem);
        if text.len() > MAX_RULE_LENGTH {
            return Err(invalid("it is longer than 200 characters"));
        }

        let Some(pieces) = parse_pieces(text) else {
            let names = Placeholder::ALL.map(Placeholder::name).join(", ");
            return Err(invalid(&format!("only {names} can appear in braces")));
        };
        let has_placeholder = pieces.iter().any(|piece| !matches!(piece, TemplatePiece::Text(_)));
        if !has_placeholder {
            return Err(invalid("it must contain a placeholder such as {version} or {tag}"));
        }

        let template = Self { text: text.to_owned(), pieces };
        // If even the simplest release gives an invalid tag, the literal text is wrong.
        if template.render("1", "1", Some(&"0".repeat(FULL_COMMIT_LENGTH))).is_none() {
            return Err(invalid(
                "an image tag is at most 128 letters, digits, '_', '.' and '-', and begins with \
                 neither '.' nor '-'",
            ));
        }
        Ok(template)
    }
}

/// Splits a template into text and placeholders. Returns `None` if a brace starts no placeholder.
fn parse_pieces(text: &str) -> Option<Vec<TemplatePiece>> {
    let mut pieces = Vec::new();
    let mut rest = text;
    while !rest.is_empty() {
        if rest.starts_with('{') {
            let placeholder = Placeholder::ALL
                .into_iter()
                .find(|placeholder| rest.starts_with(placeholder.name()))?;
            pieces.push(TemplatePiece::Placeholder(placeholder));
            rest = &rest[placeholder.name().len()..];
        } else {
            let end = rest.find('{').unwrap_or(rest.len());
            pieces.push(TemplatePiece::Text(rest[..end].to_owned()));
            rest = &rest[end..];
        }
    }
    Some(pieces)
}

display_as_text!(TagTemplate);

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case("{version}", "v1.2.3", "1.2.3", Some("1.2.3"))]
    #[case("v{version}", "v1.2.3", "1.2.3", Some("v1.2.3"))]
    #[case("{tag}", "v1.2.3", "1.2.3", Some("v1.2.3"))]
    #[case("{version}-alpine", "v1.2.3", "1.2.3", Some("1.2.3-alpine"))]
    #[case("{version}", "v1.2.3+b4", "1.2.3+b4", Some("1.2.3_b4"))]
    #[case("{version}+x", "v1", "1", Some("1_x"))]
    #[case("{tag}", "web/v1.2.3", "1.2.3", None)]
    #[case("{version}", "v?", "?", None)]
    #[case("{version}", "-", "-", None)]
    #[case("{version}{version}{version}", "", &"1".repeat(100), None)]
    #[case("{base}", "v4.0.9.2-ls7", "4.0.9.2-ls7", Some("4.0.9.2"))]
    #[case("{base}", "v2.0.0-rc.1+b4", "2.0.0-rc.1+b4", Some("2.0.0-rc.1"))]
    #[case("{version}-{short-commit}", "v1.2.3", "1.2.3", Some("1.2.3-0a1b2c3"))]
    #[case("sha-{commit}", "v1.2.3", "1.2.3", Some("sha-0a1b2c3d4e"))]
    fn a_template_makes_an_image_tag(
        #[case] template: &str,
        #[case] tag: &str,
        #[case] version: &str,
        #[case] expected: Option<&str>,
    ) {
        let template: TagTemplate = template.parse().unwrap();
        assert_eq!(template.render(tag, version, Some("0a1b2c3d4e")).as_deref(), expected);
    }

    #[rstest]
    #[case("")]
    #[case("latest")]
    #[case("{Version}")]
    #[case("{}")]
    #[case("{version")]
    #[case("{version} ")]
    #[case("{version}/x")]
    #[case("{version}:x")]
    #[case("{version}@sha256")]
    #[case(".{version}")]
    #[case("-{version}")]
    #[case("{{version}}")]
    #[case("é{version}")]
    #[case(&format!("{}{{version}}", "a".repeat(128)))]
    fn invalid_template_is_rejected(#[case] text: &str) {
        text.parse::<TagTemplate>().unwrap_err();
    }

    #[rstest]
    #[case("{version}", "1.2.3", Some("1.2.3"))]
    #[case("{version}", "1.2.3_b4", Some("1.2.3+b4"))]
    #[case("v{version}", "v1.2.3", Some("1.2.3"))]
    #[case("v{version}", "1.2.3", None)]
    #[case("{version}-alpine", "1.2.3-alpine", Some("1.2.3"))]
    #[case("{version}-alpine", "1.2.3", None)]
    #[case("{tag}", "v1.2.3", Some("1.2.3"))]
    #[case("{version}-{tag}", "1.2.3-v1.2.3", None)]
    #[case("sha-{short-commit}", "sha-1234567", None)]
    #[case("{version}", "", None)]
    fn version_is_recovered_from_an_image_tag(
        #[case] template: &str,
        #[case] image_tag: &str,
        #[case] expected: Option<&str>,
    ) {
        let template: TagTemplate = template.parse().unwrap();
        let version = template.version_in(image_tag, &TagPattern::default());
        assert_eq!(version.as_deref(), expected);
    }

    #[test]
    fn default_template_is_the_plain_version() {
        assert_eq!(TagTemplate::default(), "{version}".parse().unwrap());
    }

    proptest! {
        #[test]
        fn parsing_and_rendering_never_panic(
            template in "\\PC{0,6}(\\{version\\}|\\{tag\\})?\\PC{0,6}",
            tag in "\\PC{0,20}",
        ) {
            if let Ok(template) = template.parse::<TagTemplate>() {
                let rendered = template.render(&tag, &tag, Some(&tag));
                prop_assert!(rendered.is_none_or(|rendered| is_tag(&rendered)));
                drop(template.version_in(&tag, &TagPattern::default()));
            }
        }
    }
}
