//! The annotation `tag-pattern`, which selects release tags and locates the version in them.
//!
//! One repository may release several products, with tags such as `web/v1.2.3` and `api/v4.0.0`.
//! The pattern `web/v{version}` ignores the second tag, and finds `1.2.3` in the first.

use std::{ops::RangeInclusive, str::FromStr};

use super::{
    InvalidRule, MAX_RULE_LENGTH, display_as_text,
    suffix::{SEPARATORS, may_be_commit},
};
use crate::text::{is_hex_digit, starts_with_digit};

const EXPECTED: &str = "a tag pattern";
const VERSION_PLACEHOLDER: &str = "{version}";
pub(super) const COMMIT_PLACEHOLDER: &str = "{commit}";
const BUILD_PLACEHOLDER: &str = "{build}";
/// `{commit}` matches anything from a very short abbreviation to a whole SHA-256 hash.
const COMMIT_LENGTHS: RangeInclusive<usize> = 6..=64;
/// [`TagPattern::tags_of`] tries at most this many optional characters one at a time.
const MAX_TRIED_ALONE: usize = 4;

/// A pattern for release tags, made of literal text, `x?` for an optional character, and exactly
/// one `{version}`. `{commit}` stands for any commit hash. `{build}` at the end stands for a number
/// that counts the builds of a version. Examples: `v?{version}`, `main-{commit}-{version}`.
///
/// Git forbids `?`, `*`, `[` and `\` in tags, so no escaping is needed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TagPattern {
    text: String,
    /// The pieces before `{version}`.
    before: Vec<PatternPiece>,
    /// The pieces after `{version}`.
    after: Vec<PatternPiece>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum PatternPiece {
    Required(char),
    Optional(char),
    Commit,
    Build,
}

/// What matching does with an optional character that the tag has.
#[derive(Clone, Copy)]
enum Optionals {
    /// The character is not part of the version, like the `v` of `v1.2.0`.
    Strip,
    /// The character stays in the version, like the `v` of `vega`.
    KeepInVersion,
}

impl TagPattern {
    /// Returns the version in `tag`, which is never empty, or `None` if the tag does not match.
    ///
    /// An optional character is consumed if the version then starts with a digit, or if the tag
    /// does not match otherwise. So `v?{version}` finds `1.2.0` in `v1.2.0`, but `vega` in `vega`.
    /// With `{build}`, the version goes on to the end of the tag.
    pub fn version_of<'t>(&self, tag: &'t str) -> Option<&'t str> {
        let stripped = self.find_version(tag, Optionals::Strip);
        if stripped.is_some_and(starts_with_digit) {
            return stripped;
        }

        self.find_version(tag, Optionals::KeepInVersion).or(stripped)
    }

    fn find_version<'t>(&self, tag: &'t str, optionals: Optionals) -> Option<&'t str> {
        let rest = strip_pieces(tag, self.before.iter(), Side::Start, optionals)?;
        let version = strip_pieces(rest, self.after.iter().rev(), Side::End, optionals)?;
        if version.is_empty() {
            return None;
        }

        Some(if self.has_build() { rest } else { version })
    }

    pub(super) fn has_commit(&self) -> bool {
        self.before.contains(&PatternPiece::Commit) || self.after.contains(&PatternPiece::Commit)
    }

    pub fn has_build(&self) -> bool {
        self.after.last() == Some(&PatternPiece::Build)
    }

    /// For a pattern with `{build}`, the suffix that [`Self::version_of`] finds in the first build
    /// of a version. That is `-r0` for `{version}-r{build}`.
    pub fn first_build_suffix(&self) -> Option<String> {
        if !self.has_build() {
            return None;
        }

        let mut suffix = String::new();
        for piece in &self.after {
            match piece {
                PatternPiece::Required(character) => suffix.push(*character),
                PatternPiece::Optional(_) => {}
                PatternPiece::Commit => return None,
                PatternPiece::Build => suffix.push('0'),
            }
        }
        Some(suffix)
    }

    /// Whether two tags name different commits. An abbreviated hash names the same commit as the
    /// full hash.
    pub fn names_different_commits(&self, left_tag: &str, right_tag: &str) -> bool {
        let mut pairs = commits_in(left_tag).zip(commits_in(right_tag)).peekable();
        if pairs.peek().is_none() {
            // `{commit}` also matches hashes that cannot be recognized without the pattern.
            return self.has_commit() && left_tag != right_tag;
        }

        pairs.any(|(left, right)| !left.starts_with(right) && !right.starts_with(left))
    }

    /// Generates tags in which this pattern finds `version`: with all optional characters, with
    /// none, and with each one alone.
    pub(super) fn tags_of(&self, version: &str) -> Vec<String> {
        let pieces = self.before.iter().chain(&self.after);
        let optional_count =
            pieces.filter(|piece| matches!(piece, PatternPiece::Optional(_))).count();

        let with_all = self.render(version, |_| true);
        let with_none = self.render(version, |_| false);
        let mut tags = vec![with_all, with_none];
        for alone in 0..optional_count.min(MAX_TRIED_ALONE) {
            tags.push(self.render(version, |index| index == alone));
        }

        tags.retain(|tag| self.version_of(tag) == Some(version));
        tags
    }

    /// Writes the tag for `version`. `includes` says whether the optional character with a given
    /// index is part of it. Commits and builds are unknown here, and are left out.
    fn render(&self, version: &str, includes: impl Fn(usize) -> bool) -> String {
        let mut tag = String::new();
        let mut optional_index = 0;
        for (pieces, following_text) in [(&self.before, version), (&self.after, "")] {
            for piece in pieces {
                match *piece {
                    PatternPiece::Required(character) => tag.push(character),
                    PatternPiece::Optional(character) => {
                        if includes(optional_index) {
                            tag.push(character);
                        }
                        optional_index += 1;
                    }
                    PatternPiece::Commit | PatternPiece::Build => {}
                }
            }
            tag.push_str(following_text);
        }
        tag
    }
}

fn commits_in(tag: &str) -> impl Iterator<Item = &str> {
    tag.split(SEPARATORS).filter(|word| may_be_commit(word))
}

/// The side of a tag from which pieces are stripped.
#[derive(Clone, Copy)]
enum Side {
    Start,
    End,
}

impl Side {
    fn strip(self, text: &str, character: char) -> Option<&str> {
        match self {
            Self::Start => text.strip_prefix(character),
            Self::End => text.strip_suffix(character),
        }
    }

    /// Strips the longest run of characters that satisfy `is_part`, if its length is in `lengths`.
    fn strip_run(
        self,
        text: &str,
        is_part: fn(char) -> bool,
        lengths: RangeInclusive<usize>,
    ) -> Option<&str> {
        let rest = match self {
            Self::Start => text.trim_start_matches(is_part),
            Self::End => text.trim_end_matches(is_part),
        };
        let length = text.len() - rest.len();
        if lengths.contains(&length) { Some(rest) } else { None }
    }
}

/// Strips what the pieces match from one side of `tag`. Returns `None` if they do not match.
fn strip_pieces<'t, 'p>(
    tag: &'t str,
    mut pieces: impl Iterator<Item = &'p PatternPiece>,
    side: Side,
    optionals: Optionals,
) -> Option<&'t str> {
    pieces.try_fold(tag, |rest, piece| match *piece {
        PatternPiece::Required(character) => side.strip(rest, character),
        PatternPiece::Optional(character) => match optionals {
            Optionals::Strip => Some(side.strip(rest, character).unwrap_or(rest)),
            Optionals::KeepInVersion => Some(rest),
        },
        PatternPiece::Commit => side.strip_run(rest, is_hex_digit, COMMIT_LENGTHS),
        PatternPiece::Build => side.strip_run(rest, |digit| digit.is_ascii_digit(), 1..=usize::MAX),
    })
}

impl Default for TagPattern {
    fn default() -> Self {
        let piece = PatternPiece::Optional('v');
        Self { text: "v?{version}".to_owned(), before: vec![piece], after: Vec::new() }
    }
}

impl FromStr for TagPattern {
    type Err = InvalidRule;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let invalid = |problem| InvalidRule::new(EXPECTED, text, problem);
        if text.len() > MAX_RULE_LENGTH {
            return Err(invalid("it is longer than 200 characters"));
        }

        let Some((before, after)) = text.split_once(VERSION_PLACEHOLDER) else {
            return Err(invalid("it must contain {version}"));
        };
        if after.contains(VERSION_PLACEHOLDER) {
            return Err(invalid("it must contain {version} only once"));
        }

        let invalid_piece = |error: PieceError| InvalidRule::new(EXPECTED, text, error.to_string());
        let before = parse_pieces(before).map_err(invalid_piece)?;
        let after = parse_pieces(after).map_err(invalid_piece)?;

        if has_adjacent_placeholders(&before, &after) {
            return Err(invalid("two placeholders need a character between them"));
        }
        let before_final_build = text.strip_suffix(BUILD_PLACEHOLDER).unwrap_or(text);
        if before_final_build.contains(BUILD_PLACEHOLDER) {
            return Err(invalid("{build} can only be at its end"));
        }

        Ok(Self { text: text.to_owned(), before, after })
    }
}

fn has_adjacent_placeholders(before: &[PatternPiece], after: &[PatternPiece]) -> bool {
    let is_placeholder =
        |piece: &PatternPiece| matches!(piece, PatternPiece::Commit | PatternPiece::Build);

    // `{version}` stands between the two lists, and is a placeholder too.
    before.last().is_some_and(is_placeholder)
        || after.first().is_some_and(is_placeholder)
        || before.windows(2).chain(after.windows(2)).any(|pair| pair.iter().all(is_placeholder))
}

/// Why the text before or after `{version}` is invalid.
#[derive(Debug, thiserror::Error)]
enum PieceError {
    #[error("each '?' must follow the character that may be missing")]
    StrayQuestionMark,
    #[error("only {{version}}, {{commit}} and {{build}} can appear in braces")]
    UnknownPlaceholder,
    #[error(
        "it is not a glob or regular expression: only '?' and placeholders such as \
         {{version}} are special, and no tag has any of * [ ] \\ ^ ~ :"
    )]
    ForbiddenCharacter,
    #[error("no tag has spaces or control characters")]
    SpaceOrControl,
}

fn parse_pieces(text: &str) -> Result<Vec<PatternPiece>, PieceError> {
    let mut pieces = Vec::new();
    let mut characters = text.chars();
    loop {
        if let Some((placeholder, rest)) = strip_placeholder(characters.as_str()) {
            pieces.push(placeholder);
            characters = rest.chars();
            continue;
        }

        let piece = match characters.next() {
            None => return Ok(pieces),
            Some('?') => match pieces.pop() {
                Some(PatternPiece::Required(character)) => PatternPiece::Optional(character),
                _ => return Err(PieceError::StrayQuestionMark),
            },
            Some('{' | '}') => return Err(PieceError::UnknownPlaceholder),
            Some('*' | '[' | ']' | '\\' | '^' | '~' | ':') => {
                return Err(PieceError::ForbiddenCharacter);
            }
            Some(character) if character.is_whitespace() || character.is_control() => {
                return Err(PieceError::SpaceOrControl);
            }
            Some(character) => PatternPiece::Required(character),
        };
        pieces.push(piece);
    }
}

/// If `text` starts with `{commit}` or `{build}`, returns that piece and the rest of the text.
fn strip_placeholder(text: &str) -> Option<(PatternPiece, &str)> {
    if let Some(rest) = text.strip_prefix(COMMIT_PLACEHOLDER) {
        return Some((PatternPiece::Commit, rest));
    }
    text.strip_prefix(BUILD_PLACEHOLDER).map(|rest| (PatternPiece::Build, rest))
}

display_as_text!(TagPattern);

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case("v?{version}", "v1.2.3", Some("1.2.3"))]
    #[case("v?{version}", "1.2.3", Some("1.2.3"))]
    #[case("v?{version}", "vega", Some("vega"))]
    #[case("v?{version}", "v", Some("v"))]
    #[case("v?{version}", "release-1", Some("release-1"))]
    #[case("v?{version}", "", None)]
    #[case("v{version}", "v1.2.3", Some("1.2.3"))]
    #[case("v{version}", "1.2.3", None)]
    #[case("v{version}", "v", None)]
    #[case("web/v{version}", "web/v1.2.3", Some("1.2.3"))]
    #[case("web/v{version}", "api/v1.2.3", None)]
    #[case("web/v{version}", "web-2/v1.2.3", None)]
    #[case("web-v?{version}", "web-1.0", Some("1.0"))]
    #[case("{version}-final", "1.0-final", Some("1.0"))]
    #[case("{version}-final", "1.0", None)]
    #[case("{version}", "nightly", Some("nightly"))]
    #[case("{version}-lts?", "1.0-lts", Some("1.0"))]
    #[case("é{version}", "é1", Some("1"))]
    #[case("main-{commit}-{version}", "main-0a1b2c3-41", Some("41"))]
    #[case("main-{commit}-{version}", "main-8123456-41", Some("41"))]
    #[case("main-{commit}-{version}", "main-fix-41", None)]
    #[case("main-{commit}-{version}", "dev-0a1b2c3-41", None)]
    #[case("{version}-g{commit}", "1.2-g0a1b2c", Some("1.2"))]
    #[case("{version}-corp.{build}", "1.2-corp.14", Some("1.2-corp.14"))]
    #[case("{version}-corp.{build}", "1.2-corp.", None)]
    fn a_pattern_finds_the_version(
        #[case] pattern: &str,
        #[case] tag: &str,
        #[case] version: Option<&str>,
    ) {
        let pattern: TagPattern = pattern.parse().unwrap();
        assert_eq!(pattern.version_of(tag), version);
    }

    #[rstest]
    #[case("")]
    #[case("v")]
    #[case("{version}{version}")]
    #[case("{version}-{version}")]
    #[case("?{version}")]
    #[case("v??{version}")]
    #[case("v{tag}{version}")]
    #[case("{{version}}")]
    #[case("{Version}")]
    #[case("main-{commit}")]
    #[case("{commit}{version}")]
    #[case("{commit}?-{version}")]
    #[case("{build}-{version}")]
    #[case("v*{version}")]
    #[case("^v{version}$")]
    #[case("(a+)+[{version}")]
    #[case("v {version}")]
    #[case("v\u{0}{version}")]
    #[case(&format!("{}{{version}}", "a".repeat(192)))]
    fn invalid_pattern_is_rejected(#[case] text: &str) {
        text.parse::<TagPattern>().unwrap_err();
    }

    #[test]
    fn default_pattern_has_an_optional_v() {
        assert_eq!(TagPattern::default(), "v?{version}".parse().unwrap());
    }

    proptest! {
        #[test]
        fn parsing_and_matching_never_panic(
            pattern in "[v?{}a-]{0,6}(\\{version\\})?\\PC{0,6}",
            tag in "\\PC{0,20}",
        ) {
            if let Ok(pattern) = pattern.parse::<TagPattern>() {
                drop(pattern.version_of(&tag).map(ToOwned::to_owned));
            }
        }
    }
}
