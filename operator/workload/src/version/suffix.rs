//! The suffix of a version: a prerelease (`-rc.1`), a build (`-r10`) or a variant (`-alpine`).
//!
//! A word that is in none of the lists below counts as part of the variant, which Belay never changes.

use std::fmt;

use super::number::{Kind, has_commit_length};

pub const SEPARATORS: [char; 4] = ['-', '.', '_', '+'];

const PRERELEASES: &[&str] =
    &["alpha", "beta", "rc", "cr", "pre", "prerelease", "preview", "milestone", "snapshot"];
/// These mean a prerelease only if a number follows: `-dev.3` is one, but `-dev` is often an image
/// with a shell.
const CHANNELS: &[&str] =
    &["dev", "nightly", "canary", "next", "edge", "test", "unstable", "experimental", "ea"];
/// Words that name no variant, and whose numbers count builds.
const BUILDS: &[&str] = &[
    "r", "rev", "p", "patch", "post", "fix", "hotfix", "security", "build", "ls", "sp", "up",
    "update",
];
/// Words that name a variant, and whose numbers count its builds.
const EDITIONS: &[&str] = &["b", "ce", "ee", "ci", "run", "eksbuild", "gke"];
/// Words that name no variant, and say nothing about a number. `t` and `z` occur in timestamps.
const FILLERS: &[&str] = &["stable", "lts", "final", "ga", "release", "t", "z"];
/// Words that are followed by a platform's version, as in `jdk21`, and never by a build number. So a tag
/// with a higher number there is not reported as a possible update.
const PLATFORMS: &[&str] = &[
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

/// What a token belongs to.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Role {
    Prerelease,
    Variant,
    Build,
}

impl Token {
    fn is_in(&self, words: &[&str]) -> bool {
        matches!(self, Self::Word(word) if words.contains(&word.as_str()))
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

/// Whether a word looks like a commit hash, with or without the `g` of `git describe`.
pub fn is_commit(word: &str) -> bool {
    let hash = word.strip_prefix('g').unwrap_or(word);
    hash.len() >= 7 && hash.bytes().all(is_hex) && word.bytes().any(|byte| !byte.is_ascii_digit())
}

/// Like `is_commit`, but also accepts a hash that has only digits, as one short hash in 27 does.
pub fn may_be_commit(word: &str) -> bool {
    let is_hash =
        || word.starts_with('0') || word.parse().map_or(true, |n| Kind::of(n).is_commit());
    is_commit(word)
        || has_commit_length(word.len()) && word.bytes().all(|b| b.is_ascii_digit()) && is_hash()
}

/// Whether a word before the version is a commit. Six characters are enough there, because it cannot be a
/// build number.
pub(super) fn is_commit_in_name(word: &str) -> bool {
    let has_digit = word.contains(|one: char| one.is_ascii_digit());
    may_be_commit(word)
        || word.len() == 6
            && has_digit
            && word.contains(char::is_alphabetic)
            && word.bytes().all(is_hex)
}

fn is_hex(byte: u8) -> bool {
    matches!(byte, b'0'..=b'9' | b'a'..=b'f')
}

/// Splits a suffix such as `rc.1` or `ls255`. Returns `None` if it has an empty part or an invalid
/// character.
pub(super) fn tokens(text: &str) -> Option<Vec<Token>> {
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
            part.as_bytes().chunk_by(|one, next| one.is_ascii_digit() == next.is_ascii_digit());
        tokens.extend(runs.map(|run| {
            let run = String::from_utf8_lossy(run);
            run.parse().map_or_else(|_| Token::Word(run.to_ascii_lowercase()), Token::Number)
        }));
    }
    Some(tokens)
}

fn is_prerelease_at(tokens: &[Token], index: usize) -> bool {
    let is_numbered = matches!(tokens.get(index + 1), Some(Token::Number(_) | Token::Commit));
    tokens
        .get(index)
        .is_some_and(|token| token.is_in(PRERELEASES) || (is_numbered && token.is_in(CHANNELS)))
}

fn roles(tokens: &[Token]) -> impl Iterator<Item = (&Token, Role)> {
    // The role that the last word gives to the numbers after it.
    let mut numbers = None;
    tokens.iter().enumerate().map(move |(index, token)| {
        let (before, rest) = tokens.split_at(index);
        let role;
        (role, numbers) = match token {
            Token::Word(_) if is_prerelease_at(tokens, index) => {
                (Role::Prerelease, Some(Role::Prerelease))
            }
            Token::Word(_) if token.is_in(BUILDS) => (Role::Build, Some(Role::Build)),
            Token::Word(_) if token.is_in(FILLERS) => (Role::Build, None),
            Token::Word(_) if token.is_in(EDITIONS) || ends_k3s(before, token) => {
                (Role::Variant, Some(Role::Build))
            }
            Token::Word(_) => (Role::Variant, Some(Role::Variant)),
            _ if numbers == Some(Role::Prerelease) => (Role::Prerelease, numbers),
            _ if is_stamp(rest) || (numbers.is_none() && is_revision(before, rest)) => {
                (Role::Build, Some(Role::Build))
            }
            _ => (numbers.unwrap_or(Role::Variant), numbers.or(Some(Role::Variant))),
        };
        (token, role)
    })
}

/// Distributions of Kubernetes count their builds as in `k3s1`.
fn ends_k3s(before: &[Token], token: &Token) -> bool {
    token.is_in(&["s"]) && matches!(before, [.., k, Token::Number(_)] if k.is_in(&["k"]))
}

/// Whether the tokens start with a commit or a date. Those are never part of a variant, whichever word comes
/// before them.
fn is_stamp(tokens: &[Token]) -> bool {
    match tokens {
        [Token::Commit, ..]
        | [Token::Number(2000..=2099), Token::Number(1..=12), Token::Number(1..=31), ..] => true,
        [Token::Number(number), ..] => Kind::of(*number).is_long(),
        _ => false,
    }
}

/// Whether a number without a word is a package's revision or a build number, as in `1.6.0-2` and
/// `8.7-1031`. `1.6.0-17`, `1.6.0-3.12` and `1.6.0-8-jre` may name a runtime.
fn is_revision(before: &[Token], tokens: &[Token]) -> bool {
    match tokens {
        _ if before.last().is_some_and(|word| word.is_in(&["t"])) => true,
        [Token::Number(..=10 | 100..)] => true,
        [_, rest @ ..] => is_stamp(rest),
        [] => false,
    }
}

pub(super) fn stage(tokens: &[Token]) -> Stage {
    let stage = |(_, role)| match role {
        Role::Prerelease => Stage::Prerelease,
        Role::Variant => Stage::Variant,
        Role::Build => Stage::Final,
    };
    roles(tokens).map(stage).min().unwrap_or(Stage::Final)
}

/// Returns the tokens that name a variant, such as `debian` and `12` in `debian-12-r4`.
pub(super) fn variant(tokens: &[Token]) -> impl Iterator<Item = &Token> {
    roles(tokens).filter(|(_, role)| *role == Role::Variant).map(|(token, _)| token)
}

/// Returns `debian-12-r-#` and the build number 4 for `rc.1-debian-12-r4`. A commit becomes `@`.
pub(super) fn shape(tokens: &[Token]) -> (String, Vec<u128>) {
    let (mut parts, mut builds) = (Vec::new(), Vec::new());
    for (token, role) in roles(tokens).filter(|(_, role)| *role != Role::Prerelease) {
        parts.push(match (token, role) {
            (Token::Commit, _) => "@".to_owned(),
            (Token::Number(number), Role::Build) => {
                builds.push(*number);
                "#".to_owned()
            }
            _ => token.to_string(),
        });
    }
    (parts.join("-"), builds)
}

/// Whether two suffixes first differ in a number that may count builds, although Belay takes it for a
/// part of the variant.
pub(super) fn may_count_builds(one: &[Token], other: &[Token]) -> bool {
    let same = one.iter().zip(other).take_while(|(one, other)| one == other).count();
    let word = one.iter().take(same).rfind(|token| matches!(token, Token::Word(_)));
    matches!((one.get(same), other.get(same)), (Some(Token::Number(_)), Some(Token::Number(_))))
        && !word.is_some_and(|word| word.is_in(PLATFORMS))
}

/// Whether two suffixes differ only in their numbers and commits.
pub fn is_alike(one: &str, other: &str) -> bool {
    let words = |text| {
        let word = |token| if let Token::Word(word) = token { Some(word) } else { None };
        Some(tokens(text)?.into_iter().map(word).collect::<Vec<_>>())
    };
    words(one).is_some_and(|one| Some(one) == words(other))
}
