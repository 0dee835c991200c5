//! The suffix of a version: a prerelease (`-rc.1`), a build (`-r10`) or a variant (`-alpine`).
//!
//! Belay must tell them apart, because it follows new builds, skips prereleases by default, and
//! never changes the variant. `1.6.0-debian-12-r4` may be updated to `1.6.0-debian-12-r5`, but not
//! to `1.6.0-debian-13-r4`. A word that is in none of the lists below counts as part of the
//! variant, so an unknown suffix never causes an update.

use std::fmt;

use super::number::{NumberKind, has_commit_length};
use crate::text::{has_only_digits, has_only_hex_digits};

pub const SEPARATORS: [char; 4] = ['-', '.', '_', '+'];

/// Git abbreviates a commit to at least this many digits.
const MIN_COMMIT_LENGTH: usize = 7;
/// Some build pipelines abbreviate it further.
const SHORT_COMMIT_LENGTH: usize = 6;

const PRERELEASE_WORDS: &[&str] =
    &["alpha", "beta", "rc", "cr", "pre", "prerelease", "preview", "milestone", "snapshot"];
/// These mean a prerelease only if a number follows: `-dev.3` is one, but `-dev` is often an image
/// with a shell.
const CHANNEL_WORDS: &[&str] =
    &["dev", "nightly", "canary", "next", "edge", "test", "unstable", "experimental", "ea"];
/// Words that name no variant, and whose numbers count builds.
const BUILD_WORDS: &[&str] = &[
    "r", "rev", "p", "patch", "post", "fix", "hotfix", "security", "build", "ls", "sp", "up",
    "update",
];
/// Words that name a variant, and whose numbers count its builds.
const EDITION_WORDS: &[&str] = &["b", "ce", "ee", "ci", "run", "eksbuild", "gke"];
/// Words that name no variant, and say nothing about a number. `t` and `z` occur in timestamps.
const FILLER_WORDS: &[&str] = &["stable", "lts", "final", "ga", "release", "t", "z"];
/// Words that are followed by a platform's version, as in `jdk21`, and never by a build number. So
/// a tag with a higher number there is not reported as a possible update.
const PLATFORM_WORDS: &[&str] = &[
    "alpine", "debian", "ubuntu", "ubi", "el", "rhel", "ltsc", "arm", "armv", "amd", "x", "cpuv",
    "cu", "cuda", "rocm", "java", "jdk", "jre", "openjdk", "temurin", "corretto", "node", "php",
    "py", "python", "ruby", "scala", "pg", "postgres", "mysql", "mariadb",
];

/// A run of digits or letters. Splitting them makes `r10` sort above `r9`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Token {
    Number(u128),
    Word(String),
    /// A commit hash. Its value is dropped, because it says nothing about which version is newer.
    Commit,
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
    fn word(&self) -> Option<&str> {
        match self {
            Self::Word(word) => Some(word),
            Self::Number(_) | Self::Commit => None,
        }
    }

    fn is_in(&self, words: &[&str]) -> bool {
        self.word().is_some_and(|word| words.contains(&word))
    }
}

impl fmt::Display for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Number(number) => number.fmt(f),
            Self::Word(text) => text.fmt(f),
            Self::Commit => f.write_str("commit"),
        }
    }
}

/// Whether one of a tag's words may be a commit.
pub fn may_have_commit(tag: &str) -> bool {
    tag.split(SEPARATORS).any(may_be_commit)
}

/// Whether a tag is a version with nothing after it.
pub fn is_plain(tag: &str) -> bool {
    super::Version::parse(tag).is_some_and(|version| !version.has_suffix())
}

/// Whether a word is followed by a platform's version, as `jdk` is, and never by a build number.
pub fn is_platform(word: &str) -> bool {
    PLATFORM_WORDS.contains(&word)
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
        if !matches!(token, Token::Word(_)) {
            let role = number_role(before, rest, inherited);
            inherited = Some(role);
            return (token, role);
        }

        let roles = word_roles(before, token, rest.get(1));
        inherited = roles.following_numbers;
        (token, roles.word)
    })
}

/// What a word says about itself and about the numbers after it.
struct WordRoles {
    word: Role,
    following_numbers: Option<Role>,
}

fn word_roles(before: &[Token], word: &Token, next: Option<&Token>) -> WordRoles {
    let is_numbered = matches!(next, Some(Token::Number(_) | Token::Commit));

    if word.is_in(PRERELEASE_WORDS) || (is_numbered && word.is_in(CHANNEL_WORDS)) {
        WordRoles { word: Role::Prerelease, following_numbers: Some(Role::Prerelease) }
    } else if word.is_in(BUILD_WORDS) {
        WordRoles { word: Role::Build, following_numbers: Some(Role::Build) }
    } else if word.is_in(FILLER_WORDS) {
        WordRoles { word: Role::Build, following_numbers: None }
    } else if word.is_in(EDITION_WORDS) || ends_k3s(before, word) {
        WordRoles { word: Role::Variant, following_numbers: Some(Role::Build) }
    } else {
        WordRoles { word: Role::Variant, following_numbers: Some(Role::Variant) }
    }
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
fn ends_k3s(before: &[Token], word: &Token) -> bool {
    word.is_in(&["s"]) && matches!(before, [.., letter, Token::Number(_)] if letter.is_in(&["k"]))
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
    let is_time_of_day = before.last().is_some_and(|word| word.is_in(&["t"]));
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

/// A suffix, split into what stays the same between builds and what changes.
pub(super) struct SuffixShape {
    /// The suffix with `#` for each build number.
    pub(super) text: String,
    pub(super) build_numbers: Vec<u128>,
}

/// Separates what stays the same between builds from the build numbers.
///
/// `rc.1-debian-12-r4` gives `debian-12-r-#` and the build number 4. The prerelease is dropped, and
/// a commit becomes `@`.
pub(super) fn shape(tokens: &[Token]) -> SuffixShape {
    let mut parts = Vec::new();
    let mut build_numbers = Vec::new();
    for (token, role) in roles(tokens) {
        match (token, role) {
            (_, Role::Prerelease) => {}
            (Token::Commit, _) => parts.push("@".to_owned()),
            (Token::Number(number), Role::Build) => {
                parts.push("#".to_owned());
                build_numbers.push(*number);
            }
            _ => parts.push(token.to_string()),
        }
    }
    SuffixShape { text: parts.join("-"), build_numbers }
}

/// Whether two suffixes first differ in a number that may count builds, although Belay takes it for
/// a part of the variant.
pub(super) fn may_count_builds(left: &[Token], right: &[Token]) -> bool {
    let common = left.iter().zip(right).take_while(|(left, right)| left == right).count();
    let first_difference = (left.get(common), right.get(common));
    let differs_in_number =
        matches!(first_difference, (Some(Token::Number(_)), Some(Token::Number(_))));

    let last_word = left.iter().take(common).rfind(|token| matches!(token, Token::Word(_)));
    let follows_platform = last_word.is_some_and(|word| word.is_in(PLATFORM_WORDS));

    differs_in_number && !follows_platform
}

/// Whether two suffixes differ only in their numbers and commits.
pub fn has_same_words(left: &str, right: &str) -> bool {
    let Some(left) = tokenize(left) else { return false };
    let Some(right) = tokenize(right) else { return false };

    left.iter().map(Token::word).eq(right.iter().map(Token::word))
}
