//! Builds the link to a version's release notes.
//!
//! A Release stores such a link, but whoever may edit the Release can replace it, and would then
//! have a link of their choice posted in other people's chat. So Belay builds the link itself, from
//! the address of GitHub that the administrator has set and a validated repository and tag.

use crate::annotations::RepoSlug;

/// The address of GitHub's web pages, such as `https://github.com`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GithubSite(String);

impl Default for GithubSite {
    fn default() -> Self {
        Self("https://github.com".to_owned())
    }
}

impl GithubSite {
    /// Derives the address from that of the API. GitHub Enterprise Server has its API under
    /// `/api/v3`. GitHub's own servers have it on the subdomain `api`.
    pub fn from_api_url(api_url: &str) -> Self {
        let api_url = api_url.trim_end_matches('/');
        match api_url.strip_suffix("/api/v3") {
            Some(site) => Self(site.to_owned()),
            None => Self(api_url.replacen("://api.", "://", 1)),
        }
    }

    /// The address of a tag's release notes. Returns `None` if `repository` is not on GitHub, or if
    /// the tag has unusual characters.
    pub(super) fn release_notes_url(&self, repository: &str, tag: &str) -> Option<String> {
        let repository: RepoSlug = repository.parse().ok()?;
        if !tag.chars().all(is_usual_in_tag) {
            return None;
        }

        let tag = tag.replace('+', "%2B").replace('/', "%2F").replace('@', "%40");
        Some(format!("{}/{}/releases/tag/{tag}", self.0, repository.as_str()))
    }
}

fn is_usual_in_tag(character: char) -> bool {
    character.is_ascii_alphanumeric() || "-._+/@".contains(character)
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case("https://api.github.com/", "https://github.com")]
    #[case("https://api.acme.ghe.com", "https://acme.ghe.com")]
    #[case("https://api.corp.example:8443/api/v3/", "https://api.corp.example:8443")]
    fn the_site_follows_from_the_address_of_the_api(#[case] api_url: &str, #[case] site: &str) {
        assert_eq!(GithubSite::from_api_url(api_url).0, site);
    }

    #[rstest]
    #[case("acme/till", "v2.1.0", Some("v2.1.0"))]
    #[case("acme/till", "till/v2.1.0+7", Some("till%2Fv2.1.0%2B7"))]
    #[case("acme/till", "@here/till@2.1.0", Some("%40here%2Ftill%402.1.0"))]
    #[case("acme/till", "v2|<!channel>", None)]
    #[case("oci://ghcr.io/acme/till", "2.1.0", None)]
    #[case("acme/till#x", "v2.1.0", None)]
    fn a_link_has_only_validated_parts(
        #[case] repository: &str,
        #[case] tag: &str,
        #[case] page: Option<&str>,
    ) {
        let expected = page.map(|page| format!("https://github.com/acme/till/releases/tag/{page}"));
        assert_eq!(GithubSite::default().release_notes_url(repository, tag), expected);
    }
}
