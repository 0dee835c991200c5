//! What a rollback would do, or why there can be none.

use belay_api::reasons::Rejection;

/// What a rollback would do.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RollbackPreview {
    /// The name of the active Release.
    pub from: String,
    pub from_tag: String,
    /// The name of the Release to roll back to.
    pub to: String,
    pub to_tag: String,
    /// A summary of that Release: `last healthy, ran 3d`.
    pub destination_summary: String,
    pub changes: Vec<ImageChange>,
    /// The old and new digests, if both are known.
    pub digest_change: Option<DigestChange>,
    /// Which updates follow the rollback.
    pub next_update: String,
    /// Who owns the image, and whether that causes a conflict.
    pub ownership: String,
    /// What the next `helm upgrade` will do.
    pub helm_forecast: Vec<String>,
    /// Names to try for the Rollback, in order.
    pub rollback_names: Vec<String>,
    /// A Rollback to the same Release that is already in progress.
    pub joined_rollback: Option<String>,
    /// Another Rollback in progress, which must end first.
    pub waits_for: Option<OtherRollback>,
}

/// The shortened digests before and after a rollback.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DigestChange {
    pub from: String,
    pub to: String,
}

/// A Rollback that somebody has started already.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OtherRollback {
    pub name: String,
    pub started_by: String,
}

/// The image change of one container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ImageChange {
    pub container: String,
    pub from: String,
    pub to: String,
}

/// Why a rollback cannot be planned.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RollbackPreviewError {
    /// The requested version already runs. Holds its tag or image.
    Unchanged(String),
    /// The operator would reject it.
    Rejected { reason: Rejection, detail: String },
    /// An input is unknown or invalid.
    Unknown(String),
}

impl RollbackPreviewError {
    /// Whether the target has no Release that the rollback could go to.
    pub fn lacks_release(&self) -> bool {
        matches!(
            self,
            Self::Rejected { reason: Rejection::NoReleaseToGoTo | Rejection::ReleaseNotFound, .. }
        )
    }
}
