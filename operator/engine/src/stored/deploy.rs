//! The annotation `deploy` of a workload: the request of `kubectl release deploy`, and the
//! operator's answer.
//!
//! It is on the workload, so only somebody who may change that can make a request.

use belay_api::{AnnotationPrefix, NamedValue as _, annotations::AnnotationKey, limits};
use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use crate::{
    stored::blocked::{Block, MIGRATION_ORDINAL},
    support::{text, time},
    version::VersionId,
    workload::facts::WorkloadFacts,
};

/// A request expires unless the operator accepts it within this time.
pub const TIME_TO_ANSWER: SignedDuration = SignedDuration::from_secs(30);
/// An accepted request expires unless its update begins within this time.
const TIME_TO_BEGIN: SignedDuration = SignedDuration::from_hours(1);

/// A person's request to run a version. Each member of a group gets a copy.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DeployRequest {
    /// The same in all copies of one request.
    pub id: String,
    /// The target that the person has named. In a group, only this one gets a hold.
    pub target: String,
    /// The tag or digest, as the person has typed it.
    pub tag: String,
    /// The uid of the workload that carries this copy. A restored workload has another one.
    pub uid: String,
    /// When the request was made, by the API server's clock.
    pub time: Timestamp,
    pub by: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub force: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub hold: bool,
    /// The operator writes this, once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub answer: Option<Answer>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Answer {
    Accepted(Acceptance),
    Refused(Refusal),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Acceptance {
    pub version: VersionId,
    pub image_tag: String,
    pub time: Timestamp,
    /// The values of `hold` and `held-by` at that time. A later hold stops the update.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hold: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub held_by: Option<String>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub was_frozen: bool,
    /// The published version because of which the operator has held the target.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub held_against: Option<VersionId>,
    /// How often the version's migration had failed by then.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failed_migrations: Option<i32>,
    /// Set if the running tag's record had counted it as a wrong version. Updates now go on.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ends_miscount: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{message}")]
pub struct Refusal {
    pub kind: RefusalKind,
    pub message: String,
}

/// Decides what the person is advised to do.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum RefusalKind {
    NeedsForce,
    /// Only a rollback leads there.
    Lower,
    /// The registry lacks the image, or does not show it.
    Image,
    #[serde(other)]
    Other,
}

impl Refusal {
    pub fn new(kind: RefusalKind, message: impl Into<String>) -> Self {
        Self { kind, message: message.into() }
    }

    pub fn other(message: impl Into<String>) -> Self {
        Self::new(RefusalKind::Other, message)
    }
}

impl DeployRequest {
    pub fn parse(text: &str) -> Option<Self> {
        let request: Self = serde_json::from_str(text).ok()?;
        let by = text::one_line(&request.by, limits::PRINCIPAL)?;
        let reason = request.reason.as_deref();
        let reason = reason.and_then(|reason| text::one_line(reason, limits::ROLLBACK_REASON));
        (request.tag.len() <= limits::IMAGE).then_some(Self { by, reason, ..request })
    }

    /// The request on a workload, unless a restore or `kubectl rollout undo` has put it there.
    pub fn from_workload(workload: &WorkloadFacts, prefix: &AnnotationPrefix) -> Option<Self> {
        let key = AnnotationKey::Deploy;
        let request = Self::parse(workload.annotation(prefix, key)?)?;
        let mut undone = workload.undo.iter().flat_map(|undo| &undo.written);
        (request.uid == workload.uid && !undone.any(|name| name == key.as_str())).then_some(request)
    }

    pub fn to_annotation(&self) -> String {
        // Serializing strings and times cannot fail.
        serde_json::to_string(self).unwrap_or_default()
    }

    pub fn acceptance(&self) -> Option<&Acceptance> {
        match self.answer.as_ref()? {
            Answer::Accepted(acceptance) => Some(acceptance),
            Answer::Refused(_) => None,
        }
    }

    pub fn refusal(&self) -> Option<&Refusal> {
        match self.answer.as_ref()? {
            Answer::Accepted(_) => None,
            Answer::Refused(refusal) => Some(refusal),
        }
    }

    /// Whether the operator may still answer it. In a group it may do so after this copy has
    /// expired, for as long as the acceptance of another member lasts.
    pub fn awaits_answer(&self, now: Timestamp) -> bool {
        self.answer.is_none() && now < time::after_signed(self.expires(), TIME_TO_BEGIN)
    }

    /// When it expires, unless the operator has answered it or begun its update by then.
    pub(crate) fn expires(&self) -> Timestamp {
        match self.acceptance() {
            Some(acceptance) => time::after_signed(acceptance.time, TIME_TO_BEGIN),
            None => time::after_signed(self.time, TIME_TO_ANSWER),
        }
    }

    /// Whether `--force` overrides this block. It does not if the block came later.
    pub(crate) fn overrides(&self, block: &Block) -> bool {
        if !self.force {
            return false;
        }
        let Some(acceptance) = self.acceptance() else { return false };

        // The time of a migration's block moves with each attempt, so its count decides.
        if block.ordinal == MIGRATION_ORDINAL && block.from.tag == acceptance.version {
            return Some(block.count) <= acceptance.failed_migrations;
        }
        block.abandoned_at.is_some_and(|blocked| blocked < acceptance.time)
    }
}

impl Acceptance {
    /// Whether the workload's hold is still the one that it had when the request was accepted.
    pub(crate) fn knows_hold(&self, workload: &WorkloadFacts, prefix: &AnnotationPrefix) -> bool {
        workload.annotation(prefix, AnnotationKey::Hold) == self.hold.as_deref()
            && workload.annotation(prefix, AnnotationKey::HeldBy) == self.held_by.as_deref()
    }
}
