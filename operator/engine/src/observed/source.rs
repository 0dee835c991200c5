//! What GitHub and registries have answered about a target's versions and images.
//!
//! Users save these facts for bug reports.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::selection::Versions;

/// The longest label of an image that is shown.
const MAX_LABEL: usize = 64;

/// The answer of GitHub or a registry about the followed repository.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum SourceAnswer {
    Found {
        /// GitHub's numeric ID, which survives a rename.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        repository_id: Option<i64>,
        releases: Versions,
        /// Whether the request to GitHub had no credential. It is always false for a registry,
        /// because it leads to the note that the operator has no GitHub token.
        #[serde(default)]
        is_anonymous: bool,
        /// Whether the credential's rate limit is nearly used up.
        #[serde(rename = "is_low", default)]
        is_quota_low: bool,
    },
    /// The repository does not exist, or the operator's credential cannot see it.
    NotFound,
    /// GitHub has no such public repository, and the operator has no credential.
    NotPublic {
        /// Whether the namespace would need an entry in the allow-list too.
        needs_entry: bool,
    },
    /// The operator's allow-list forbids the repository.
    NotAllowed,
    /// The source refuses the credential, or demands one.
    Denied {
        is_anonymous: bool,
        /// The HTTP status.
        #[serde(default)]
        status: u16,
    },
    /// A rate limit forbids requests until this time.
    Throttled { until: Timestamp },
}

impl SourceAnswer {
    /// The answer of a registry that has listed its tags.
    pub fn from_tags(releases: Versions) -> Self {
        Self::Found { repository_id: None, releases, is_anonymous: false, is_quota_low: false }
    }
}

/// A registry's response for an image. An unreachable registry is
/// [`Fact::Unknown`](super::Fact::Unknown).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ImageAnswer {
    Present {
        /// The digest, if the registry returned one.
        #[serde(default)]
        digest: Option<String>,
        /// The platforms that the image lacks, among the nodes that the pods can run on.
        #[serde(default)]
        missing_platforms: Vec<String>,
        /// The build date in the image's configuration. It is read only for a target that follows a
        /// registry, or whose plan asks for it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        built: Option<Timestamp>,
        /// The image's labels and manifests. They are read together with `built`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        details: Option<Box<ImageDetails>>,
    },
    /// The tag names something that cannot run.
    NoImage {
        /// Whether it is a Helm chart.
        is_chart: bool,
    },
    /// The registry does not have the image.
    Missing,
    /// The image index exists, but the registry has none of the manifests that the nodes would pull
    /// from it.
    ManifestMissing { manifest: String },
    /// The registry denied access.
    Denied {
        /// The pull secret that was used.
        #[serde(default)]
        secret: Option<String>,
    },
    /// The operator's allow-list forbids the registry.
    NotAllowed,
    /// The registry's rate limit forbids requests until this time.
    Throttled {
        until: Timestamp,
        /// Whether the request had no credential.
        #[serde(rename = "anonymous", default)]
        is_anonymous: bool,
    },
}

impl ImageAnswer {
    /// Whether the registry has said that no node could pull the image.
    pub fn is_gone(&self) -> bool {
        matches!(self, Self::Missing | Self::ManifestMissing { .. })
    }

    pub(crate) fn details(&self) -> Option<&ImageDetails> {
        match self {
            Self::Present { details, .. } => details.as_deref(),
            _ => None,
        }
    }
}

/// An image's labels and manifests, by which Belay and users tell digests apart.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ImageDetails {
    /// The OCI annotation or label `version`.
    pub version: Option<String>,
    /// The OCI annotation or label `revision`.
    pub revision: Option<String>,
    /// The digests of an index's images. Some runtimes report one of these for a pod.
    #[serde(rename = "members")]
    pub index_manifests: Vec<String>,
    /// The manifests that the nodes would pull: some of the index's, or the image's own digest.
    #[serde(rename = "for_nodes")]
    pub manifests_for_nodes: Vec<String>,
}

impl ImageDetails {
    /// The version and revision labels, separated by a space. Leaves out a label that only repeats
    /// the tag, or that is too long or has special characters.
    pub(crate) fn format_labels(&self, tag: &str) -> Option<String> {
        let mut words: Vec<_> = [self.version.as_deref(), self.revision.as_deref()]
            .into_iter()
            .flatten()
            .filter(|label| is_plain_word(label) && *label != tag)
            .collect();
        words.dedup();
        if words.is_empty() { None } else { Some(words.join(" ")) }
    }
}

/// Whether a label may be shown. The image's publisher chooses it, and it ends up in statuses and
/// chat messages. A Release stores its labels as one text, which is split at spaces.
fn is_plain_word(label: &str) -> bool {
    label.len() <= MAX_LABEL
        && label.starts_with(|first: char| first.is_ascii_alphanumeric())
        && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._+-".contains(&byte))
}
