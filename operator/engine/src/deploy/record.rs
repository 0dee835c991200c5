//! The annotation `chosen` of a Release, which is a stored format.

use belay_api::{AnnotationPrefix, Release, annotations::AnnotationKey, release::Activation};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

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

    /// Where a tag of another kind sorts: above the version that it counts as and above earlier
    /// choices, but below the next patch. For that, the request's time becomes one more number.
    pub(crate) fn rank(&self, pattern: &TagPattern) -> Option<Rank> {
        let tags = self.counts_as.as_ref()?;
        let tag = tags.release_tag.as_ref().unwrap_or(&tags.image_tag);
        let TagParts { prefix, numbers, .. } =
            TagParts::parse(pattern.version_of(tag).unwrap_or(tag))?;
        let version = Version::find(&format!("{prefix}{numbers}.{}", self.time.as_second()))?;
        Some(Rank { version: Some(version), ..Rank::default() })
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

    pub(crate) fn as_running(&self) -> RunningImage<'_> {
        RunningImage { release_tag: self.release_tag.as_deref(), image_tag: Some(&self.image_tag) }
    }
}
