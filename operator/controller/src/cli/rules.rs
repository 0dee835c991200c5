//! The values of the options that say which repositories and registries a namespace may use.
//! [`crate::config::AllowRules`] applies them.

use std::{fmt, str::FromStr};

use belay_adapters::registry::Image;
use glob::{MatchOptions, Pattern};

use super::values::{InvalidValue, normalize_registry_host};

/// A rule of `--allow-repo`: `NS=OWNER/NAME`. In each part, `*` matches any text and `?` any
/// character, but neither matches a slash.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RepoRule {
    namespace: Pattern,
    owner: Pattern,
    name: Pattern,
}

impl RepoRule {
    fn parse(text: &str) -> Option<Self> {
        let (namespace, repo) = text.split_once('=')?;
        let (owner, name) = repo.split_once('/')?;
        Some(Self {
            namespace: parse_pattern(namespace)?,
            owner: parse_pattern(owner)?,
            name: parse_pattern(name)?,
        })
    }

    pub(crate) fn covers(&self, namespace: &str, repo: &str) -> bool {
        let Some((owner, name)) = repo.split_once('/') else { return false };

        // GitHub's names are case-insensitive, and namespaces are always lower case.
        let options = MatchOptions { case_sensitive: false, ..MatchOptions::default() };
        self.namespace.matches_with(namespace, options)
            && self.owner.matches_with(owner, options)
            && self.name.matches_with(name, options)
    }
}

impl FromStr for RepoRule {
    type Err = InvalidValue;

    fn from_str(text: &str) -> Result<Self, InvalidValue> {
        Self::parse(text).ok_or_else(|| {
            InvalidValue::new(
                "expected NAMESPACE=OWNER/NAME, each of them with * for any text and ? for any \
                 character",
            )
        })
    }
}

impl fmt::Display for RepoRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}/{}", self.namespace, self.owner, self.name)
    }
}

/// Parses a pattern in which `*` matches any text and `?` any character.
fn parse_pattern(text: &str) -> Option<Pattern> {
    let has_valid_characters = text
        .chars()
        .all(|character| character.is_ascii_alphanumeric() || "-_.*?".contains(character));
    // Reject `**`, which the glob library treats as a recursive match.
    if text.is_empty() || !has_valid_characters || text.contains("**") {
        return None;
    }
    Pattern::new(text).ok()
}

/// A rule of `--registry-credentials-for`. The host has no wildcards, because anyone can create a
/// registry in a cloud's domain.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CredentialRule {
    namespace: Pattern,
    pub(crate) images: RegistryRule,
}

impl CredentialRule {
    fn parse(text: &str) -> Option<Self> {
        let (namespace, images) = text.split_once('=')?;
        let images = images.strip_suffix("/*").unwrap_or(images);
        Some(Self { namespace: parse_pattern(namespace)?, images: RegistryRule::parse(images)? })
    }

    pub(crate) fn covers(&self, namespace: &str, image: &Image) -> bool {
        self.namespace.matches(namespace)
            && self.images.covers(image.registry(), image.repository())
    }
}

impl FromStr for CredentialRule {
    type Err = InvalidValue;

    fn from_str(text: &str) -> Result<Self, InvalidValue> {
        Self::parse(text).ok_or_else(|| {
            InvalidValue::new("expected NAMESPACE=HOST[/PATH]; only the namespace may have * and ?")
        })
    }
}

/// A rule of `--allow-registry`: a whole registry, or the repositories under a path.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RegistryRule {
    pub(crate) registry: String,
    path: Option<String>,
}

impl RegistryRule {
    fn parse(text: &str) -> Option<Self> {
        let Some((host, path)) = text.split_once('/') else {
            return Some(Self { registry: normalize_registry_host(text)?, path: None });
        };
        let registry = normalize_registry_host(host)?;

        // Append a segment, because a single one on Docker Hub would gain the prefix `library/`.
        let image = Image::parse(&format!("{registry}/{path}/x")).ok()?;
        let is_path = image.repository().strip_suffix("/x") == Some(path);
        if !is_path || image.digest().is_some() {
            return None;
        }
        Some(Self { registry, path: Some(path.to_owned()) })
    }

    pub(crate) fn covers(&self, registry: &str, repository: &str) -> bool {
        if self.registry != registry {
            return false;
        }
        let Some(path) = &self.path else { return true };

        // The path `acme` covers `acme` and `acme/web`, but not `acme-labs/web`.
        let rest = repository.strip_prefix(path.as_str());
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    }
}

impl FromStr for RegistryRule {
    type Err = InvalidValue;

    fn from_str(text: &str) -> Result<Self, InvalidValue> {
        Self::parse(text).ok_or_else(|| {
            InvalidValue::new(
                "expected HOST[:PORT][/PATH], the registry and a path as images name them",
            )
        })
    }
}

impl fmt::Display for RegistryRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.path {
            Some(path) => write!(f, "{}/{path}", self.registry),
            None => f.write_str(&self.registry),
        }
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case("acme/web")]
    #[case("shop=acme")]
    #[case("shop=acme/web/x")]
    #[case("=acme/web")]
    #[case("shop=/web")]
    #[case("shop=acme/")]
    #[case("shop=acme/**")]
    #[case("shop=acme/[a-z]")]
    #[case("shop=acme/web ")]
    #[case("")]
    fn an_invalid_repository_rule_is_refused(#[case] text: &str) {
        text.parse::<RepoRule>().unwrap_err();
    }

    #[rstest]
    #[case("")]
    #[case("registry")]
    #[case("https://ghcr.io")]
    #[case("ghcr.io/")]
    #[case("ghcr.io/acme/")]
    #[case("ghcr.io//acme")]
    #[case("ghcr.io/Acme")]
    #[case("ghcr.io/acme:1")]
    #[case("ghcr.io/*")]
    fn an_invalid_registry_rule_is_refused(#[case] text: &str) {
        text.parse::<RegistryRule>().unwrap_err();
    }

    #[rstest]
    #[case("team-*=acme/web", "team-*=acme/web")]
    fn a_rule_about_repositories_prints_as_it_is_written(
        #[case] text: &str,
        #[case] printed: &str,
    ) {
        assert_eq!(text.parse::<RepoRule>().unwrap().to_string(), printed);
    }

    #[rstest]
    #[case("GHCR.io/acme", "ghcr.io/acme")]
    #[case("index.docker.io", "docker.io")]
    fn a_rule_about_registries_prints_in_one_spelling(#[case] text: &str, #[case] printed: &str) {
        assert_eq!(text.parse::<RegistryRule>().unwrap().to_string(), printed);
    }
}
