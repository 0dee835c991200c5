//! The value of the annotation `repo`.

use std::{fmt, str::FromStr};

use super::RepoSlug;
use crate::{
    image::{ImageRef, Repository},
    version::VersionId,
};

/// Where a target's versions come from. It displays as the value of the annotation.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Source {
    /// The releases of a GitHub repository.
    Github(RepoSlug),
    /// The tags of an image repository.
    Registry(Repository),
    /// The digest of one tag, which is pushed again and again.
    MutableTag(Repository, String),
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct InvalidSource(&'static str);

const SCHEME: &str = "oci://";

impl Source {
    /// Whether the versions come from a registry, which includes those of a mutable tag.
    pub fn is_registry(&self) -> bool {
        !matches!(self, Self::Github(_))
    }

    /// The image repository, if the versions come from a registry.
    pub fn repository(&self) -> Option<&Repository> {
        match self {
            Self::Registry(repository) | Self::MutableTag(repository, _) => Some(repository),
            Self::Github(_) => None,
        }
    }

    pub fn mutable_tag(&self) -> Option<&str> {
        match self {
            Self::MutableTag(_, tag) => Some(tag),
            Self::Github(_) | Self::Registry(_) => None,
        }
    }

    /// The version of an image that is pinned to a digest of the mutable tag.
    pub fn pinned_version(&self, image: &ImageRef) -> Option<String> {
        let mutable_tag = self.mutable_tag()?;
        if image.tag().is_some_and(|tag| tag != mutable_tag) {
            return None;
        }

        let version = VersionId::pinned(mutable_tag, image.digest()?)?;
        Some(version.to_string())
    }

    /// Whether an image names the mutable tag without a digest, so that it is unknown which build a
    /// node will pull.
    pub fn is_unpinned(&self, image: &str) -> bool {
        let Some(mutable_tag) = self.mutable_tag() else { return false };
        let Ok(image) = image.parse::<ImageRef>() else { return false };

        image.digest().is_none() && image.pulled_tag() == mutable_tag
    }

    /// Whether `text`, such as the source of a Release's revision, names this source.
    pub fn is_named_by(&self, text: &str) -> bool {
        // Every reconcile calls this for each Release. The spelling is nearly always the same, so
        // comparing the text first saves parsing it.
        matches!(self, Self::Github(repo) if repo.as_str() == text)
            || text.parse::<Self>().is_ok_and(|other| other == *self)
    }

    /// The type of the revisions that Releases from this source have.
    pub fn revision_type(&self) -> &'static str {
        match self {
            Self::Github(_) => "github",
            Self::Registry(_) | Self::MutableTag(..) => "container_image",
        }
    }

    /// Describes the annotation's value for a message, for example as `GitHub acme/web` or
    /// `tags of ghcr.io/acme/web`.
    pub fn describe(annotation: &str) -> String {
        match annotation.strip_prefix(SCHEME) {
            Some(image) if matches!(annotation.parse(), Ok(Self::MutableTag(..))) => {
                format!("digest of {image}")
            }
            Some(repository) => format!("tags of {repository}"),
            None => format!("GitHub {annotation}"),
        }
    }
}

impl FromStr for Source {
    type Err = InvalidSource;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let Some(name) = text.strip_prefix(SCHEME) else {
            let invalid = InvalidSource("expected owner/name or oci://HOST/PATH");
            return text.parse().map(Self::Github).map_err(|_| invalid);
        };

        let image = name.parse::<ImageRef>().map_err(|error| InvalidSource(error.problem()))?;
        if image.digest().is_some() {
            return Err(InvalidSource("it must not have a digest"));
        }
        let repository = image.repository().clone();
        if !repository.has_host() {
            return Err(InvalidSource("expected oci://HOST/PATH; Docker Hub's host is docker.io"));
        }

        Ok(match image.tag() {
            Some(tag) => Self::MutableTag(repository, tag.to_owned()),
            None => Self::Registry(repository),
        })
    }
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Github(repo) => repo.fmt(f),
            Self::Registry(repository) => write!(f, "{SCHEME}{repository}"),
            Self::MutableTag(repository, tag) => write!(f, "{SCHEME}{repository}:{tag}"),
        }
    }
}
