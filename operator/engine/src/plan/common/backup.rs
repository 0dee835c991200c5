//! Backup and restore. A restore drops `status`, so Releases and Rollbacks keep a copy in an annotation.

use belay_api::{
    AnnotationPrefix, Release, Rollback,
    annotations::AnnotationKey::SavedStatus,
    reasons::ReleaseReadyReason::{Baking, Pausing, Rolling},
    release::ReleaseStatus,
    rollback::RollbackStatus,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use super::{
    objects::write_release,
    rollback_status::{End, write_rollback},
};
use crate::{
    annotations::annotation,
    history::{History, activations, condition, has_ended, has_started},
    plan::{Precondition, RecordKind, Step},
};

/// In the controller's cache, this text replaces the annotation if its copy equals the status.
const UP_TO_DATE: &str = "(up to date)";
const REFUSED: &str = "(refused) ";

/// The annotation's value. The name distinguishes a restored object from a renamed copy.
#[derive(Serialize, Deserialize)]
struct Saved<S> {
    name: Option<String>,
    status: S,
}

fn copy(metadata: &ObjectMeta, status: &impl Serialize) -> Option<String> {
    serde_json::to_string(&Saved { name: metadata.name.clone(), status }).ok()
}

/// Makes a cached object smaller by dropping a copy that equals its status.
pub fn drop_saved_status(
    metadata: &mut ObjectMeta,
    status: &impl Serialize,
    prefix: &AnnotationPrefix,
) {
    let key = prefix.key(SavedStatus);
    let saved = metadata.annotations.as_ref().and_then(|all| all.get(&key));
    if saved.is_some() && saved == copy(metadata, status).as_ref() {
        metadata.annotations.get_or_insert_default().insert(key, UP_TO_DATE.to_owned());
    }
}

/// Marks a saved copy that the API server refused to accept as the object's status. The copy then counts
/// as unreadable, so retrying it no longer delays the target.
pub fn refuse_saved_status(
    kind: RecordKind,
    metadata: &ObjectMeta,
    prefix: &AnnotationPrefix,
) -> Option<Step> {
    let saved = metadata
        .annotations
        .as_ref()?
        .get(&prefix.key(SavedStatus))
        .filter(|saved| !saved.starts_with(REFUSED))?;
    let value = format!("{REFUSED}{saved}");
    Some(Step::SaveStatus {
        kind,
        name: metadata.name.clone()?,
        from: Precondition::of(metadata),
        value,
    })
}

impl History<'_> {
    fn saved<'m>(&self, metadata: &'m ObjectMeta) -> Option<&'m str> {
        annotation(metadata, &self.settings.prefix, SavedStatus)
    }

    fn read_saved<S: DeserializeOwned>(
        &self,
        metadata: &ObjectMeta,
    ) -> Option<serde_json::Result<S>> {
        match serde_json::from_str::<Saved<S>>(self.saved(metadata)?) {
            Ok(saved) => (saved.name == metadata.name).then_some(Ok(saved.status)),
            Err(error) => Some(Err(error)),
        }
    }

    /// Updates one stale copy. A Rollback is saved at its start and its end, and a Release whenever it
    /// has no rollout under way.
    pub(crate) fn save_status(&self) -> Option<Step> {
        let is_due = |one: &&&Rollback| {
            has_ended(one) || has_started(one) && self.saved(&one.metadata).is_none()
        };
        let is_settled = |one: &&&Release| {
            !activations(one).is_empty()
                && condition(one, "Ready").is_none_or(|ready| {
                    !matches!(ready.reason.parse(), Ok(Rolling | Baking | Pausing))
                })
        };
        let rollback = self
            .rollbacks
            .iter()
            .filter(is_due)
            .find_map(|one| self.save(RecordKind::Rollback, &one.metadata, &one.status));
        rollback.or_else(|| {
            self.releases
                .iter()
                .filter(is_settled)
                .find_map(|one| self.save(RecordKind::Release, &one.metadata, &one.status))
        })
    }

    fn save(
        &self,
        kind: RecordKind,
        metadata: &ObjectMeta,
        status: &impl Serialize,
    ) -> Option<Step> {
        let saved = self.saved(metadata);
        if saved == Some(UP_TO_DATE) {
            return None;
        }
        let value = copy(metadata, status).filter(|value| saved != Some(value))?;
        Some(Step::SaveStatus {
            kind,
            name: metadata.name.clone()?,
            from: Precondition::of(metadata),
            value,
        })
    }

    /// Gives one restored object its status back. `check` removes untrusted parts.
    pub(crate) fn restore_status(&self, check: impl Fn(&mut ReleaseStatus)) -> Option<Step> {
        let rollback = self.rollbacks.iter().filter(|one| one.status.is_none()).find_map(|one| {
            let why = match self.read_saved::<RollbackStatus>(&one.metadata)? {
                Ok(status) if status.is_terminal() => return Some(write_rollback(one, status)),
                // Do not resume the Rollback. It may have ended after the backup, and a forged
                // annotation must not let it skip the checks that a Rollback passes when it starts.
                Ok(_) => "it was under way when the backup was made; if it is still needed, roll back again",
                Err(_) => "it ran before a restore, and its saved status cannot be read",
            };
            Some(End::failed(why).step(one, self.namespace, self.now))
        });
        rollback.or_else(|| {
            self.releases.iter().filter(|one| one.status.is_none()).find_map(|one| {
                let mut status = self.read_saved(&one.metadata)?.ok()?;
                check(&mut status);
                Some(write_release(one, status))
            })
        })
    }
}
