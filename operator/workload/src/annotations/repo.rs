//! Names of GitHub repositories.

use std::{
    cmp::Ordering,
    fmt,
    hash::{Hash, Hasher},
    str::FromStr,
};

const MAX_OWNER: usize = 100;
const MAX_NAME: usize = 100;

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
        self.text.split_once('/').map_or("", |(owner, _)| owner)
    }

    pub fn name(&self) -> &str {
        self.text.split_once('/').map_or("", |(_, name)| name)
    }
}

impl FromStr for RepoSlug {
    type Err = InvalidRepo;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let is_word = |b: u8| b.is_ascii_alphanumeric() || matches!(b, b'-' | b'_');
        let is_valid = text.split_once('/').is_some_and(|(owner, name)| {
            (1..=MAX_OWNER).contains(&owner.len())
                && owner.bytes().all(is_word)
                && !owner.starts_with('-')
                && (1..=MAX_NAME).contains(&name.len())
                && name.bytes().all(|b| is_word(b) || b == b'.')
                && name != "."
                && name != ".."
        });
        if is_valid {
            Ok(Self { text: text.to_owned() })
        } else {
            Err(InvalidRepo { text: belay_api::limits::clip(text, 100) })
        }
    }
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
    fn anything_else_is_none(#[case] text: &str) {
        text.parse::<RepoSlug>().unwrap_err();
    }

    #[test]
    fn capitals_do_not_make_another_repository() {
        assert_eq!("Acme/Web".parse::<RepoSlug>().unwrap(), "acme/web".parse().unwrap());
    }
}
