//! What can keep an apply from being sent.

use jiff::Timestamp;

/// Why an apply cannot be sent now.
pub(crate) enum ApplyObstacle {
    /// The stored objects do not support the apply's `ApplyReason`.
    Unjustified(String),
    /// This GitOps controller owns an image.
    GitOps(String),
    /// The Release holds an image from another repository.
    OtherRepository(String),
    /// These field managers own an image, and Belay may not force the conflict with them.
    Conflict(Vec<String>),
    /// The API server or admission rejected the apply.
    Denied { message: String, retry: Timestamp },
    /// The request failed and may succeed later. Otherwise the target stalls at `stall_time`.
    Failed { message: String, stall_time: Timestamp, retry: Timestamp },
}
