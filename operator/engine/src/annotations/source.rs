//! The value of the annotation `repo`.

use std::{fmt, str::FromStr};

use super::RepoSlug;
use crate::image::Repository;

/// Where a target's versions come from. It prints as the annotation has it.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Source {
    /// The releases of a GitHub repository.
    Github(RepoSlug),
    /// The tags of an image repository.
    Registry(Repository),
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct InvalidSource(&'static str);

const SCHEME: &str = "oci://";

impl Source {
    pub fn is_registry(&self) -> bool {
        matches!(self, Self::Registry(_))
    }

    /// Whether `text`, such as the source of a Release's revision, names this source.
    pub fn is(&self, text: &str) -> bool {
        text.parse::<Self>().is_ok_and(|other| other == *self)
    }

    /// The type of the revisions that Releases from this source have.
    pub fn revision_type(&self) -> &'static str {
        match self {
            Self::Github(_) => "github",
            Self::Registry(_) => "container_image",
        }
    }

    /// The value of the annotation for people: `GitHub acme/web`, `tags of ghcr.io/acme/web`.
    pub fn describe(annotation: &str) -> String {
        match annotation.strip_prefix(SCHEME) {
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
        let repository =
            name.parse::<Repository>().map_err(|error| InvalidSource(error.problem()))?;
        if !repository.has_host() {
            return Err(InvalidSource("expected oci://HOST/PATH; Docker Hub's host is docker.io"));
        }
        Ok(Self::Registry(repository))
    }
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Github(repo) => repo.fmt(f),
            Self::Registry(repository) => write!(f, "{SCHEME}{repository}"),
        }
    }
}
