//! Parses the version in a tag.

use std::{borrow::Cow, fmt};

use belay_api::limits;

use super::{
    Kind, TagPattern,
    pattern::COMMIT,
    suffix::{self, SEPARATORS, Stage, Token},
};

/// Separators between a product's name and its version.
const AFTER_PRODUCT: [char; 5] = ['-', '_', '/', '@', '.'];
/// Prefixes that mark a plain number as a build number, as in `b4600`.
const BUILD_PREFIXES: [&str; 4] = ["b", "r", "build", "rev"];

/// A version as real projects write it, which is often not semver. Digits are compared numerically
/// wherever they appear. A prerelease sorts below its version, and a build above it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Version {
    /// Without trailing zeros, so that `1.4` equals `1.4.0`.
    numbers: Vec<u64>,
    stage: Stage,
    suffix: Vec<Token>,
    /// The part after `+`.
    build: Vec<Token>,
    product: String,
}

/// A tag split into three parts, such as `app@v`, `2.9.2` and `-rc.1`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TagParts<'t> {
    pub prefix: &'t str,
    pub numbers: &'t str,
    pub suffix: &'t str,
}

impl<'t> TagParts<'t> {
    /// Splits a tag at its version, if it has one.
    pub fn of(tag: &'t str) -> Option<Self> {
        if tag.len() > limits::TAG {
            return None;
        }
        Self::after_commit(tag).or_else(|| Self::search(tag))
    }

    /// Finds the version in a tag from CI, such as `main-4f1c9a2-58`.
    fn after_commit(tag: &'t str) -> Option<Self> {
        let commit = tag.split(SEPARATORS).find(|word| suffix::may_be_commit(word))?;
        let (before, after) = tag.split_once(commit)?;
        let is_first = || Self::search(before.trim_end_matches(SEPARATORS)).is_none();
        let rest = Self::search(after.get(1..)?).filter(|_| is_first())?;
        let length = tag.len() - rest.numbers.len() - rest.suffix.len();
        Some(Self { prefix: &tag[..length], ..rest })
    }

    fn search(tag: &'t str) -> Option<Self> {
        let starts = tag.match_indices(|one: char| one.is_ascii_digit()).map(|(at, _)| at);
        let mut found = starts
            .map(|at| Self::at(tag, at))
            .filter(|parts| parts.can_start_here() && parts.version().is_some());
        let first = found.next()?;
        // In `log-2-v1.0.0` the `2` is part of the name.
        let is_clear = |parts: &Self| parts.is_dotted() || parts.product().is_empty();
        Some(if is_clear(&first) {
            found.next().filter(|next| first.is_runtime_of(next)).unwrap_or(first)
        } else {
            found.find(is_clear).unwrap_or(first)
        })
    }

    /// Whether these numbers name a runtime, as the first ones in `py3.12-2.6.0` and `2.13-3.8.1` do.
    fn is_runtime_of(&self, next: &Self) -> bool {
        let dots = |parts: &Self| parts.numbers.matches('.').count();
        dots(self) == 1
            && dots(next) > 1
            && next.numbers.find('.') < Some(4)
            && self.suffix.trim_start_matches(['-', '_', 'v']).starts_with(next.numbers)
    }

    fn at(tag: &'t str, start: usize) -> Self {
        let (prefix, rest) = tag.split_at(start);
        let is_date = rest.get(..10).is_some_and(|day| {
            day.as_bytes().get(4) == Some(&b'-') && day.parse::<jiff::civil::Date>().is_ok()
        }) && !rest[10..].starts_with(|one: char| one.is_ascii_digit());
        let end = rest.find(|one: char| !one.is_ascii_digit() && one != '.').unwrap_or(rest.len());
        let end = if is_date { 10 } else { rest[..end].trim_end_matches('.').len() };
        // The commit in `1.6.4f1c9a2` starts with a digit by chance.
        let is_before_commit =
            |dot: &usize| rest[dot + 1..].split(SEPARATORS).next().is_some_and(suffix::is_commit);
        let end = rest[..end].rfind('.').filter(is_before_commit).unwrap_or(end);
        let (numbers, suffix) = rest.split_at(end);
        Self { prefix, numbers, suffix }
    }

    fn can_start_here(&self) -> bool {
        let is_inside =
            self.prefix.trim_end_matches('.').ends_with(|one: char| one.is_ascii_digit());
        let word = self.prefix.rsplit(AFTER_PRODUCT).next().unwrap_or_default();
        let is_build = BUILD_PREFIXES.contains(&word)
            && !suffix::is_commit(&format!("{word}{}", self.numbers));
        !is_inside && (self.is_apart() || self.is_dotted() || is_build)
    }

    /// Whether the version is a separate word, as in `web-v1.2` but not `python3.12`.
    pub fn is_apart(&self) -> bool {
        let name = self.prefix.strip_suffix(['v', 'V']).unwrap_or(self.prefix);
        name.is_empty() || name.ends_with(AFTER_PRODUCT)
    }

    /// Whether the version has more than one number.
    pub fn is_dotted(&self) -> bool {
        self.numbers.contains(['.', '-'])
    }

    /// The name before the version: `cli` in `cli-v3.0.0`, and empty in `v3.0.0`.
    pub fn product(&self) -> &'t str {
        let name = self.prefix.strip_suffix(['v', 'V']).filter(|_| self.is_apart());
        name.unwrap_or(self.prefix).trim_end_matches(AFTER_PRODUCT)
    }

    pub fn version(&self) -> Option<Version> {
        let numbers = self.numbers.split(['.', '-']).map(|number| number.parse().ok());
        let mut numbers: Vec<u64> = numbers.collect::<Option<_>>()?;
        let is_attached = !self.suffix.is_empty() && !self.suffix.starts_with(SEPARATORS);
        // `0123456` and `1234abc` are commits.
        let is_padded = self.numbers.len() > 1 && self.numbers.starts_with('0');
        if !self.is_dotted() && (is_attached || is_padded) {
            return None;
        }
        while numbers.last() == Some(&0) {
            numbers.pop();
        }
        let (suffix, mut build) = match self.suffix.split_once('+') {
            Some((suffix, build)) => (suffix, suffix::tokens(build)?),
            None => (self.suffix, Vec::new()),
        };
        let mut suffix = match suffix {
            "" => Vec::new(),
            text => suffix::tokens(text.strip_prefix(SEPARATORS).unwrap_or(text))?,
        };
        match suffix.as_mut_slice() {
            // Python's spelling, as in `2.0b1`.
            [Token::Word(word), Token::Number(_), ..] if is_attached && word.len() == 1 => {
                match word.as_str() {
                    "a" => "alpha".clone_into(word),
                    "b" => "beta".clone_into(word),
                    _ => {}
                }
            }
            // A lettered patch, as in `3.3a`.
            [Token::Word(word)] if is_attached && word.len() == 1 => build.append(&mut suffix),
            // An image tag has `_` for the `+` of `21.0.4+7`.
            [Token::Number(_), ..] if self.suffix.starts_with('_') => {
                suffix.insert(0, Token::Word("build".to_owned()));
            }
            _ => {}
        }
        let (stage, name) = (suffix::stage(&suffix), self.product());
        let commit = name.split(SEPARATORS).find(|word| suffix::is_commit_in_name(word));
        let product = commit.map_or_else(|| name.to_owned(), |one| name.replacen(one, COMMIT, 1));
        Some(Version { numbers, stage, suffix, build, product })
    }
}

impl Version {
    /// Parses a version without a product name: `v1.2.3-rc.1`, `1.2`, `1.2.3.4-r2`, `2026-01-02`.
    pub fn parse(text: &str) -> Option<Self> {
        TagParts::at(text.strip_prefix(['v', 'V']).unwrap_or(text), 0).version()
    }

    /// Finds the version in a tag that may start with a product name: `app@2.9.2`, `b4600`.
    pub fn find(tag: &str) -> Option<Self> {
        TagParts::of(tag)?.version()
    }

    /// The name before the version, or empty. It has `{commit}` in place of a commit.
    pub fn product(&self) -> &str {
        &self.product
    }

    /// Whether the suffix looks like a prerelease.
    pub fn is_prerelease(&self) -> bool {
        self.stage == Stage::Prerelease
    }

    /// Whether the version has no suffix, or only a build suffix.
    pub fn is_final(&self) -> bool {
        self.stage == Stage::Final
    }

    pub fn has_suffix(&self) -> bool {
        !self.suffix.is_empty() || !self.build.is_empty()
    }

    /// The variant in the suffix, such as `alpine` in `1.6.0-rc.1-alpine`. Empty if there is none.
    pub fn variant(&self) -> String {
        join(suffix::variant(&self.suffix))
    }

    /// Returns the version without the number that the pattern's `{build}` matches, because that number is
    /// not part of the variant.
    pub fn without_build(&self, pattern: &TagPattern) -> Cow<'_, Self> {
        let mut version = Cow::Borrowed(self);
        if pattern.has_build() && self.build.is_empty() {
            version.to_mut().suffix.pop();
        }
        version
    }

    /// Returns the shape of its suffix, and the kinds of its first `count` numbers and its builds.
    pub fn shape(&self, count: usize) -> (String, Vec<Kind>) {
        let (shape, builds) = suffix::shape(&self.suffix);
        let numbers: Vec<_> = (0..count).map(|index| self.number(index).into()).collect();
        (shape, Kind::of_all(&numbers, &builds))
    }

    /// Whether one has a date among its numbers where the other has none.
    pub fn differs_by_date(&self, other: &Self) -> bool {
        let count = self.numbers.len().max(other.numbers.len());
        let pairs = self.shape(count).1.into_iter().zip(other.shape(count).1).take(count);
        pairs.enumerate().any(|(at, (own, other))| own.differs_by_date(other, at == 0 && count > 1))
    }

    /// Whether the two suffixes first differ in a number that may count builds, because it does not follow a
    /// known platform such as `jdk`.
    pub fn may_be_build_of(&self, other: &Self) -> bool {
        suffix::may_count_builds(&self.suffix, &other.suffix)
    }

    /// Whether the first number that differs may be a commit, as in `1.6.8123456`.
    pub fn differs_by_commit(&self, other: &Self, pattern: &TagPattern) -> bool {
        let first = self.numbers.iter().zip(&other.numbers).find(|(own, other)| own != other);
        first.is_some_and(|(own, _)| self.takes_for_commit(*own, pattern))
    }

    /// Whether what looks like its version is a commit without letters, as in `main-8123456`.
    pub fn is_only_a_commit(&self, pattern: &TagPattern) -> bool {
        matches!(self.numbers[..], [number] if self.takes_for_commit(number, pattern))
    }

    fn takes_for_commit(&self, number: u64, pattern: &TagPattern) -> bool {
        let is_explained =
            pattern.has_commit() || pattern.has_build() || self.product.contains(COMMIT);
        !is_explained && Kind::of(number.into()).is_commit()
    }

    /// Whether the first two numbers are the same.
    pub fn is_in_line_of(&self, other: &Self) -> bool {
        (self.major(), self.number(1)) == (other.major(), other.number(1))
    }

    /// Whether the first `count` numbers are higher.
    pub fn leads(&self, other: &Self, count: usize) -> bool {
        (0..count).map(|index| self.number(index)).gt((0..count).map(|index| other.number(index)))
    }

    pub fn major(&self) -> u64 {
        self.number(0)
    }

    pub fn number(&self, index: usize) -> u64 {
        self.numbers.get(index).copied().unwrap_or_default()
    }

    /// Whether the version is one long number, which could be a commit hash without letters.
    pub fn may_be_commit(&self) -> bool {
        matches!(self.numbers[..], [number] if number >= 1_000_000)
    }

    /// Whether the two differ only in their suffixes, or could both be commits. Their order is then
    /// a guess that the publication times must confirm.
    pub fn is_sibling_of(&self, other: &Self) -> bool {
        self.numbers == other.numbers || (self.may_be_commit() && other.may_be_commit())
    }

    /// Whether the order of the two is a guess: they are siblings, and build numbers after `+` do not settle
    /// it.
    pub fn is_order_a_guess(&self, other: &Self) -> bool {
        let are_builds = (&self.numbers, &self.suffix) == (&other.numbers, &other.suffix)
            && !self.build.is_empty()
            && !other.build.is_empty()
            && suffix::is_alike(&join(&self.build), &join(&other.build));
        self.is_sibling_of(other) && !are_builds
    }

    /// The first three numbers, which are all that a range compares.
    pub fn semantic(&self) -> semver::Version {
        semver::Version::new(self.number(0), self.number(1), self.number(2))
    }

    /// The suffix in a form that semver orders the same way, such as `rc.10` for `-rc10`.
    pub(super) fn dotted_suffix(&self) -> String {
        join(&self.suffix)
    }
}

fn join<'t>(tokens: impl IntoIterator<Item = &'t Token>) -> String {
    tokens.into_iter().map(ToString::to_string).collect::<Vec<_>>().join(".")
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.semantic().fmt(f)?;
        self.numbers.iter().skip(3).try_for_each(|number| write!(f, ".{number}"))?;
        for (separator, tokens) in [('-', &self.suffix), ('+', &self.build)] {
            if !tokens.is_empty() {
                write!(f, "{separator}{}", join(tokens))?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case("1.2.3", Some("1.2.3"))]
    #[case("v1.2.3", Some("1.2.3"))]
    #[case("1.2", Some("1.2.0"))]
    #[case("1", Some("1.0.0"))]
    #[case("1.2-rc1", Some("1.2.0-rc.1"))]
    #[case("1.2b1", Some("1.2.0-beta.1"))]
    #[case("1.2+b1", Some("1.2.0+b.1"))]
    #[case("1.2.3.4", Some("1.2.3.4"))]
    #[case("6.1.0.Final", Some("6.1.0-final"))]
    #[case("2026.01.02", Some("2026.1.2"))]
    #[case("2026-01-02", Some("2026.1.2"))]
    #[case("v26.04-rc.1", Some("26.4.0-rc.1"))]
    #[case("0123456", None)]
    #[case("1234abc", None)]
    #[case("latest", None)]
    #[case("web-1.0", None)]
    #[case("", None)]
    #[case("v", None)]
    #[case("-", None)]
    #[case("1.", None)]
    #[case("1..2", None)]
    #[case("1.2-", None)]
    #[case("18446744073709551615.0.0", Some("18446744073709551615.0.0"))]
    #[case("18446744073709551616.0.0", None)]
    #[case("٣.1.0", None)]
    fn versions_are_read(#[case] text: &str, #[case] expected: Option<&str>) {
        assert_eq!(Version::parse(text).map(|version| version.to_string()).as_deref(), expected);
    }

    #[rstest]
    #[case("v1.2.3", Some(("", "1.2.3")))]
    #[case("app@2.9.2", Some(("app", "2.9.2")))]
    #[case("version/2026.5.0", Some(("version", "2026.5.0")))]
    #[case("k8s-chart_3.0", Some(("k8s-chart", "3.0.0")))]
    #[case("log-2-v1.0.0", Some(("log-2", "1.0.0")))]
    #[case("2fa-1.4", Some(("2fa", "1.4.0")))]
    #[case("lang1.22.3", Some(("lang", "1.22.3")))]
    #[case("sdk/v3", Some(("sdk", "3.0.0")))]
    #[case("b4600", Some(("b", "4600.0.0")))]
    #[case("b460012", None)]
    #[case("cuda12.4-2.6.0", Some(("cuda12.4", "2.6.0")))]
    #[case("1.6-2026.01.02", Some(("", "1.6.0-2026.1.2")))]
    #[case("1.6-alpine-3.20.1", Some(("", "1.6.0-alpine.3.20.1")))]
    #[case("dev-0a1b2c3-41", Some(("dev-{commit}", "41.0.0")))]
    #[case("dev.0a1b2c3.41", Some(("dev.{commit}", "41.0.0")))]
    #[case("8123456-v1.2", Some(("{commit}", "1.2.0")))]
    #[case("dev-41-0123456", Some(("dev", "41.0.0-commit")))]
    #[case("1.6.4abcdef1", Some(("", "1.6.0-commit")))]
    #[case("sha-12ab34c", None)]
    #[case("pg16", None)]
    fn a_product_stands_before_the_version(
        #[case] tag: &str,
        #[case] expected: Option<(&str, &str)>,
    ) {
        let found = Version::find(tag).map(|one| (one.product().to_owned(), one.to_string()));
        assert_eq!(found.as_ref().map(|(product, one)| (&**product, &**one)), expected);
    }

    #[rstest]
    #[case("1.9.0 1.10.0-alpha 1.10.0-beta.2 1.10.0-rc9 1.10.0-rc10 1.10.0 1.10.0-r9 1.10.0-r10")]
    #[case("1.0.0 1.0.0+9 1.0.0+10 1.0.0+b9 1.0.0+b10 1.0.1+b1")]
    #[case("4.0.9-ls9 4.0.9-ls10 4.0.9.1-ls2 4.0.9.2-rc1 4.0.9.2")]
    #[case("2.0a1 2.0b1 2.0rc1 2.0 2.0a 2.0b")]
    #[case("1.0-rc1-alpine 1.0-alpine 1.0-alpine-r1")]
    #[case("2026-04-02T09-59-59Z 2026-04-02T10-00-00Z 2026-04-03T01-00-00Z")]
    fn versions_rise(#[case] tags: &str) {
        let versions: Vec<_> = tags.split(' ').map(|tag| Version::parse(tag).unwrap()).collect();
        assert!(versions.is_sorted_by(|one, next| one < next), "{versions:#?}");
    }

    proptest! {
        #[test]
        fn no_text_makes_the_reader_panic(text in "[0-9v.+@é-]{0,14}\\PC{0,8}") {
            Version::parse(&text);
            Version::find(&text);
        }
    }
}
