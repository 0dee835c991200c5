//! Image references, and their URLs on a registry or a mirror.

use belay_api::limits::clip;
use belay_engine::image::ImageRef;
use reqwest::Url;
use serde::Deserialize;

/// How much of an invalid text an error quotes.
const MAX_QUOTED: usize = 100;

/// An image reference: registry, repository, and a tag or digest.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Image {
    registry: String,
    repository: String,
    tag_or_digest: String,
    digest: Option<String>,
    /// The registry that `registry` is a mirror of.
    upstream: Option<String>,
}

#[derive(Debug, thiserror::Error)]
#[error("read {text:?} as an image: {problem}")]
pub struct InvalidImage {
    text: String,
    problem: &'static str,
}

/// Nodes treat this name of Docker Hub like any other registry: it has its own pull secrets, and no
/// implicit `library/`.
const DOCKER_HUB_API_HOST: &str = "registry-1.docker.io";

impl Image {
    /// Parses an image from a pod spec: `nginx` means `docker.io/library/nginx:latest`.
    ///
    /// # Errors
    /// [`InvalidImage`]. An IPv6 address as the host is not supported.
    pub fn parse(text: &str) -> Result<Self, InvalidImage> {
        let invalid = |problem| InvalidImage { text: clip(text, MAX_QUOTED), problem };
        // oci-client's parser would first compile a regular expression, which takes 70 ms.
        let image = text.parse::<ImageRef>().map_err(|error| invalid(error.problem()))?;
        let (registry, repository) = match image.repository().spelled().split_once('/') {
            Some((DOCKER_HUB_API_HOST, path)) => (DOCKER_HUB_API_HOST, path),
            _ => (image.repository().host(), image.repository().path()),
        };
        if registry.starts_with('[') {
            return Err(invalid("an IPv6 address as its host is not supported"));
        }

        Ok(Self {
            registry: registry.to_owned(),
            repository: repository.to_owned(),
            tag_or_digest: image.digest().or(image.tag()).unwrap_or("latest").to_owned(),
            digest: image.digest().map(str::to_owned),
            upstream: None,
        })
    }

    /// Returns the same image on the mirror `HOST[:PORT][/PATH]`.
    #[must_use]
    pub fn on_mirror(&self, mirror: &str) -> Self {
        let (host, repository) = match mirror.split_once('/') {
            Some((host, path)) => (host, format!("{path}/{}", self.repository)),
            None => (mirror, self.repository.clone()),
        };
        let upstream = Some(self.registry.clone());
        Self { registry: host.to_ascii_lowercase(), repository, upstream, ..self.clone() }
    }

    /// Returns the image with another tag in the same repository. The tag must be valid.
    #[must_use]
    pub fn with_tag(&self, tag: &str) -> Self {
        Self { tag_or_digest: tag.to_owned(), digest: None, ..self.clone() }
    }

    /// Returns the URL `/v2/REPOSITORY/KIND/NAME`, where `kind` is `manifests`, `blobs` or `tags`.
    /// Like containerd, it passes the upstream registry to a mirror in the parameter `ns`.
    pub(crate) fn url(&self, base: &Url, kind: &str, name: &str) -> Url {
        let mut url = base.clone();
        url.set_path(&format!("/v2/{}/{kind}/{name}", self.repository));
        if let Some(upstream) = &self.upstream {
            url.query_pairs_mut().append_pair("ns", upstream);
        }
        url
    }

    /// `HOST[:PORT]` as pull secrets spell it: `docker.io` for Docker Hub.
    pub fn registry(&self) -> &str {
        &self.registry
    }

    pub fn is_on_docker_hub(&self) -> bool {
        matches!(self.host(), "index.docker.io" | DOCKER_HUB_API_HOST)
    }

    /// The path without a leading slash.
    pub fn repository(&self) -> &str {
        &self.repository
    }

    /// The digest, if the reference has one.
    pub fn digest(&self) -> Option<&str> {
        self.digest.as_deref()
    }

    /// The digest if the reference has one, otherwise the tag.
    pub(crate) fn tag_or_digest(&self) -> &str {
        &self.tag_or_digest
    }

    /// The `HOST[:PORT]` that requests go to.
    pub(crate) fn host(&self) -> &str {
        match self.registry.as_str() {
            "docker.io" => "index.docker.io",
            host => host,
        }
    }
}

/// An operating system and an architecture, as `GOOS` and `GOARCH` name them.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Deserialize)]
pub struct Platform {
    /// Such as `linux`.
    pub os: String,
    /// Such as `amd64`.
    pub architecture: String,
    /// Such as `v7`.
    pub variant: Option<String>,
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case("nginx", "docker.io", "index.docker.io", "library/nginx", "latest")]
    #[case("index.docker.io/a/b:1", "docker.io", "index.docker.io", "a/b", "1")]
    #[case("registry-1.docker.io/a:1", "registry-1.docker.io", "registry-1.docker.io", "a", "1")]
    #[case("GHCR.io/acme/web:v1", "ghcr.io", "ghcr.io", "acme/web", "v1")]
    #[case("127.0.0.1:5000/web:v1", "127.0.0.1:5000", "127.0.0.1:5000", "web", "v1")]
    fn an_image_is_split_into_registry_repository_and_tag(
        #[case] text: &str,
        #[case] registry: &str,
        #[case] host: &str,
        #[case] repository: &str,
        #[case] version: &str,
    ) {
        let image = Image::parse(text).unwrap();
        let parts = (image.registry(), image.host(), image.repository(), image.tag_or_digest());
        assert_eq!(parts, (registry, host, repository, version));
        assert_eq!(image.digest(), None);
    }

    #[test]
    fn a_digest_wins_over_a_tag() {
        let digest = format!("sha256:{}", "a".repeat(64));
        let image = Image::parse(&format!("ghcr.io/acme/web:v1@{digest}")).unwrap();
        assert_eq!(
            (image.tag_or_digest(), image.digest()),
            (digest.as_str(), Some(digest.as_str()))
        );
        assert_eq!(image.on_mirror("mirror.example:5000").host(), "mirror.example:5000");
    }

    #[rstest]
    #[case("")]
    #[case("ghcr.io/Acme/web")]
    #[case("ghcr.io/a//b")]
    #[case("ghcr.io/a b")]
    #[case("ghcr.io/a\n")]
    #[case("user@ghcr.io/a")]
    #[case("https://ghcr.io/a")]
    #[case("[::1]:5000/web")]
    fn an_invalid_image_is_refused(#[case] text: &str) {
        Image::parse(text).unwrap_err();
    }
}
