//! The annotation `journal` of a Rollback: what its driver changes, and how to undo that.
//!
//! A driver changes nothing until this is stored, so a crash cannot leave a change unrecorded.

use std::collections::BTreeMap;

use belay_api::{AnnotationPrefix, Rollback, annotations::AnnotationKey};
use serde::{Deserialize, Serialize};

use crate::annotations::annotation;

/// The state of a Rollback that must survive a crash.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Journal {
    /// The Rollback's UID, so that a copy of the object starts afresh.
    #[serde(rename = "rollback")]
    pub rollback_uid: String,
    /// Tells the user what remains changed if the Rollback ends without an outcome.
    pub left_behind: String,
    /// The Application's state before the attempt.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub application: Option<SyncBaseline>,
    /// Set once Belay has decided to withdraw.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gave_up: Option<GaveUp>,
}

/// Why Belay gave up, with the driver's last message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum GaveUp {
    /// The last attempt failed, or the server refused it.
    Failed(String),
    /// `spec.timeout` expired.
    TimedOut(String),
}

/// An Argo CD Application's state before an attempt.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct SyncBaseline {
    pub(crate) attempt: i32,
    /// The `targetRevision` of each source that Belay changes, as it was before the first attempt.
    pub(crate) revisions: SourceRevisions,
    /// Whether the sources have been set to the Release's revisions. Belay never sets them twice.
    pub(crate) was_set: bool,
    /// The start time of the last operation.
    pub(crate) last_sync: String,
    /// The ID of the last history entry.
    pub(crate) last_history: Option<i64>,
}

/// A `targetRevision` for some of an Application's sources, by the index of the source.
pub(crate) type SourceRevisions = BTreeMap<usize, String>;

impl Journal {
    /// A Rollback's journal. `None` means that its driver has changed nothing.
    pub fn from_rollback(rollback: &Rollback, prefix: &AnnotationPrefix) -> Option<Self> {
        let uid = rollback.metadata.uid.clone().unwrap_or_default();
        if let Some(text) = annotation(&rollback.metadata, prefix, AnnotationKey::Journal)
            && let Ok(journal) = serde_json::from_str::<Self>(text)
            && journal.rollback_uid == uid
        {
            return Some(journal);
        }

        // Without a journal, a deployment in the status still shows that the driver has acted.
        let id = rollback.status.as_ref()?.deployment_id.as_ref()?;
        let left_behind = format!("the deployment {id} may go on");
        Some(Self { rollback_uid: uid, left_behind, ..Self::default() })
    }

    pub fn to_annotation(&self) -> String {
        serde_json::json!(self).to_string()
    }
}
