//! The suffix of a version: a prerelease (`-rc.1`), a build (`-r10`) or a variant (`-alpine`).
//!
//! Belay must tell them apart, because it follows new builds, skips prereleases by default, and
//! never changes the variant. `1.6.0-debian-12-r4` may be updated to `1.6.0-debian-12-r5`, but not
//! to `1.6.0-debian-13-r4`. A word that Belay does not know counts as part of the variant, so
//! an unknown suffix never causes an update.

use std::fmt;

use super::{
    number::{NumberKind, has_commit_length},
    words::{self, Kind, Meaning},
};
use crate::text::{has_only_digits, has_only_hex_digits};

pub const SEPARATORS: [char; 4] = ['-', '.', '_', '+'];

/// Git abbreviates a commit to at least this many digits.
const MIN_COMMIT_LENGTH: usize = 7;
/// Some build pipelines abbreviate it further.
const SHORT_COMMIT_LENGTH: usize = 6;

/// A run of digits or letters. Splitting them makes `r10` sort above `r9`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Token {
    Number(u128),
    Word(String),
    /// A commit hash. Its value is dropped, because it says nothing about which version is newer.
    Commit,
    /// Stands for any build number in the form of a suffix.
    Build,
}

/// The kind of suffix, in ascending order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Stage {
    Prerelease,
    /// The suffix has something that is not known as a prerelease or a build.
    Variant,
    Final,
}

/// The part of the suffix that a token belongs to.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Role {
    Prerelease,
    Variant,
    Build,
}

impl Token {
    pub(super) fn word(&self) -> Option<&str> {
        if let Self::Word(word) = self { Some(word) } else { None }
    }

    pub(super) fn number(&self) -> Option<u128> {
        if let Self::Number(number) = self { Some(*number) } else { None }
    }

    pub(super) fn meaning(&self) -> Meaning {
        words::look_up(self.word().unwrap_or_default()).1
    }
}

impl fmt::Display for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Number(number) => number.fmt(f),
            Self::Word(text) => text.fmt(f),
            Self::Commit => f.write_str("commit"),
            Self::Build => f.write_str("build"),
        }
    }
}

/// Whether one of a tag's words may be a commit.
pub fn may_have_commit(tag: &str) -> bool {
    tag.split(SEPARATORS).any(may_be_commit)
}

/// Whether a word, in any case and with any number after it, is one such as `hotfix`.
pub fn is_hotfix_word(word: &str) -> bool {
    let letters = word.trim_end_matches(|last: char| last.is_ascii_digit());
    words::look_up(&letters.to_ascii_lowercase()).1 == Meaning::Hotfix
}

/// Whether a word looks like a commit hash, with or without the `g` of `git describe`.
pub fn is_commit(word: &str) -> bool {
    let hash = word.strip_prefix('g').unwrap_or(word);
    hash.len() >= MIN_COMMIT_LENGTH && has_only_hex_digits(hash) && !has_only_digits(word)
}

/// Like `is_commit`, but also accepts a hash that has only digits, as one short hash in 27 does.
pub fn may_be_commit(word: &str) -> bool {
    if is_commit(word) {
        return true;
    }
    if !has_commit_length(word.len()) || !has_only_digits(word) {
        return false;
    }

    match word.parse() {
        // Counters and dates have no leading zero.
        Ok(number) => word.starts_with('0') || NumberKind::guess(number).is_commit(),
        // Only a full hash is too long to parse.
        Err(_) => true,
    }
}

/// Whether a word before the version is a commit. Six characters are enough there, because it
/// cannot be a build number.
pub(super) fn is_commit_in_name(word: &str) -> bool {
    let is_short_hash = word.len() == SHORT_COMMIT_LENGTH
        && has_only_hex_digits(word)
        && word.bytes().any(|byte| byte.is_ascii_digit())
        && word.bytes().any(|byte| byte.is_ascii_alphabetic());
    is_short_hash || may_be_commit(word)
}

/// Splits a suffix such as `rc.1` or `ls255`. Returns `None` if it has an empty part or an invalid
/// character.
pub(super) fn tokenize(text: &str) -> Option<Vec<Token>> {
    let mut tokens = Vec::new();
    for part in text.split(SEPARATORS) {
        if part.is_empty() || !part.bytes().all(|byte| byte.is_ascii_alphanumeric()) {
            return None;
        }
        if may_be_commit(part) {
            tokens.push(Token::Commit);
            continue;
        }

        let runs =
            part.as_bytes().chunk_by(|left, right| left.is_ascii_digit() == right.is_ascii_digit());
        for run in runs {
            let run = String::from_utf8_lossy(run);
            tokens.push(match run.parse() {
                Ok(number) => Token::Number(number),
                Err(_) => Token::Word(run.to_ascii_lowercase()),
            });
        }
    }
    Some(tokens)
}

/// Pairs each token with its role.
fn roles(tokens: &[Token]) -> impl Iterator<Item = (&Token, Role)> {
    // The role that the tokens so far give to a number or a commit that comes next.
    let mut inherited = None;

    tokens.iter().enumerate().map(move |(index, token)| {
        let (before, rest) = tokens.split_at(index);
        let Some(word) = token.word() else {
            let role = number_role(before, rest, inherited);
            inherited = Some(role);
            return (token, role);
        };

        let is_numbered = matches!(rest.get(1), Some(Token::Number(_) | Token::Commit));
        let role;
        (role, inherited) = match words::look_up(word).0 {
            Kind::Prerelease => (Role::Prerelease, Some(Role::Prerelease)),
            Kind::Channel if is_numbered => (Role::Prerelease, Some(Role::Prerelease)),
            Kind::Build => (Role::Build, Some(Role::Build)),
            Kind::Filler => (Role::Build, None),
            Kind::Edition => (Role::Variant, Some(Role::Build)),
            _ if ends_k3s(before, word) => (Role::Variant, Some(Role::Build)),
            Kind::Channel | Kind::Variant => (Role::Variant, Some(Role::Variant)),
        };
        (token, role)
    })
}

/// Returns the role of the number or commit with which `rest` starts.
fn number_role(before: &[Token], rest: &[Token], inherited: Option<Role>) -> Role {
    match inherited {
        Some(Role::Prerelease) => Role::Prerelease,
        _ if starts_with_commit_or_date(rest) => Role::Build,
        Some(role) => role,
        None if starts_with_revision(before, rest) => Role::Build,
        None => Role::Variant,
    }
}

/// Whether `word` is the `s` of a name such as `k3s` or `k0s`. These distributions of Kubernetes
/// count their builds after it, as in `k3s1`.
fn ends_k3s(before: &[Token], word: &str) -> bool {
    word == "s" && matches!(before, [.., letter, Token::Number(_)] if letter.word() == Some("k"))
}

/// Whether the tokens start with a commit or a date. Those are never part of a variant, whichever
/// word comes before them.
fn starts_with_commit_or_date(tokens: &[Token]) -> bool {
    match tokens {
        [Token::Commit, ..]
        // A year, a month and a day.
        | [Token::Number(2000..=2099), Token::Number(1..=12), Token::Number(1..=31), ..] => true,
        [Token::Number(number), ..] => NumberKind::guess(*number).is_long(),
        _ => false,
    }
}

/// Whether a number without a word is a package's revision or a build number, as in `1.6.0-2` and
/// `8.7-1031`. `1.6.0-17`, `1.6.0-3.12` and `1.6.0-8-jre` may name a runtime.
fn starts_with_revision(before: &[Token], tokens: &[Token]) -> bool {
    let is_time_of_day = before.last().and_then(Token::word) == Some("t");
    if is_time_of_day {
        return true;
    }

    match tokens {
        // The versions of runtimes, such as Java's, are mostly between these two ranges.
        [Token::Number(..=10 | 100..)] => true,
        [_, rest @ ..] => starts_with_commit_or_date(rest),
        [] => false,
    }
}

/// Returns the lowest stage of any of the tokens, so that `rc.1-alpine` is a prerelease.
pub(super) fn stage(tokens: &[Token]) -> Stage {
    roles(tokens)
        .map(|(_, role)| match role {
            Role::Prerelease => Stage::Prerelease,
            Role::Variant => Stage::Variant,
            Role::Build => Stage::Final,
        })
        .min()
        .unwrap_or(Stage::Final)
}

/// Returns the tokens that name a variant, such as `debian` and `12` in `debian-12-r4`.
pub(super) fn variant(tokens: &[Token]) -> impl Iterator<Item = &Token> {
    roles(tokens).filter(|(_, role)| *role == Role::Variant).map(|(token, _)| token)
}

/// Separates what stays the same between builds from the build numbers.
///
/// `rc.1-debian-12-r4` gives `debian-12-r` with a place for a build number, and the number 4.
pub(super) fn split_builds(tokens: &[Token]) -> (Vec<Token>, Vec<u128>) {
    let mut parts = Vec::new();
    let mut build_numbers = Vec::new();
    for (token, role) in roles(tokens) {
        match (token, role) {
            (_, Role::Prerelease) => {}
            (Token::Number(number), Role::Build) => {
                parts.push(Token::Build);
                build_numbers.push(*number);
            }
            _ => parts.push(token.clone()),
        }
    }
    (parts, build_numbers)
}

/// Whether two suffixes first differ in a number that may count builds, although Belay takes it for
/// a part of the variant.
pub(super) fn may_count_builds(left: &[Token], right: &[Token]) -> bool {
    let common = left.iter().zip(right).take_while(|(left, right)| left == right).count();
    let first_difference = (left.get(common), right.get(common));
    let differs_in_number =
        matches!(first_difference, (Some(Token::Number(_)), Some(Token::Number(_))));

    differs_in_number && !ends_with_platform(&left[..common])
}

/// Whether the last word is one such as `jdk` or `alpine`, whose numbers never count builds.
pub(super) fn ends_with_platform(tokens: &[Token]) -> bool {
    let last_word = tokens.iter().rfind(|token| token.word().is_some());
    matches!(last_word.map(Token::meaning), Some(Meaning::Platform | Meaning::System(..)))
}

/// Whether two suffixes differ only in their numbers and commits.
pub fn has_same_words(left: &str, right: &str) -> bool {
    let Some(left) = tokenize(left) else { return false };
    let Some(right) = tokenize(right) else { return false };

    left.iter().map(Token::word).eq(right.iter().map(Token::word))
}
