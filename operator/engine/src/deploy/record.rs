//! The annotation `chosen` of a Release, which is a stored format.

use belay_api::{AnnotationPrefix, Release, annotations::AnnotationKey, release::Activation};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::numbers::version_of;
use crate::{
    annotations::annotation,
    history::{activations, last_activation},
    selection::RunningImage,
    version::{Rank, TagParts, TagPattern, Version, VersionId},
};

/// Records that a person has chosen a Release, for one run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Chosen {
    /// The `id` of the request.
    pub request: String,
    /// The `time` of the request.
    pub time: Timestamp,
    pub by: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The ordinal of the run that the request asks for.
    pub ordinal: i64,
    /// Set if the tag is not of the kind that the target follows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub counts_as: Option<OrdinaryTags>,
    /// The highest version that a rollback from this one blocks too. See [`crate::block::Block`].
    pub blocks_up_to: VersionId,
    /// Whether the version that it counts as had been released. Belay 0.3.0 did not record that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub release: Option<OrdinaryRelease>,
    /// The version that Belay 0.3.0 counted it as by mistake. `counts_as` is corrected then.
    #[serde(skip)]
    pub(crate) miscounted_as: Option<Version>,
}

/// Whether 1.5.0 existed when a person chose a tag such as `1.5.0-pr12`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum OrdinaryRelease {
    /// The tag may be a fix on top of that release, so the release must not replace it.
    Existed,
    /// The tag is a preview, and the release replaces it.
    Missing,
    #[serde(other)]
    Unknown,
}

/// The tags that a chosen version would have if it were an ordinary release. If `1.4.2-hotfix`
/// replaces `1.4.1-alpine`, Belay looks for updates as if `1.4.2-alpine` ran.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct OrdinaryTags {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub release_tag: Option<String>,
    pub image_tag: String,
}

impl Chosen {
    pub fn from_release(release: &Release, prefix: &AnnotationPrefix) -> Option<Self> {
        serde_json::from_str(annotation(&release.metadata, prefix, AnnotationKey::Chosen)?).ok()
    }

    /// The record, if it is about the Release's last run.
    pub fn for_last_run(release: &Release, prefix: &AnnotationPrefix) -> Option<Self> {
        let chosen = Self::from_release(release, prefix)?;
        (last_activation(release)?.ordinal == chosen.ordinal).then_some(chosen)
    }

    pub(crate) fn to_annotation(&self) -> String {
        // Serializing strings and numbers cannot fail.
        serde_json::to_string(self).unwrap_or_default()
    }

    /// The run that the request has begun.
    pub fn run<'r>(&self, release: &'r Release) -> Option<&'r Activation> {
        activations(release).iter().find(|run| run.ordinal >= self.ordinal)
    }

    /// Whether the record applies. If the Release has run before, it does only from its next run.
    pub(crate) fn applies_to(&self, release: &Release) -> bool {
        activations(release).is_empty() || self.run(release).is_some()
    }

    /// Whether the release that it counts as did not exist yet.
    pub(crate) fn is_preview(&self) -> bool {
        self.release == Some(OrdinaryRelease::Missing)
    }

    /// Where a tag of another kind sorts: above the version that it counts as and above earlier
    /// choices, but below the next patch. For that, the request's time becomes one more number. A
    /// preview sorts below its release instead.
    pub(crate) fn rank(&self, pattern: &TagPattern) -> Option<Rank> {
        let tag = self.counts_as.as_ref()?.tag();
        let Some(counted) = version_of(tag, pattern) else { return Some(Rank::default()) };

        let TagParts { prefix, numbers, suffix } =
            TagParts::parse(pattern.version_of(tag).unwrap_or(tag))?;
        let stage = if counted.is_prerelease() {
            suffix
        } else if self.is_preview() {
            "-alpha"
        } else {
            ""
        };
        let version = Version::find(&format!("{prefix}{numbers}{stage}.{}", self.time.as_second()));
        Some(Rank { version, ..Rank::default() })
    }
}

impl OrdinaryTags {
    /// The running tags, with the numbers of the chosen version if that has any.
    pub(crate) fn new(running: RunningImage<'_>, chosen: Option<&Version>) -> Self {
        let renumber = |tag: &str| match (TagParts::parse(tag), chosen) {
            (Some(TagParts { prefix, numbers, suffix }), Some(chosen)) => {
                let count = numbers.split(['.', '-']).count();
                let numbers: Vec<_> =
                    (0..count).map(|index| chosen.number(index).to_string()).collect();
                format!("{prefix}{}{suffix}", numbers.join("."))
            }
            (None, Some(chosen)) => {
                format!("{}.{}.{}", chosen.number(0), chosen.number(1), chosen.number(2))
            }
            (_, None) => tag.to_owned(),
        };
        Self {
            release_tag: running.release_tag.map(renumber),
            image_tag: renumber(running.image_tag.unwrap_or("latest")),
        }
    }

    /// The release's tag, or else the image's.
    pub(crate) fn tag(&self) -> &str {
        self.release_tag.as_ref().unwrap_or(&self.image_tag)
    }

    pub(crate) fn as_running(&self) -> RunningImage<'_> {
        RunningImage { release_tag: self.release_tag.as_deref(), image_tag: Some(&self.image_tag) }
    }
}
