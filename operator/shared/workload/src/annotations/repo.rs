//! Names of GitHub repositories.

use std::{
    cmp::Ordering,
    fmt,
    hash::{Hash, Hasher},
    str::FromStr,
};

use crate::text::excerpt;

const MAX_OWNER_LENGTH: usize = 100;
const MAX_NAME_LENGTH: usize = 100;

/// A GitHub repository as `owner/name`. It displays as written but, like GitHub, ignores case in
/// comparisons.
#[derive(Debug, Clone)]
pub struct RepoSlug {
    text: String,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("read {text:?} as a GitHub repository: expected owner/name")]
pub struct InvalidRepo {
    text: String,
}

impl RepoSlug {
    /// `owner/name` as written.
    pub fn as_str(&self) -> &str {
        &self.text
    }

    pub fn owner(&self) -> &str {
        let (owner, _name) = self.text.split_once('/').unwrap_or_default();
        owner
    }

    pub fn name(&self) -> &str {
        let (_owner, name) = self.text.split_once('/').unwrap_or_default();
        name
    }
}

impl FromStr for RepoSlug {
    type Err = InvalidRepo;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text.split_once('/') {
            Some((owner, name)) if is_valid_owner(owner) && is_valid_name(name) => {
                Ok(Self { text: text.to_owned() })
            }
            _ => Err(InvalidRepo { text: excerpt(text) }),
        }
    }
}

fn is_valid_owner(owner: &str) -> bool {
    (1..=MAX_OWNER_LENGTH).contains(&owner.len())
        && owner.bytes().all(is_word_byte)
        && !owner.starts_with('-')
}

fn is_valid_name(name: &str) -> bool {
    (1..=MAX_NAME_LENGTH).contains(&name.len())
        && name.bytes().all(|byte| is_word_byte(byte) || byte == b'.')
        && name != "."
        && name != ".."
}

fn is_word_byte(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_')
}

impl PartialEq for RepoSlug {
    fn eq(&self, other: &Self) -> bool {
        self.text.eq_ignore_ascii_case(&other.text)
    }
}

impl Eq for RepoSlug {}

impl Hash for RepoSlug {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.text.to_ascii_lowercase().hash(state);
    }
}

impl Ord for RepoSlug {
    fn cmp(&self, other: &Self) -> Ordering {
        self.text.to_ascii_lowercase().cmp(&other.text.to_ascii_lowercase())
    }
}

impl PartialOrd for RepoSlug {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl fmt::Display for RepoSlug {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.text)
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case("acme/web")]
    #[case("Acme-Inc/web.site_2")]
    #[case("dev_acme/.github")]
    fn a_repository_is_owner_and_name(#[case] text: &str) {
        let repo: RepoSlug = text.parse().unwrap();
        assert_eq!(format!("{}/{}", repo.owner(), repo.name()), text);
    }

    #[rstest]
    #[case("")]
    #[case("acme")]
    #[case("acme/")]
    #[case("/web")]
    #[case("acme/web/x")]
    #[case("https://github.com/acme/web")]
    #[case("acme/..")]
    #[case("../web")]
    #[case("acme/we b")]
    #[case("acme/web?x=1")]
    #[case("acme/web#x")]
    #[case("acme/wéb")]
    #[case("-acme/web")]
    #[case("acme/web\n")]
    #[case("acme/%2e%2e")]
    #[case(&format!("acme/{}", "a".repeat(101)))]
    fn invalid_repository_is_rejected(#[case] text: &str) {
        text.parse::<RepoSlug>().unwrap_err();
    }

    #[test]
    fn comparison_ignores_case() {
        assert_eq!("Acme/Web".parse::<RepoSlug>().unwrap(), "acme/web".parse().unwrap());
    }
}
