//! What the operator tells by events on a workload. What somebody has to act on stands in a status too:
//! events are for those who look at the workload alone, and can be lost.
//!
//! A doc comment is the sentence that the reference prints.

use crate::values::named_values;

named_values! {
    "reason of an event";
    /// Reasons of events, in the order in which a move meets them. A target that stalls is told of
    /// under the reason of its condition [`Stalled`](crate::reasons::StalledReason) instead.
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
        /// The operator is not allowed to watch pods, so it lists them every 10 seconds while a rollout
        /// is in progress.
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
    /// Whether the event is of type Warning, not Normal.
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
