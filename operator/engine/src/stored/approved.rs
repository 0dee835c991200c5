//! The annotation `approved` of a Release, with which a person lets a version start.
//!
//! It is not on the workload, where a chart or `kubectl rollout undo` could bring back an old
//! value.

use belay_api::{AnnotationPrefix, Release, annotations::AnnotationKey, limits};
use serde::{Deserialize, Serialize};

use crate::{
    annotations::annotation,
    history::{activations, images, last_activation, next_ordinal},
    image::{has_digest, with_digest},
    stored::{
        digests::Digests,
        migration::{MigrationOutcome, MigrationRecord},
    },
    support::text,
};

/// Lets a Release start once, with exactly these images.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Approved {
    pub by: String,
    pub images: Vec<String>,
    /// The ordinal of the activation that it permits.
    pub ordinal: i64,
    /// Whether it may start outside a window.
    #[serde(rename = "now", default, skip_serializing_if = "std::ops::Not::not")]
    pub starts_now: bool,
    /// The number of the migration attempt that had already failed when the approval was given, if
    /// any.
    #[serde(rename = "migration", default, skip_serializing_if = "Option::is_none")]
    pub failed_migration: Option<u32>,
    /// The members of the group when the approval was given. It also covers a member that joins
    /// later with the same images.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub members: Vec<String>,
}

impl Approved {
    /// An approval of the Release as it is now.
    pub fn new(release: &Release, prefix: &AnnotationPrefix, by: &str, starts_now: bool) -> Self {
        Self {
            by: by.to_owned(),
            images: pinned_images(release, prefix),
            ordinal: next_ordinal(activations(release)),
            starts_now,
            failed_migration: failed_migration(release, prefix),
            members: Vec::new(),
        }
    }

    /// Reads the Release's approval. An annotation that cannot be parsed counts as no approval.
    pub fn from_release(release: &Release, prefix: &AnnotationPrefix) -> Option<Self> {
        let text = annotation(&release.metadata, prefix, AnnotationKey::Approved)?;
        let approved: Self = serde_json::from_str(text).ok()?;
        let by = text::one_line(&approved.by, limits::PRINCIPAL)?;
        Some(Self { by, ..approved })
    }

    /// Reads the Release's approval, if it is unused and the Release still has the images that the
    /// approver was shown.
    pub fn from_release_if_valid(release: &Release, prefix: &AnnotationPrefix) -> Option<Self> {
        let approved = Self::from_release(release, prefix)?;
        if approved.is_used(release, prefix) || approved.images.is_empty() {
            return None;
        }
        if approved.images != pinned_images(release, prefix) {
            return None;
        }
        Some(approved)
    }

    /// Whether the approval is used up, because the Release has been activated or its migration has
    /// failed since.
    pub fn is_used(&self, release: &Release, prefix: &AnnotationPrefix) -> bool {
        self.ordinal != next_ordinal(activations(release))
            || failed_migration(release, prefix) > self.failed_migration
    }

    /// Whether the approval also covers `member`, because it joined the group afterwards. `release`
    /// is that member's Release of the version, if it has one yet.
    pub fn covers(
        &self,
        member: &str,
        release: Option<&Release>,
        prefix: &AnnotationPrefix,
    ) -> bool {
        // An approval without a list of members does not show who joined later.
        let has_joined =
            !self.members.is_empty() && !self.members.iter().any(|known| known == member);
        if !has_joined {
            return false;
        }
        let Some(release) = release else { return true };

        // An approval is for one attempt, and only for the images that the approver was shown.
        let is_first_attempt =
            last_activation(release).is_none() && failed_migration(release, prefix).is_none();
        is_first_attempt
            && pinned_images(release, prefix).iter().all(|image| self.images.contains(image))
    }

    pub fn to_annotation(&self) -> String {
        // Serializing strings and numbers cannot fail.
        serde_json::to_string(self).unwrap_or_default()
    }
}

/// The number of the last attempt at the Release's migration, if that attempt has failed.
fn failed_migration(release: &Release, prefix: &AnnotationPrefix) -> Option<u32> {
    let record = MigrationRecord::from_release(release, prefix)?.ok()?;
    let has_failed = matches!(record.outcome, MigrationOutcome::Failed(_));
    has_failed.then_some(record.attempt)
}

/// A Release's distinct images and those of its migration, each with its digest if that is known.
pub fn pinned_images(release: &Release, prefix: &AnnotationPrefix) -> Vec<String> {
    let mut pinned: Vec<_> = images(release)
        .iter()
        .map(|image| match &image.digest {
            Some(digest) if !has_digest(&image.asked) => with_digest(&image.asked, digest),
            _ => image.asked.clone(),
        })
        .collect();
    // Without the Release's own images the list stays empty, so that no approval of it is valid.
    if !pinned.is_empty() {
        pinned.extend(Digests::from_release(release, prefix).migration);
    }

    pinned.sort();
    pinned.dedup();
    pinned
}
