//! The events that the operator records on a workload. Events can be lost, so anything that needs
//! action also appears in a status.
//!
//! The doc comments of the variants appear in the reference.

use crate::values::named_values;

named_values! {
    "reason of an event";
    /// Event reasons, roughly in the order in which they occur during an update. A stalled target's
    /// event uses the reason of its [`Stalled`](crate::reasons::StalledReason) condition instead.
    pub enum EventReason {
        /// This operator took the target over from the one named in the message.
        TakenOver = "TakenOver",
        /// The running image is on a different host, which Belay treats as a mirror.
        MirrorHost = "MirrorHost",
        /// Belay pauses the ScaledObject before it updates the image.
        Pausing = "Pausing",
        /// The pause was removed during the rollout; Belay sets it again.
        PauseLost = "PauseLost",
        /// The rollout goes on without a pause of the ScaledObject; the message says why.
        RolledUnpaused = "RolledUnpaused",
        /// The image of a new release was applied.
        Applying = "Applying",
        /// The workload was recreated with a lower version, and the image of the last good Release was
        /// applied.
        Restored = "Restored",
        /// After an apply, the operator owns different fields than it applied.
        UnexpectedOwnership = "UnexpectedOwnership",
        /// A Release became active; the message says by whom.
        Active = "Active",
        /// The operator is not allowed to watch pods, so it lists them every 10 seconds during a
        /// rollout. The target has the note `PodsListed`.
        PodsNotWatched = "PodsNotWatched",
        /// The pause of the ScaledObject was dropped.
        Resuming = "Resuming",
        /// Belay could not confirm that autoscaling resumed after the pause.
        ResumeUnproven = "ResumeUnproven",
        /// A pause is past its expiry, because Belay cannot remove or renew it; see the message.
        PauseOverdue = "PauseOverdue",
        /// The active Release was judged healthy.
        Healthy = "Healthy",
        /// The active Release failed; the message says why.
        Failed = "Failed",
        /// A Rollback started; the message names both Releases.
        RollingBack = "RollingBack",
        /// A Rollback reached its Release.
        RolledBack = "RolledBack",
        /// A Rollback ended without reaching its Release.
        RollbackFailed = "RollbackFailed",
        /// Another manager changed the image away from the active Release.
        ImageChanged = "ImageChanged",
        /// Another field manager reverted the image; Belay reapplies it after a delay.
        ImageReverted = "ImageReverted",
        /// The target is not stalled any more.
        Resumed = "Resumed",
    }
}

impl EventReason {
    /// Whether the event's type is Warning rather than Normal.
    pub const fn is_warning(self) -> bool {
        match self {
            Self::TakenOver
            | Self::MirrorHost
            | Self::Pausing
            | Self::Applying
            | Self::Restored
            | Self::Active
            | Self::Resuming
            | Self::Healthy
            | Self::RolledBack
            | Self::Resumed => false,
            Self::PauseLost
            | Self::RolledUnpaused
            | Self::UnexpectedOwnership
            | Self::PodsNotWatched
            | Self::ResumeUnproven
            | Self::PauseOverdue
            | Self::Failed
            | Self::RollingBack
            | Self::RollbackFailed
            | Self::ImageChanged
            | Self::ImageReverted => true,
        }
    }
}
