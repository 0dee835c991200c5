//! Records why each run of a Release began and ended, in the annotation `run-causes`. This is a
//! stored format.
//!
//! A run (an `Activation` in the status) also has an `initiator` and a `message`. Those are written
//! for people and contain names that anybody can choose, so they cannot tell the cause. It is
//! derived from them only for a run that has none stored, which an earlier version of Belay or a
//! pipeline began. If somebody else has written the image, `initiator` is that field manager's
//! name, and the rules about such writes do read it.

use std::{borrow::Cow, collections::BTreeMap, ptr};

use belay_api::{
    NamedValue as _, Release, annotations::AnnotationKey, gates::Verdict, release::Activation,
};
use serde::{Deserialize, Serialize};

use super::{History, condition, last_activation, tag, verdict};
use crate::{
    annotations::{is_helm, is_kubectl},
    legacy::{self, Initiator},
};

/// Why a run began.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Began {
    Update,
    FirstPin,
    Restore,
    Repair,
    Rollback,
    /// Helm or kubectl wrote an image that a person had accepted.
    Accepted,
    /// Helm or kubectl wrote an accepted image that comes from another repository.
    AcceptedRepository,
    /// Helm undid the upgrade that had replaced the image.
    Undone,
    /// Somebody else wrote the image, or the cause is one that only a later version of Belay knows.
    #[serde(other)]
    Other,
}

/// Why a run began, and who ended it.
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
    /// Whether `kubectl apply` brought the version in a manifest that `belay` had marked. The
    /// image is then one that `belay` has read from the cluster, and not the file's.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_piped: bool,
    /// Whether `kubectl rollout undo` began the run. Its field manager has the same name as that of
    /// `kubectl apply --server-side`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_undo: bool,
}

/// The stored causes, by the run's ordinal. Belay stores a cause before the run begins.
pub(crate) fn causes_by_ordinal(release: &Release) -> BTreeMap<i64, Cause> {
    parse_causes(release).unwrap_or_default()
}

fn parse_causes(release: &Release) -> Option<BTreeMap<i64, Cause>> {
    // Only one operator follows a target, so every program can find the key without its prefix.
    let (_, text) = release.metadata.annotations.iter().flatten().find(|(key, _)| {
        key.rsplit_once('/').is_some_and(|(_, name)| name == AnnotationKey::RunCauses.as_str())
    })?;
    serde_json::from_str(text).ok()
}

pub(crate) fn causes_annotation(causes: &BTreeMap<i64, Cause>) -> String {
    // Serializing strings and numbers cannot fail.
    serde_json::to_string(causes).unwrap_or_default()
}

impl Cause {
    pub fn new(began: Began) -> Self {
        Self { began, group: None, changed_by: None, is_piped: false, is_undo: false }
    }

    pub fn update(group: Option<&str>) -> Self {
        Self { group: group.map(str::to_owned), ..Self::new(Began::Update) }
    }

    pub fn from_run(release: &Release, run: &Activation) -> Self {
        causes_by_ordinal(release)
            .remove(&run.ordinal)
            .unwrap_or_else(|| Self::from_texts(release, run))
    }

    /// Derives the cause of a run that has none stored, from the texts that Belay wrote for people.
    fn from_texts(release: &Release, run: &Activation) -> Self {
        let began = match legacy::initiator(run, tag(release)) {
            Some(Initiator::Accepted) => Began::Accepted,
            Some(Initiator::AcceptedRepository) => Began::AcceptedRepository,
            Some(Initiator::Undone) => Began::Undone,
            Some(Initiator::FirstPin) => Began::FirstPin,
            Some(Initiator::Restore) => Began::Restore,
            Some(Initiator::Repair) => Began::Repair,
            Some(Initiator::Update) => Began::Update,
            None => Began::Other,
        };

        // The condition `Active` describes only the run that is still open.
        let active = if run.end_time.is_none() { condition(release, "Active") } else { None };
        let group = active.and_then(|active| legacy::group_of_update(&active.message));
        Self {
            group: group.map(str::to_owned),
            changed_by: run.changed_by().map(str::to_owned),
            ..Self::new(began)
        }
    }
}

/// These methods parse a Release's annotation at most once in a plan.
impl History<'_> {
    fn cause(&self, release: &Release, run: &Activation) -> Cow<'_, Cause> {
        let mut caches = self.releases.iter().zip(&self.causes);
        let Some((_, cache)) = caches.find(|(own, _)| ptr::eq(**own, release)) else {
            // The Release belongs to another member of the group.
            return Cow::Owned(Cause::from_run(release, run));
        };

        match cache.get_or_init(|| causes_by_ordinal(release)).get(&run.ordinal) {
            Some(stored) => Cow::Borrowed(stored),
            None => Cow::Owned(Cause::from_texts(release, run)),
        }
    }

    pub(crate) fn began(&self, release: &Release, run: &Activation) -> Began {
        self.cause(release, run).began
    }

    /// Whether Belay began the run by itself: with an update, a first pin, a restore or a repair.
    pub(crate) fn is_begun_by_belay(&self, release: &Release, run: &Activation) -> bool {
        matches!(
            self.began(release, run),
            Began::Update | Began::FirstPin | Began::Restore | Began::Repair
        )
    }

    /// Whether the run has become healthy, and began with an update or with an image that a person
    /// had accepted.
    pub(crate) fn is_healthy_update(&self, release: &Release, run: &Activation) -> bool {
        verdict(run) == Some(Verdict::Healthy)
            && matches!(self.began(release, run), Began::Update | Began::Accepted)
    }

    /// The field manager whose change of the image ended the run, if any.
    pub(crate) fn changed_by(&self, release: &Release, run: &Activation) -> Option<String> {
        // The manager is stored in a write of its own before the run ends, so an open run may
        // already have one.
        let has_ended = run.end_time.is_some();
        if has_ended { self.cause(release, run).changed_by.clone() } else { None }
    }
}

/// Why the run began.
pub fn began(release: &Release, run: &Activation) -> Began {
    Cause::from_run(release, run).began
}

/// Whether Helm wrote the image with which the run began.
pub(crate) fn is_begun_by_helm(release: &Release, run: &Activation) -> bool {
    match began(release, run) {
        Began::Accepted | Began::AcceptedRepository | Began::Undone => {
            !run.initiator.as_deref().is_some_and(is_kubectl)
        }
        Began::Other => run.initiator.as_deref().is_some_and(is_helm),
        Began::Update | Began::FirstPin | Began::Restore | Began::Repair | Began::Rollback => false,
    }
}

/// The field manager whose change of the image ended the run, if any.
pub fn changed_by(release: &Release, run: &Activation) -> Option<String> {
    let has_ended = run.end_time.is_some();
    if has_ended { Cause::from_run(release, run).changed_by } else { None }
}

/// Whether kubectl has replaced a run with an image that `belay` had read in a pipe.
pub fn was_piped_since(releases: &[&Release], replaced: &Activation) -> bool {
    releases.iter().any(|other| {
        last_activation(other).is_some_and(|run| {
            Some(&run.start_time) >= replaced.end_time.as_ref()
                && Cause::from_run(other, run).is_piped
        })
    })
}
