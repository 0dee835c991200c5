//! Tells a new base image from another edition of the application.
//!
//! Going from `-alpine3.20` to `-alpine3.21` is routine, but going from `-community` to
//! `-enterprise` is not. So only the words in the lists below may differ between two tags of one
//! edition. Any other word of a suffix may name an edition.

use crate::version::suffix::is_platform;

/// The operating systems of base images, each with how many numbers its releases have.
const SYSTEMS: [(&str, usize); 5] =
    [("alpine", 2), ("debian", 1), ("ubuntu", 2), ("ubi", 1), ("el", 1)];
/// The names of releases, each with its system and its number.
const CODE_NAMES: [(&str, &str, u64); 12] = [
    ("jessie", "debian", 8),
    ("stretch", "debian", 9),
    ("buster", "debian", 10),
    ("bullseye", "debian", 11),
    ("bookworm", "debian", 12),
    ("trixie", "debian", 13),
    ("forky", "debian", 14),
    ("bionic", "ubuntu", 18),
    ("focal", "ubuntu", 20),
    ("jammy", "ubuntu", 22),
    ("noble", "ubuntu", 24),
    ("resolute", "ubuntu", 26),
];
/// Words that mark a single fix, after which the ordinary releases go on without that word.
const HOTFIX_WORDS: [&str; 6] = ["hotfix", "fix", "bugfix", "hf", "patch", "security"];

/// What the suffix of a tag says about its image.
#[derive(Debug, Default)]
pub(super) struct Edition<'s> {
    /// The operating system of its base image.
    pub(super) system: Option<&'static str>,
    /// The release of that system. It is empty if the suffix names none.
    pub(super) system_release: Vec<u64>,
    /// The other parts of the suffix, without a word such as `hotfix` and its number.
    parts: Vec<&'s str>,
    /// How many of those parts come before such a word, if there is one.
    before_hotfix: Option<usize>,
}

impl<'s> Edition<'s> {
    /// Reads the suffix of a [`Shape`](super::shape::Shape), such as `debian-12-r-#`.
    pub(super) fn parse(suffix: &'s str) -> Self {
        let parts: Vec<_> = suffix.split_terminator('-').collect();
        let mut edition = Self::default();

        let mut rest = parts.as_slice();
        while let [part, following @ ..] = rest {
            let used = edition.add(part, following);
            rest = &following[used..];
        }
        edition
    }

    /// Adds one part, and returns how many of the `following` ones belong to it.
    fn add(&mut self, part: &'s str, following: &[&str]) -> usize {
        if is_hotfix_word(part) {
            self.before_hotfix.get_or_insert(self.parts.len());
            return following.iter().take_while(|part| !is_word(part)).count();
        }

        if let Some((_, system, number)) = CODE_NAMES.iter().find(|(name, ..)| *name == part) {
            self.system = Some(system);
            self.system_release = vec![*number];
        } else if let Some((system, count)) = SYSTEMS.iter().find(|(name, _)| *name == part) {
            let numbers: Vec<_> =
                following.iter().take(*count).map_while(|part| part.parse().ok()).collect();
            self.system = Some(system);
            // The single number of `alpine-2` is no release of Alpine, and may count builds.
            if numbers.len() == *count {
                self.system_release = numbers;
                return *count;
            }
        } else {
            self.parts.push(part);
        }
        0
    }

    pub(super) fn is_same_as(&self, other: &Self) -> bool {
        self.parts == other.parts
    }

    pub(super) fn is_hotfix(&self) -> bool {
        self.before_hotfix.is_some()
    }

    /// Whether this is a hotfix of `other`, if its last words describe the fix, as in `fix-login`.
    pub(super) fn may_be_hotfix_of(&self, other: &Self) -> bool {
        self.before_hotfix.is_some_and(|count| self.parts[..count] == other.parts)
    }

    /// Whether both have the same system, and this one names an earlier release of it.
    pub(super) fn has_older_base_than(&self, other: &Self) -> bool {
        self.system == other.system
            && !self.system_release.is_empty()
            && self.system_release < other.system_release
    }

    /// Whether it has a number that may count builds, unlike the `17` of `jdk17`.
    pub(super) fn has_unknown_number(&self) -> bool {
        let mut is_after_platform = false;
        for part in &self.parts {
            if is_word(part) {
                is_after_platform = is_platform(part);
            } else if !is_after_platform && part.parse::<u128>().is_ok() {
                return true;
            }
        }
        false
    }
}

/// Whether a word, in any case and with any number after it, is one such as `hotfix`.
pub(super) fn is_hotfix_word(word: &str) -> bool {
    let letters = word.trim_end_matches(|last: char| last.is_ascii_digit());
    HOTFIX_WORDS.iter().any(|known| letters.eq_ignore_ascii_case(known))
}

/// Whether a part of a shape's suffix is neither a number, a build number nor a commit.
pub(super) fn is_word(part: &str) -> bool {
    part.starts_with(|first: char| first.is_ascii_alphabetic())
}
