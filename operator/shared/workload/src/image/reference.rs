//! Parses and prints whole image references, such as `ghcr.io/acme/web:1.2.0`.

use std::{fmt, ops::RangeInclusive, str::FromStr};

use super::{InvalidImage, Repository, is_tag, split_digest};
use crate::{order::Order, text::has_only_hex_digits};

const EXPECTED: &str = "an image reference";
/// The number of hex digits in a digest of any algorithm, and in one of SHA-256.
const HASH_LENGTHS: RangeInclusive<usize> = 32..=128;
const SHA256_LENGTH: usize = 64;

/// An image reference: a repository with an optional tag and an optional digest.
///
/// It displays as it was spelled. If it has both a tag and a digest, nodes pull the digest.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ImageRef {
    repository: Repository,
    tag: Option<String>,
    digest: Option<String>,
}

impl ImageRef {
    /// Parses an image as a chart renders it. Returns `None` for a placeholder such as `TO BE SET`.
    pub fn from_manifest(image: &str) -> Option<Self> {
        image.trim().parse().ok()
    }

    pub fn repository(&self) -> &Repository {
        &self.repository
    }

    /// The tag as written. A missing tag is not replaced by `latest`.
    pub fn tag(&self) -> Option<&str> {
        self.tag.as_deref()
    }

    /// The tag that a node pulls if there is no digest: the written one, or else `latest`.
    pub(crate) fn pulled_tag(&self) -> &str {
        self.tag().unwrap_or("latest")
    }

    /// Whether its tag has a version, unlike `main`.
    pub fn has_version(&self) -> bool {
        self.tag().is_some_and(|tag| Order::default().rank_of_image(tag).version.is_some())
    }

    /// Whether the tags name different variants, as `1.6.0-alpine` and `1.7.0-slim` do. A tag
    /// without a version, such as `main`, could be any variant, so it never differs. A tag that a
    /// person has chosen has the variant that it counts as.
    pub fn is_other_variant(&self, other: &Self, order: &Order) -> bool {
        let variant = |image: &Self| Some(order.rank_of_image(image.tag()?).version?.variant());
        variant(self).zip(variant(other)).is_some_and(|(own, other)| own != other)
    }

    /// The digest, `sha256:…`.
    pub fn digest(&self) -> Option<&str> {
        self.digest.as_deref()
    }
}

impl FromStr for ImageRef {
    type Err = InvalidImage;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if text.len() > belay_api::limits::IMAGE {
            return Err(InvalidImage::new(EXPECTED, text, "it is longer than 1024 characters"));
        }

        let (rest, digest) = split_digest(text);
        // In `localhost:5000/web`, the colon introduces a port, not a tag.
        let (name, tag) = match rest.rsplit_once(':') {
            Some((name, tag)) if !tag.contains('/') => (name, Some(tag)),
            _ => (rest, None),
        };

        if digest.is_some_and(|digest| !is_digest(digest)) {
            let problem = "its digest must be an algorithm, ':' and at least 32 hex digits";
            return Err(InvalidImage::new(EXPECTED, text, problem));
        }
        if tag.is_some_and(|tag| !is_tag(tag)) {
            let problem = "its tag must be at most 128 letters, digits, '_', '.' and '-'";
            return Err(InvalidImage::new(EXPECTED, text, problem));
        }
        let repository = name
            .parse::<Repository>()
            .map_err(|error| InvalidImage::new(EXPECTED, text, error.problem()))?;

        Ok(Self {
            repository,
            tag: tag.map(ToOwned::to_owned),
            digest: digest.map(ToOwned::to_owned),
        })
    }
}

/// Whether `text` is an algorithm, a colon and a hash in lower-case hex digits.
pub fn is_digest(text: &str) -> bool {
    let Some((algorithm, hash)) = text.split_once(':') else { return false };

    algorithm.split(['+', '.', '_', '-']).all(is_algorithm_component)
        && HASH_LENGTHS.contains(&hash.len())
        && has_only_hex_digits(hash)
        && (algorithm != "sha256" || hash.len() == SHA256_LENGTH)
}

fn is_algorithm_component(text: &str) -> bool {
    text.starts_with(|first: char| first.is_ascii_alphabetic())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric())
}

impl fmt::Display for ImageRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.repository.spelled())?;
        if let Some(tag) = &self.tag {
            write!(f, ":{tag}")?;
        }
        if let Some(digest) = &self.digest {
            write!(f, "@{digest}")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use rstest::rstest;

    use super::*;

    const DIGEST: &str = "sha256:e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855";

    #[rstest]
    #[case("nginx", "library/nginx", None, false)]
    #[case("nginx:1.27", "library/nginx", Some("1.27"), false)]
    #[case("localhost:5000/web", "web", None, false)]
    #[case("localhost:5000/web:2", "web", Some("2"), false)]
    #[case(&format!("ghcr.io/acme/web@{DIGEST}"), "acme/web", None, true)]
    #[case(&format!("ghcr.io/acme/web:1.0.0_b2@{DIGEST}"), "acme/web", Some("1.0.0_b2"), true)]
    #[case(&format!("localhost:5000/web@{DIGEST}"), "web", None, true)]
    fn a_reference_has_up_to_three_parts(
        #[case] text: &str,
        #[case] path: &str,
        #[case] tag: Option<&str>,
        #[case] has_digest: bool,
    ) {
        let image: ImageRef = text.parse().unwrap();
        assert_eq!(image.repository().path(), path);
        assert_eq!(image.tag(), tag);
        assert_eq!(image.digest(), has_digest.then_some(DIGEST));
        assert_eq!(image.to_string(), text);
    }

    #[rstest]
    #[case("")]
    #[case("nginx:")]
    #[case(":1")]
    #[case("nginx@")]
    #[case("nginx@sha256:00")]
    #[case("nginx:1@latest")]
    #[case("nginx:-1")]
    #[case("nginx:.1")]
    #[case("nginx:1 2")]
    #[case("nginx:1+2")]
    #[case("ghcr.io/acme/Web:1")]
    #[case("{{ .Values.image }}")]
    #[case(&format!("nginx:{}", "1".repeat(129)))]
    #[case(&format!("nginx@{DIGEST}0"))]
    #[case(&format!("nginx@{}", DIGEST.to_ascii_uppercase()))]
    fn invalid_reference_is_rejected(#[case] text: &str) {
        text.parse::<ImageRef>().unwrap_err();
    }

    proptest! {
        #[test]
        fn parsing_never_panics_and_keeps_the_spelling(text in "\\PC{0,60}") {
            if let Ok(image) = text.parse::<ImageRef>() {
                prop_assert_eq!(image.to_string(), text);
            }
        }
    }
}
