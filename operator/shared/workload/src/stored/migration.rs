//! The annotation `migration` of a Release.

use belay_api::{
    AnnotationPrefix, Release, annotations::AnnotationKey, names::is_dns1123_subdomain,
};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::annotations::annotation;

/// A longer annotation counts as damaged.
const MAX_LENGTH: usize = 16 * 1024;

/// The latest attempt of a Release's migration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MigrationRecord {
    pub job: String,
    /// The Job's UID, which distinguishes it from a later Job with the same name.
    pub uid: String,
    /// Starts at 1, and rises only when a person allows a failed release once more.
    pub attempt: u32,
    /// When the outcome last changed.
    pub since: Timestamp,
    pub outcome: MigrationOutcome,
    /// While it runs: the last known trouble of the Job's pod.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trouble: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum MigrationOutcome {
    /// The Job exists, but the update was no longer possible when it was to start.
    Postponed,
    Running,
    Succeeded,
    /// Names the Job and its error.
    Failed(String),
}

impl MigrationOutcome {
    /// Whether the migration has started and not failed, so that its update has begun.
    pub fn is_under_way(&self) -> bool {
        matches!(self, Self::Running | Self::Succeeded)
    }
}

/// The annotation of a migration exists, but cannot be parsed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "the annotation {key} of the Release {release} cannot be read; remove it to let the \
         migration run"
)]
pub struct DamagedRecord {
    key: String,
    release: String,
}

impl MigrationRecord {
    /// Reads a Release's record. Returns `None` if the migration never began. A damaged annotation
    /// is an error, because the migration may have run.
    pub fn from_release(
        release: &Release,
        prefix: &AnnotationPrefix,
    ) -> Option<Result<Self, DamagedRecord>> {
        let text = annotation(&release.metadata, prefix, AnnotationKey::Migration)?;

        // People can edit the annotation, and Belay later reads the Job by this name, so a name
        // that no object can have counts as damage too.
        if text.len() <= MAX_LENGTH
            && let Ok(record) = serde_json::from_str::<Self>(text)
            && is_dns1123_subdomain(&record.job)
        {
            return Some(Ok(record));
        }

        let key = prefix.key(AnnotationKey::Migration);
        let name = release.metadata.name.as_deref().unwrap_or_default();
        Some(Err(DamagedRecord { key, release: name.to_owned() }))
    }

    pub fn to_annotation(&self) -> String {
        // A struct of strings and numbers always has a JSON form.
        serde_json::to_string(self).unwrap_or_default()
    }
}

/// Whether the migration of this Release has succeeded.
pub fn has_succeeded(release: &Release, prefix: &AnnotationPrefix) -> bool {
    matches!(
        MigrationRecord::from_release(release, prefix),
        Some(Ok(MigrationRecord { outcome: MigrationOutcome::Succeeded, .. }))
    )
}
