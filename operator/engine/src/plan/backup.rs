//! Lets the history survive a backup and its restore.
//!
//! A restore drops the `status` of every object, so Releases and Rollbacks keep a copy of theirs in
//! an annotation.

use belay_api::{
    AnnotationPrefix, Release, Rollback,
    annotations::AnnotationKey::SavedStatus,
    reasons::ReleaseReadyReason::{Baking, Pausing, Rolling},
    release::ReleaseStatus,
    rollback::RollbackStatus,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::{Serialize, de::DeserializeOwned};

use super::{
    common::objects::write_release,
    rollback::status::{RollbackEnd, write_rollback},
};
use crate::{
    annotations::annotation,
    history::{History, activations, has_ended, has_started, reason},
    plan::{Precondition, RecordKind, Step},
    stored::saved_status::{REFUSED_PREFIX, StatusCopy},
};

/// In the controller's cache, this text replaces the annotation if its copy equals the status.
const UP_TO_DATE: &str = "(up to date)";
const UNDER_WAY_MESSAGE: &str =
    "it was under way when the backup was made; if it is still needed, roll back again";

fn serialize_copy(metadata: &ObjectMeta, status: &impl Serialize) -> Option<String> {
    StatusCopy { name: metadata.name.clone(), status }.to_annotation()
}

/// Makes a cached object smaller by dropping a copy that equals its status.
pub fn drop_saved_status(
    metadata: &mut ObjectMeta,
    status: &impl Serialize,
    prefix: &AnnotationPrefix,
) {
    let key = prefix.key(SavedStatus);
    let saved = metadata.annotations.as_ref().and_then(|annotations| annotations.get(&key));
    if saved.is_some() && saved == serialize_copy(metadata, status).as_ref() {
        metadata.annotations.get_or_insert_default().insert(key, UP_TO_DATE.to_owned());
    }
}

/// Marks a saved copy that the API server refused to accept as the object's status. The copy then
/// counts as unreadable, so retrying it no longer delays the target.
pub fn refuse_saved_status(
    kind: RecordKind,
    metadata: &ObjectMeta,
    prefix: &AnnotationPrefix,
) -> Option<Step> {
    let saved = annotation(metadata, prefix, SavedStatus)?;
    if saved.starts_with(REFUSED_PREFIX) {
        return None;
    }

    write_copy(kind, metadata, format!("{REFUSED_PREFIX}{saved}"))
}

fn write_copy(kind: RecordKind, metadata: &ObjectMeta, value: String) -> Option<Step> {
    let name = metadata.name.clone()?;
    let precondition = Precondition::from_metadata(metadata);
    Some(Step::SaveStatus { kind, name, precondition, value })
}

impl History<'_> {
    fn saved_text<'m>(&self, metadata: &'m ObjectMeta) -> Option<&'m str> {
        annotation(metadata, &self.settings.prefix, SavedStatus)
    }

    /// Parses an object's saved status. `None` if it has no copy, or if the copy is from an object
    /// with another name.
    fn read_saved<S: DeserializeOwned>(
        &self,
        metadata: &ObjectMeta,
    ) -> Option<serde_json::Result<S>> {
        match StatusCopy::<S>::parse(self.saved_text(metadata)?) {
            Ok(saved) if saved.name == metadata.name => Some(Ok(saved.status)),
            Ok(_) => None,
            Err(error) => Some(Err(error)),
        }
    }

    /// Updates one stale copy. A Rollback is saved at its start and its end, and a Release whenever
    /// it has no rollout under way.
    pub(crate) fn save_status(&self) -> Option<Step> {
        for rollback in &self.rollbacks {
            let is_due = has_ended(rollback)
                || (has_started(rollback) && self.saved_text(&rollback.metadata).is_none());
            if is_due
                && let Some(step) =
                    self.save(RecordKind::Rollback, &rollback.metadata, &rollback.status)
            {
                return Some(step);
            }
        }

        self.releases
            .iter()
            .filter(|release| is_settled(release))
            .find_map(|release| self.save(RecordKind::Release, &release.metadata, &release.status))
    }

    /// Writes the copy of an object's status, unless it is up to date.
    fn save(
        &self,
        kind: RecordKind,
        metadata: &ObjectMeta,
        status: &impl Serialize,
    ) -> Option<Step> {
        let saved = self.saved_text(metadata);
        if saved == Some(UP_TO_DATE) {
            return None;
        }

        let value = serialize_copy(metadata, status)?;
        if saved == Some(&value) {
            return None;
        }
        write_copy(kind, metadata, value)
    }

    /// Gives one restored object its status back. Anybody who may annotate a Release can forge the
    /// copy, so `sanitize` removes the parts that must not be trusted.
    pub(crate) fn restore_status(&self, sanitize: impl Fn(&mut ReleaseStatus)) -> Option<Step> {
        if let Some(step) =
            self.rollbacks.iter().find_map(|rollback| self.restore_rollback(rollback))
        {
            return Some(step);
        }

        for release in &self.releases {
            if release.status.is_none()
                && let Some(Ok(mut status)) = self.read_saved(&release.metadata)
            {
                sanitize(&mut status);
                return Some(write_release(release, status));
            }
        }
        None
    }

    fn restore_rollback(&self, rollback: &Rollback) -> Option<Step> {
        if rollback.status.is_some() {
            return None;
        }

        let why = match self.read_saved::<RollbackStatus>(&rollback.metadata)? {
            Ok(status) if status.is_terminal() => return Some(write_rollback(rollback, status)),
            // Do not resume the Rollback. It may have ended after the backup, and a forged
            // annotation must not let it skip the checks that a Rollback passes when it starts.
            Ok(_) => UNDER_WAY_MESSAGE,
            Err(_) => "it ran before a restore, and its saved status cannot be read",
        };
        Some(RollbackEnd::failed(why).write_status(rollback, self.namespace, self.now))
    }
}

/// Whether a Release has run, and has no rollout under way.
fn is_settled(release: &Release) -> bool {
    !activations(release).is_empty()
        && !matches!(reason(release, "Ready"), Some(Rolling | Baking | Pausing))
}
