//! Tells a new base image from another edition of the application.
//!
//! Going from `-alpine3.20` to `-alpine3.21` is routine, but going from `-community` to
//! `-enterprise` is not. So only the base image and a word such as `hotfix` may differ between two
//! tags of one edition. Any other word of a suffix may name an edition.

use super::{
    suffix::{Token, ends_with_platform},
    words::Meaning,
};

/// No platform has a version as high as this, so such a number counts a pipeline's runs.
const LOWEST_RUN: u128 = 10_000;

/// What stays the same in a suffix from one version to the next. That is all but a prerelease and
/// the values of build numbers and commits.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SuffixForm {
    parts: Vec<Token>,
    /// The operating system of the base image.
    pub system: Option<&'static str>,
    /// The release of that system. It is empty if the suffix names none.
    pub system_release: Vec<u128>,
    /// The parts without the base image, and without a word such as `hotfix` and its number.
    edition: Vec<Token>,
    /// How many parts of the edition come before such a word, if there is one.
    before_hotfix: Option<usize>,
}

impl SuffixForm {
    pub(super) fn new(parts: Vec<Token>) -> Self {
        let mut form = Self::default();
        let mut rest = parts.as_slice();
        while let [part, following @ ..] = rest {
            rest = &following[form.add(part, following)..];
        }
        Self { parts, ..form }
    }

    /// Adds one part, and returns how many of the `following` ones belong to it.
    fn add(&mut self, part: &Token, following: &[Token]) -> usize {
        match part.meaning() {
            Meaning::Hotfix => {
                self.before_hotfix.get_or_insert(self.edition.len());
                return following.iter().take_while(|part| part.word().is_none()).count();
            }
            Meaning::CodeName(system, number) => {
                self.system = Some(system);
                self.system_release = vec![number];
            }
            Meaning::System(system, count) => {
                let numbers: Vec<_> =
                    following.iter().take(count).map_while(Token::number).collect();
                self.system = Some(system);
                // The single number of `alpine-2` is no release of Alpine, and may count builds.
                if numbers.len() == count {
                    self.system_release = numbers;
                    return count;
                }
            }
            _ => self.edition.push(part.clone()),
        }
        0
    }

    pub fn has_edition_of(&self, other: &Self) -> bool {
        self.edition == other.edition
    }

    pub fn is_hotfix(&self) -> bool {
        self.before_hotfix.is_some()
    }

    /// Whether this is a hotfix of `other`, if its last words describe the fix, as in `fix-login`.
    pub fn may_be_hotfix_of(&self, other: &Self) -> bool {
        self.before_hotfix.is_some_and(|count| self.edition[..count] == other.edition)
    }

    /// Whether both have the same system, and this one names an earlier release of it.
    pub fn has_older_base_than(&self, other: &Self) -> bool {
        self.system == other.system
            && !self.system_release.is_empty()
            && self.system_release < other.system_release
    }

    /// Whether it has a number that may count builds, unlike the `17` of `jdk17`.
    pub fn has_unknown_number(&self) -> bool {
        let mut parts = self.edition.iter().enumerate();
        parts.any(|(index, part)| {
            part.number().is_some() && !ends_with_platform(&self.edition[..index])
        })
    }

    pub fn has_build(&self) -> bool {
        self.parts.contains(&Token::Build)
    }

    /// Whether it has no commit, and no build number except at its end.
    pub fn varies_only_at_end(&self) -> bool {
        let before_build = self.parts.strip_suffix(&[Token::Build]).unwrap_or(&self.parts);
        !before_build.contains(&Token::Build) && !before_build.contains(&Token::Commit)
    }

    /// Whether it has a commit, a pipeline's run or a word such as `nightly`, which `other` lacks.
    pub fn adds_nightly_part_to(&self, other: &Self) -> bool {
        let mut added = self.parts.iter().filter(|part| !other.parts.contains(part));
        added.any(|part| {
            matches!(part, Token::Commit | Token::Number(LOWEST_RUN..))
                || part.meaning() == Meaning::Nightly
        })
    }

    pub fn adds_only_a_number_to(&self, other: &Self) -> bool {
        match self.parts.strip_prefix(other.parts.as_slice()) {
            Some([Token::Build]) => true,
            Some([number]) => number.word().is_none() && self.has_unknown_number(),
            Some([word, Token::Build]) => word.meaning() == Meaning::Run,
            _ => false,
        }
    }

    /// Whether the two differ, but have the same words.
    pub fn differs_only_in_numbers_from(&self, other: &Self) -> bool {
        let words = self.parts.iter().filter_map(Token::word);
        self != other && words.eq(other.parts.iter().filter_map(Token::word))
    }
}
