//! What a rollback would do, or why there can be none.

use std::fmt::Display;

use belay_api::reasons::Rejection;

/// What a rollback would do.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RollbackPreview {
    pub from_tag: String,
    /// The name of the Release to roll back to.
    pub to: String,
    pub to_tag: String,
    /// That Release in words: `1.9.1, which last ran for 3d and was healthy`.
    pub destination: String,
    pub changes: Vec<ImageChange>,
    /// Which versions the rollback blocks, in a sentence.
    pub block: Option<String>,
    /// Names to try for the Rollback, in order.
    pub rollback_names: Vec<String>,
    /// A Rollback to the same Release that is already in progress.
    pub joined_rollback: Option<String>,
    /// Who has started another Rollback, which must end first.
    pub waits_for: Option<String>,
}

/// The image change of one container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ImageChange {
    pub container: String,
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
    pub fn unknown(why: impl Display) -> Self {
        Self::Unknown(why.to_string())
    }

    /// Whether the target has no Release that the rollback could go to.
    pub fn lacks_release(&self) -> bool {
        matches!(
            self,
            Self::Rejected { reason: Rejection::NoReleaseToGoTo | Rejection::ReleaseNotFound, .. }
        )
    }
}
