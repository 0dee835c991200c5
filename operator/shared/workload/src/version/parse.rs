//! Parses the version in a tag.
//!
//! Many projects do not use semantic versions. Their tags have a product's name, two or four
//! numbers, a date or a commit, as in `app@2.9.2`, `4.0.9.2-ls7` and `main-4f1c9a2-58`.
//! [`TagParts`] finds the numbers in such a tag, and turns them into a [`Version`].

use belay_api::limits;

use super::{
    Version,
    pattern::COMMIT_PLACEHOLDER,
    suffix::{self, SEPARATORS, Token},
};
use crate::text::starts_with_digit;

/// Separators between a product's name and its version.
const PRODUCT_SEPARATORS: [char; 5] = ['-', '_', '/', '@', '.'];
/// Prefixes that mark a plain number as a build number, as in `b4600`.
const BUILD_PREFIXES: [&str; 4] = ["b", "r", "build", "rev"];
/// The length of a date such as `2026-01-02`.
const DATE_LENGTH: usize = 10;
const YEAR_DIGITS: usize = 4;

/// A tag split into three parts, such as `app@v`, `2.9.2` and `-rc.1`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TagParts<'t> {
    pub prefix: &'t str,
    pub numbers: &'t str,
    pub suffix: &'t str,
}

impl<'t> TagParts<'t> {
    /// Splits a tag at its version, if it has one.
    pub fn parse(tag: &'t str) -> Option<Self> {
        if tag.len() > limits::TAG {
            return None;
        }
        Self::search_after_commit(tag).or_else(|| Self::search(tag))
    }

    /// Finds the version in a tag from CI, such as `main-4f1c9a2-58`.
    fn search_after_commit(tag: &'t str) -> Option<Self> {
        let commit = tag.split(SEPARATORS).find(|word| suffix::may_be_commit(word))?;
        let (before, after) = tag.split_once(commit)?;
        let after_separator = after.get(1..)?;
        let parts = Self::search(after_separator)?;

        // In `1.6.0-4f1c9a2-58`, the version comes first and the commit is part of its suffix.
        if Self::search(before.trim_end_matches(SEPARATORS)).is_some() {
            return None;
        }

        let prefix_length = tag.len() - parts.numbers.len() - parts.suffix.len();
        Some(Self { prefix: &tag[..prefix_length], ..parts })
    }

    /// Tries each digit as the start of the version, and prefers the first that fits.
    fn search(tag: &'t str) -> Option<Self> {
        let mut candidates = tag
            .match_indices(|character: char| character.is_ascii_digit())
            .map(|(start, _)| Self::split_at(tag, start))
            .filter(|parts| parts.can_start_here() && parts.version().is_some());
        let first = candidates.next()?;

        let better = if first.may_be_part_of_name() {
            candidates.find(|parts| !parts.may_be_part_of_name())
        } else {
            candidates.next().filter(|next| first.is_runtime_of(next))
        };
        Some(better.unwrap_or(first))
    }

    /// Whether this is a single number after a name, like the `2` in `log-2-v1.0.0`.
    fn may_be_part_of_name(&self) -> bool {
        !self.is_dotted() && !self.product().is_empty()
    }

    /// Whether these numbers name a runtime, and `next` has the real version. That is so in
    /// `py3.12-2.6.0` and `2.13-3.8.1`, but not in `1.6-2026.01.02`.
    fn is_runtime_of(&self, next: &Self) -> bool {
        let has_two_numbers = self.numbers.matches('.').count() == 1;
        let next_has_more = next.numbers.matches('.').count() > 1;
        let next_may_be_date =
            next.numbers.find('.').is_some_and(|first_length| first_length >= YEAR_DIGITS);
        let next_is_adjacent =
            self.suffix.trim_start_matches(['-', '_', 'v']).starts_with(next.numbers);

        has_two_numbers && next_has_more && !next_may_be_date && next_is_adjacent
    }

    /// Splits a tag whose numbers begin at the byte `start`.
    fn split_at(tag: &'t str, start: usize) -> Self {
        let (prefix, rest) = tag.split_at(start);
        let (numbers, suffix) = rest.split_at(numbers_length(rest));
        Self { prefix, numbers, suffix }
    }

    /// Whether a version can begin after this prefix. A single number that is attached to a word,
    /// as in `pg16`, is not a version unless the word marks a build.
    fn can_start_here(&self) -> bool {
        let is_inside_numbers =
            self.prefix.trim_end_matches('.').ends_with(|last: char| last.is_ascii_digit());
        if is_inside_numbers {
            return false;
        }

        let word = self.prefix.rsplit(PRODUCT_SEPARATORS).next().unwrap_or_default();
        // `b` is also a hex digit, so `b4600` is a build but `b123456` is a commit.
        let is_build = BUILD_PREFIXES.contains(&word)
            && !suffix::is_commit(&format!("{word}{}", self.numbers));
        self.is_separate_word() || self.is_dotted() || is_build
    }

    /// Whether the version is a separate word, as in `web-v1.2` but not `python3.12`.
    pub fn is_separate_word(&self) -> bool {
        let name = self.prefix.strip_suffix(['v', 'V']).unwrap_or(self.prefix);
        name.is_empty() || name.ends_with(PRODUCT_SEPARATORS)
    }

    /// Whether the version has more than one number. The numbers of a date are joined by `-`.
    pub fn is_dotted(&self) -> bool {
        self.numbers.contains(['.', '-'])
    }

    /// How many numbers the version has.
    pub fn count(&self) -> usize {
        self.numbers.split(['.', '-']).count()
    }

    /// The name before the version: `cli` in `cli-v3.0.0`, and empty in `v3.0.0`.
    pub fn product(&self) -> &'t str {
        let name = match self.prefix.strip_suffix(['v', 'V']) {
            Some(without_v) if self.is_separate_word() => without_v,
            _ => self.prefix,
        };
        name.trim_end_matches(PRODUCT_SEPARATORS)
    }

    /// Parses the parts. Returns `None` if they are not a version after all.
    pub fn version(&self) -> Option<Version> {
        let mut numbers = self
            .numbers
            .split(['.', '-'])
            .map(|number| number.parse().ok())
            .collect::<Option<Vec<u64>>>()?;
        // Without trailing zeros, `1.4` equals `1.4.0`.
        while numbers.last() == Some(&0) {
            numbers.pop();
        }

        // `0123456` and `1234abc` are commits.
        let is_padded = self.numbers.len() > 1 && self.numbers.starts_with('0');
        if !self.is_dotted() && (is_padded || self.has_attached_suffix()) {
            return None;
        }

        let (suffix_text, mut build) = match self.suffix.split_once('+') {
            Some((suffix_text, build_text)) => (suffix_text, suffix::tokenize(build_text)?),
            None => (self.suffix, Vec::new()),
        };
        let mut suffix = match suffix_text {
            "" => Vec::new(),
            text => suffix::tokenize(text.strip_prefix(SEPARATORS).unwrap_or(text))?,
        };
        self.normalize_suffix(&mut suffix, &mut build);

        let stage = suffix::stage(&suffix);
        let product = replace_commit(self.product());
        Some(Version { numbers, stage, suffix, build, product })
    }

    /// Whether the suffix follows the numbers without a separator, as in `2.0b1`.
    fn has_attached_suffix(&self) -> bool {
        !self.suffix.is_empty() && !self.suffix.starts_with(SEPARATORS)
    }

    /// Rewrites some ecosystems' own spellings, so that they sort as those ecosystems mean them.
    fn normalize_suffix(&self, suffix: &mut Vec<Token>, build: &mut Vec<Token>) {
        let is_attached = self.has_attached_suffix();
        match suffix.as_mut_slice() {
            // Python writes a prerelease as `2.0b1`.
            [Token::Word(word), Token::Number(_), ..] if is_attached && word.len() == 1 => {
                match word.as_str() {
                    "a" => "alpha".clone_into(word),
                    "b" => "beta".clone_into(word),
                    _ => {}
                }
            }
            // A single letter, as in `3.3a`, is a patch and sorts above `3.3`.
            [Token::Word(word)] if is_attached && word.len() == 1 => build.append(suffix),
            // An image tag has `_` for the `+` of `21.0.4+7`. With the word `build` before it, the
            // number counts builds and is not taken for a variant.
            [Token::Number(_), ..] if self.suffix.starts_with('_') => {
                suffix.insert(0, Token::Word("build".to_owned()));
            }
            _ => {}
        }
    }
}

/// Returns the length of the dotted numbers or the date with which `text` starts.
fn numbers_length(text: &str) -> usize {
    if starts_with_date(text) {
        return DATE_LENGTH;
    }

    let end = text.find(|character: char| !character.is_ascii_digit() && character != '.');
    let numbers = text[..end.unwrap_or(text.len())].trim_end_matches('.');

    // The commit in `1.6.4f1c9a2` starts with a digit by chance.
    if let Some(last_dot) = numbers.rfind('.')
        && text[last_dot + 1..].split(SEPARATORS).next().is_some_and(suffix::is_commit)
    {
        return last_dot;
    }
    numbers.len()
}

fn starts_with_date(text: &str) -> bool {
    let Some((date, rest)) = text.split_at_checked(DATE_LENGTH) else { return false };

    date.as_bytes().get(YEAR_DIGITS) == Some(&b'-')
        && date.parse::<jiff::civil::Date>().is_ok()
        && !starts_with_digit(rest)
}

/// Puts `{commit}` in place of a commit in a product's name, so that all builds of a branch have
/// the same product.
fn replace_commit(name: &str) -> String {
    match name.split(SEPARATORS).find(|word| suffix::is_commit_in_name(word)) {
        Some(commit) => name.replacen(commit, COMMIT_PLACEHOLDER, 1),
        None => name.to_owned(),
    }
}

impl Version {
    /// Parses a version without a product name: `v1.2.3-rc.1`, `1.2`, `1.2.3.4-r2`, `2026-01-02`.
    pub fn parse(text: &str) -> Option<Self> {
        let without_v = text.strip_prefix(['v', 'V']).unwrap_or(text);
        TagParts::split_at(without_v, 0).version()
    }

    /// Finds the version in a tag that may start with a product name: `app@2.9.2`, `b4600`.
    pub fn find(tag: &str) -> Option<Self> {
        TagParts::parse(tag)?.version()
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
    fn version_is_parsed_and_printed_in_normal_form(
        #[case] text: &str,
        #[case] expected: Option<&str>,
    ) {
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
    fn tag_is_split_into_product_and_version(
        #[case] tag: &str,
        #[case] expected: Option<(&str, &str)>,
    ) {
        let version = Version::find(tag);
        let printed = version.as_ref().map(ToString::to_string);

        assert_eq!(version.as_ref().map(Version::product).zip(printed.as_deref()), expected);
    }

    #[rstest]
    #[case("1.9.0 1.10.0-alpha 1.10.0-beta.2 1.10.0-rc9 1.10.0-rc10 1.10.0 1.10.0-r9 1.10.0-r10")]
    #[case("1.0.0 1.0.0+9 1.0.0+10 1.0.0+b9 1.0.0+b10 1.0.1+b1")]
    #[case("4.0.9-ls9 4.0.9-ls10 4.0.9.1-ls2 4.0.9.2-rc1 4.0.9.2")]
    #[case("2.0a1 2.0b1 2.0rc1 2.0 2.0a 2.0b")]
    #[case("1.0-rc1-alpine 1.0-alpine 1.0-alpine-r1")]
    #[case("2026-04-02T09-59-59Z 2026-04-02T10-00-00Z 2026-04-03T01-00-00Z")]
    fn versions_sort_in_ascending_order(#[case] tags: &str) {
        let versions: Vec<_> = tags.split(' ').map(|tag| Version::parse(tag).unwrap()).collect();
        assert!(versions.is_sorted_by(|lower, higher| lower < higher), "{versions:#?}");
    }

    proptest! {
        #[test]
        fn parsing_never_panics(text in "[0-9v.+@é-]{0,14}\\PC{0,8}") {
            Version::parse(&text);
            Version::find(&text);
        }
    }
}
