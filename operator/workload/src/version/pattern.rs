//! `tag-pattern` selects release tags and locates the version in them.

use std::{ops::RangeInclusive, str::FromStr};

use super::{
    InvalidRule, MAX_RULE,
    suffix::{SEPARATORS, may_be_commit},
    text_rule,
};

const WHAT: &str = "a tag pattern";
const VERSION: &str = "{version}";
pub(super) const COMMIT: &str = "{commit}";
const BUILD: &str = "{build}";
const COMMIT_LENGTHS: RangeInclusive<usize> = 6..=64;
/// When generating tags from a pattern, at most this many optional characters are tried
/// individually.
const MAX_ALONE: usize = 4;

/// A pattern for release tags, made of literal text, `x?` for an optional character, and exactly
/// one `{version}`. `{commit}` stands for any commit hash. `{build}` at the end stands for a number
/// that counts the builds of a version. Examples: `v?{version}`, `main-{commit}-{version}`.
///
/// Git forbids `?`, `*`, `[` and `\` in tags, so no escaping is needed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TagPattern {
    text: String,
    before: Vec<Piece>,
    after: Vec<Piece>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Piece {
    Required(char),
    Optional(char),
    Commit,
    Build,
}

impl TagPattern {
    /// Returns the version in `tag`, which is never empty, or `None` if the tag does not match.
    ///
    /// An optional character is consumed only if a digit follows. So `v?{version}` finds `1.2.0` in
    /// `v1.2.0`, but `vega` in `vega`. With `{build}`, the version goes on to the end of the tag.
    pub fn version_of<'t>(&self, tag: &'t str) -> Option<&'t str> {
        let version = |takes_optional: bool| {
            let rest = strip(tag, self.before.iter(), Side::Start, takes_optional)?;
            let version = strip(rest, self.after.iter().rev(), Side::End, takes_optional)?;
            (!version.is_empty()).then_some(if self.has_build() { rest } else { version })
        };
        let (greedy, lazy) = (version(true), version(false));
        let has_digit = |text: &&str| text.starts_with(|c: char| c.is_ascii_digit());
        greedy.filter(has_digit).or(lazy).or(greedy)
    }

    pub fn has_commit(&self) -> bool {
        self.before.contains(&Piece::Commit) || self.after.contains(&Piece::Commit)
    }

    pub fn has_build(&self) -> bool {
        self.after.last() == Some(&Piece::Build)
    }

    /// Whether two tags name different commits. An abbreviated hash names the same commit as the full hash.
    pub fn are_other_commits(&self, one: &str, other: &str) -> bool {
        fn commits(tag: &str) -> impl Iterator<Item = &str> {
            tag.split(SEPARATORS).filter(|word| may_be_commit(word))
        }
        let mut pairs = commits(one).zip(commits(other)).peekable();
        if pairs.peek().is_none() {
            return self.has_commit() && one != other;
        }
        pairs.any(|(one, other)| !one.starts_with(other) && !other.starts_with(one))
    }

    /// Generates tags in which this pattern finds `version`: with all optional characters, with
    /// none, and with each one alone.
    pub(super) fn tags_of(&self, version: &str) -> Vec<String> {
        let all = || self.before.iter().chain(&self.after);
        let optional = all().filter(|piece| matches!(piece, Piece::Optional(_))).count();
        // Each choice says which optional characters are present.
        let mut choices = vec![vec![true; optional], vec![false; optional]];
        let alone = |one: usize| (0..optional).map(|other| other == one).collect();
        choices.extend((0..optional.min(MAX_ALONE)).map(alone));
        let tag = |choice: Vec<bool>| {
            let mut choice = choice.into_iter();
            let mut tag = String::new();
            let mut push = |tag: &mut String, piece: &Piece| match *piece {
                Piece::Required(character) => tag.push(character),
                Piece::Optional(character) if choice.next() == Some(true) => tag.push(character),
                _ => {}
            };
            self.before.iter().for_each(|piece| push(&mut tag, piece));
            tag.push_str(version);
            self.after.iter().for_each(|piece| push(&mut tag, piece));
            tag
        };
        choices.into_iter().map(tag).filter(|tag| self.version_of(tag) == Some(version)).collect()
    }
}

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

    /// Strips all characters of a kind, if their count is among `lengths`.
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
        lengths.contains(&(text.len() - rest.len())).then_some(rest)
    }
}

fn strip<'t, 'p>(
    tag: &'t str,
    mut pieces: impl Iterator<Item = &'p Piece>,
    side: Side,
    takes_optional: bool,
) -> Option<&'t str> {
    pieces.try_fold(tag, |rest, piece| match *piece {
        Piece::Required(character) => side.strip(rest, character),
        Piece::Optional(character) => {
            side.strip(rest, character).filter(|_| takes_optional).or(Some(rest))
        }
        Piece::Commit => {
            side.strip_run(rest, |one| matches!(one, '0'..='9' | 'a'..='f'), COMMIT_LENGTHS)
        }
        Piece::Build => side.strip_run(rest, |one| one.is_ascii_digit(), 1..=usize::MAX),
    })
}

impl Default for TagPattern {
    fn default() -> Self {
        let piece = Piece::Optional('v');
        Self { text: "v?{version}".to_owned(), before: vec![piece], after: Vec::new() }
    }
}

impl FromStr for TagPattern {
    type Err = InvalidRule;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let invalid = |problem| InvalidRule::new(WHAT, text, problem);
        if text.len() > MAX_RULE {
            return Err(invalid("it is longer than 200 characters"));
        }
        let Some((before, after)) = text.split_once(VERSION) else {
            return Err(invalid("it must contain {version}"));
        };
        if after.contains(VERSION) {
            return Err(invalid("it must contain {version} only once"));
        }
        let before = pieces(before).map_err(invalid)?;
        let after = pieces(after).map_err(invalid)?;
        let all: Vec<_> = before.iter().chain(&[Piece::Commit]).chain(&after).collect();
        let is_placeholder = |piece: &&Piece| matches!(piece, Piece::Commit | Piece::Build);
        if all.windows(2).any(|pair| pair.iter().all(is_placeholder)) {
            return Err(invalid("two placeholders need a character between them"));
        }
        if text.strip_suffix(BUILD).unwrap_or(text).contains(BUILD) {
            return Err(invalid("{build} can only be at its end"));
        }
        Ok(Self { text: text.to_owned(), before, after })
    }
}

fn pieces(text: &str) -> Result<Vec<Piece>, &'static str> {
    let (mut pieces, mut characters) = (Vec::new(), text.chars());
    loop {
        let placeholder = [(COMMIT, Piece::Commit), (BUILD, Piece::Build)]
            .into_iter()
            .find_map(|(name, piece)| Some((characters.as_str().strip_prefix(name)?, piece)));
        if let Some((rest, piece)) = placeholder {
            characters = rest.chars();
            pieces.push(piece);
            continue;
        }
        let piece = match characters.next() {
            None => return Ok(pieces),
            Some('?') => match pieces.pop() {
                Some(Piece::Required(character)) => Piece::Optional(character),
                _ => return Err("each '?' must follow the character that may be missing"),
            },
            Some('{' | '}') => {
                return Err("only {version}, {commit} and {build} can appear in braces");
            }
            Some('*' | '[' | ']' | '\\' | '^' | '~' | ':') => {
                return Err(
                    "it is not a glob or regular expression: only '?' and placeholders such \
                            as {version} are special, and no tag has any of * [ ] \\ ^ ~ :",
                );
            }
            Some(c) if c.is_whitespace() || c.is_control() => {
                return Err("no tag has spaces or control characters");
            }
            Some(character) => Piece::Required(character),
        };
        pieces.push(piece);
    }
}

text_rule!(TagPattern);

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
    fn anything_else_is_no_pattern(#[case] text: &str) {
        text.parse::<TagPattern>().unwrap_err();
    }

    #[test]
    fn the_default_is_the_documented_one() {
        assert_eq!(TagPattern::default(), "v?{version}".parse().unwrap());
    }

    proptest! {
        #[test]
        fn nothing_panics(pattern in "[v?{}a-]{0,6}(\\{version\\})?\\PC{0,6}", tag in "\\PC{0,20}") {
            if let Ok(pattern) = pattern.parse::<TagPattern>() {
                drop(pattern.version_of(&tag).map(ToOwned::to_owned));
            }
        }
    }
}
