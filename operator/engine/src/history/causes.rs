//! Why each run of a Release began and ended. The annotation `run-causes` is a stored format.
//!
//! A run's `initiator` and `message` are for people, and hold names that anybody can choose. Rules
//! ask this module instead. It reads those texts only for a run that has no stored cause, because
//! an earlier version of Belay or a pipeline began it.

use std::collections::BTreeMap;

use belay_api::{NamedValue as _, Release, annotations::AnnotationKey, release::Activation};
use serde::{Deserialize, Serialize};

use super::{condition, tag};
use crate::stored;

/// Why a run began.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Began {
    Update,
    FirstPin,
    Restore,
    Repair,
    Rollback,
    /// Helm wrote an image that a person had accepted.
    Accepted,
    /// The same, with an image of another repository.
    AcceptedRepository,
    /// Helm undid the upgrade that had replaced the image.
    Undone,
    /// Somebody else wrote the image, or a later version of Belay knows the cause.
    #[serde(other)]
    Other,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Cause {
    pub began: Began,
    /// The group whose gates the update has passed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    /// The field manager that ended the run by changing the image. Absent if Belay ended it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub changed_by: Option<String>,
}

/// The stored causes, by the run's ordinal. Belay stores a cause before the run begins.
pub(crate) fn causes(release: &Release) -> BTreeMap<i64, Cause> {
    // Only one operator follows a target, so every program can find the key without its prefix.
    let is_the_key = |key: &str| {
        key.rsplit_once('/').is_some_and(|(_, name)| name == AnnotationKey::RunCauses.as_str())
    };
    let mut annotations = release.metadata.annotations.iter().flatten();
    let text = annotations.find(|(key, _)| is_the_key(key));
    text.and_then(|(_, text)| serde_json::from_str(text).ok()).unwrap_or_default()
}

pub(crate) fn causes_annotation(causes: &BTreeMap<i64, Cause>) -> String {
    // Serializing strings and numbers cannot fail.
    serde_json::to_string(causes).unwrap_or_default()
}

impl Cause {
    pub fn new(began: Began) -> Self {
        Self { began, group: None, changed_by: None }
    }

    pub fn update(group: Option<&str>) -> Self {
        Self { group: group.map(str::to_owned), ..Self::new(Began::Update) }
    }

    pub fn of(release: &Release, run: &Activation) -> Self {
        causes(release).remove(&run.ordinal).unwrap_or_else(|| Self::from_texts(release, run))
    }

    fn from_texts(release: &Release, run: &Activation) -> Self {
        let began = match run.initiator.as_deref().unwrap_or_default() {
            stored::ACCEPTED => Began::Accepted,
            stored::ACCEPTED_REPOSITORY => Began::AcceptedRepository,
            stored::UNDONE => Began::Undone,
            stored::FIRST_PIN => Began::FirstPin,
            stored::RESTORE => Began::Restore,
            stored::REPAIR => Began::Repair,
            text if text == stored::github_initiator(tag(release)) => Began::Update,
            text if text == stored::registry_initiator(tag(release)) => Began::Update,
            _ => Began::Other,
        };
        let active = condition(release, "Active").filter(|_| run.end_time.is_none());
        let group =
            active.and_then(|active| active.message.strip_prefix(&stored::updated_with("")));
        Self {
            began,
            group: group.map(str::to_owned),
            changed_by: run.changed_by().map(str::to_owned),
        }
    }
}

/// Why the run began.
pub fn began(release: &Release, run: &Activation) -> Began {
    Cause::of(release, run).began
}

/// The field manager whose change of the image ended the run, if any.
pub fn changed_by(release: &Release, run: &Activation) -> Option<String> {
    run.end_time.as_ref()?;
    Cause::of(release, run).changed_by
}
