//! Builds the addresses that the page links to. Whoever can write a Release chooses its URL, so
//! only web addresses become links.

use askama::filters::urlencode_strict;
use belay_api::Release;
use belay_engine::{
    annotations::Source,
    history::{revision, tag},
};
use http::Uri;

/// Encodes text for a path or a query.
pub(super) fn encode(text: &str) -> String {
    let Ok(encoded) = urlencode_strict(text);
    encoded.to_string()
}

/// Returns the URL if it is `http` or `https`.
pub(super) fn web_link(url: &str) -> Option<String> {
    if origin(url).is_some() { Some(url.to_owned()) } else { None }
}

/// Returns the scheme and host of an `http` or `https` URL.
fn origin(url: &str) -> Option<String> {
    let uri: Uri = url.parse().ok()?;
    let scheme = uri.scheme_str().filter(|scheme| ["http", "https"].contains(scheme))?;
    Some(format!("{scheme}://{}", uri.authority()?))
}

/// The links about the versions of one target.
pub(super) struct VersionLinks<'r> {
    releases: Vec<&'r Release>,
    /// The repository's page on GitHub.
    repository: Option<String>,
}

impl<'r> VersionLinks<'r> {
    /// Finds the repository's page. Only the operator knows whether the source is github.com or a
    /// company's own server, so the host comes from the release notes that it has recorded.
    pub(super) fn new(source: Option<&Source>, releases: Vec<&'r Release>) -> Self {
        let host = releases.iter().filter_map(|release| recorded_url(release)).find_map(origin);
        let repository = match (source, host) {
            (Some(Source::Github(slug)), Some(host)) => Some(format!("{host}/{slug}")),
            _ => None,
        };
        Self { releases, repository }
    }

    pub(super) fn notes_url(&self, version: &str) -> Option<String> {
        let release = self.releases.iter().find(|release| tag(release) == version);
        if let Some(url) = release.and_then(|release| recorded_url(release)) {
            return web_link(url);
        }

        let repository = self.repository.as_ref()?;
        Some(format!("{repository}/releases/tag/{}", encode(version)))
    }

    pub(super) fn comparison_url(&self, from: &str, to: &str) -> Option<String> {
        let repository = self.repository.as_ref()?;
        Some(format!("{repository}/compare/{}...{}", encode(from), encode(to)))
    }
}

fn recorded_url(release: &Release) -> Option<&str> {
    revision(release)?.metadata.as_ref()?.url.as_deref()
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::json;

    use super::*;

    #[rstest]
    #[case("https://git.example/acme/cart/releases/tag/v2#notes", true)]
    #[case("http://ci.example:8080/job/7", true)]
    #[case("javascript:alert(1)", false)]
    #[case("javascript://git.example/%0Aalert(1)", false)]
    #[case("data:text/html,hello", false)]
    #[case("//git.example/acme", false)]
    #[case("action?verb=hold", false)]
    #[case("", false)]
    fn only_a_web_address_becomes_a_link(#[case] url: &str, #[case] is_link: bool) {
        assert_eq!(web_link(url).is_some(), is_link);
    }

    #[test]
    fn links_to_github_use_the_host_of_the_recorded_release_notes() {
        let notes = "https://git.example/acme/cart/releases/tag/v1.0.0";
        let revision =
            json!({ "name": "application", "id": "v1.0.0", "metadata": { "url": notes } });
        let release = json!({
            "metadata": {}, "config": { "targetName": "cart", "revisions": [revision] },
        });
        let release: Release = serde_json::from_value(release).unwrap();
        let github: Source = "acme/cart".parse().unwrap();
        let registry: Source = "oci://images.example/cart".parse().unwrap();

        let links = VersionLinks::new(Some(&github), vec![&release]);
        assert_eq!(links.notes_url("v1.0.0").unwrap(), notes);
        assert_eq!(
            links.notes_url("v1.1.0+a").unwrap(),
            "https://git.example/acme/cart/releases/tag/v1.1.0%2Ba"
        );
        assert_eq!(
            links.comparison_url("v1.0.0", "v1.1.0").unwrap(),
            "https://git.example/acme/cart/compare/v1.0.0...v1.1.0"
        );
        assert_eq!(VersionLinks::new(Some(&github), Vec::new()).notes_url("v1.1.0"), None);
        assert_eq!(
            VersionLinks::new(Some(&registry), vec![&release]).comparison_url("1", "2"),
            None
        );
    }
}
