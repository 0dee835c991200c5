//! The suffix of a version: a prerelease (`-rc.1`), a build (`-r10`) or a variant (`-alpine`).

use std::fmt;

pub(crate) const SEPARATORS: [char; 4] = ['-', '.', '_', '+'];

const PRERELEASES: &[&str] =
    &["alpha", "beta", "rc", "cr", "pre", "prerelease", "preview", "milestone", "snapshot"];
/// These mean a prerelease only if a number follows: `-dev.3` is one, but `-dev` is often an image
/// with a shell.
const CHANNELS: &[&str] =
    &["dev", "nightly", "canary", "next", "edge", "test", "unstable", "experimental", "ea"];
/// Words that mark a build rather than a variant. `t` and `z` occur in timestamps.
const BUILDS: &[&str] = &[
    "r", "rev", "p", "patch", "post", "fix", "hotfix", "security", "build", "ls", "sp", "update",
    "stable", "lts", "final", "ga", "release", "t", "z",
];
/// Words whose number is part of the variant. `-pg16` is not a later build of `-pg15`.
const PLATFORMS: &[&str] = &[
    "alpine", "debian", "ubuntu", "ubi", "el", "rhel", "ltsc", "arm", "armv", "amd", "x", "cpuv",
    "cu", "cuda", "rocm", "java", "jdk", "jre", "node", "php", "py", "python", "ruby", "scala",
    "pg", "postgres", "mysql", "mariadb",
];

/// A run of digits or letters. Splitting them makes `r10` sort above `r9`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Token {
    Number(u128),
    Word(String),
    Commit(String),
}

/// The kind of suffix, in ascending order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Stage {
    Prerelease,
    /// The suffix has a word that is not known as a prerelease or a build.
    Variant,
    Final,
}

impl Token {
    /// One short hash in 27 has no letter.
    pub(super) fn may_be_commit(&self) -> bool {
        matches!(self, Self::Commit(_) | Self::Number(1_000_000..10_000_000))
    }

    fn is_in(&self, words: &[&str]) -> bool {
        matches!(self, Self::Word(word) if words.contains(&word.as_str()))
    }
}

impl fmt::Display for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Number(number) => number.fmt(f),
            Self::Word(text) | Self::Commit(text) => text.fmt(f),
        }
    }
}

/// Whether a word looks like a commit hash, with or without the `g` of `git describe`.
pub(crate) fn is_commit(word: &str) -> bool {
    let hash = word.strip_prefix('g').unwrap_or(word);
    hash.len() >= 7
        && hash.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))
        && hash.bytes().any(|byte| !byte.is_ascii_digit())
}

/// Splits a suffix such as `rc.1` or `ls255`. Returns `None` if it has an empty part or an invalid
/// character.
pub(super) fn tokens(text: &str) -> Option<Vec<Token>> {
    let mut tokens = Vec::new();
    for part in text.split(SEPARATORS) {
        if part.is_empty() || !part.bytes().all(|byte| byte.is_ascii_alphanumeric()) {
            return None;
        }
        if is_commit(part) {
            tokens.push(Token::Commit(part.to_owned()));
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
    let is_numbered = matches!(tokens.get(index + 1), Some(Token::Number(_) | Token::Commit(_)));
    tokens
        .get(index)
        .is_some_and(|token| token.is_in(PRERELEASES) || (is_numbered && token.is_in(CHANNELS)))
}

pub(super) fn stage(tokens: &[Token]) -> Stage {
    if (0..tokens.len()).any(|index| is_prerelease_at(tokens, index)) {
        Stage::Prerelease
    } else if variant(tokens).is_empty() {
        Stage::Final
    } else {
        Stage::Variant
    }
}

/// Returns the tokens that name a variant, such as `debian` and `12` in `debian-12-r4`.
pub(super) fn variant(tokens: &[Token]) -> Vec<&Token> {
    let mut is_platform = false;
    let mut variant = Vec::new();
    for (index, token) in tokens.iter().enumerate() {
        let counts = match token {
            Token::Word(_) => {
                is_platform = token.is_in(PLATFORMS);
                !token.is_in(BUILDS) && !is_prerelease_at(tokens, index)
            }
            Token::Number(_) => is_platform,
            Token::Commit(_) => false,
        };
        variant.extend(counts.then_some(token));
    }
    variant
}

/// `debian-12-r-#` for `rc.1-debian-12-r4`.
pub(super) fn shape(tokens: &[Token]) -> String {
    let (mut is_platform, mut is_prerelease) = (false, false);
    let mut parts = Vec::new();
    for (index, token) in tokens.iter().enumerate() {
        if matches!(token, Token::Word(_)) {
            (is_platform, is_prerelease) =
                (token.is_in(PLATFORMS), is_prerelease_at(tokens, index));
        }
        let is_kept = matches!(token, Token::Word(_)) || is_platform && !token.may_be_commit();
        if !is_prerelease {
            parts.push(if is_kept { token.to_string() } else { "#".to_owned() });
        }
    }
    parts.join("-")
}

/// Whether two suffixes differ only in their numbers and commits.
pub(crate) fn is_alike(one: &str, other: &str) -> bool {
    let words = |text| {
        let word = |token| if let Token::Word(word) = token { Some(word) } else { None };
        Some(tokens(text)?.into_iter().map(word).collect::<Vec<_>>())
    };
    words(one).is_some_and(|one| Some(one) == words(other))
}
