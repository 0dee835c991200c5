//! The events that the operator records on a workload. Events can be lost, so anything that needs
//! action also appears in a status.

use self::EventType::{Normal, Warning};
use crate::values::table;

enum EventType {
    Normal,
    Warning,
}

table! {
    "reason of an event";
    /// Event reasons, roughly in the order in which they occur during an update. A stalled target's
    /// event uses its [`StalledReason`](super::StalledReason) instead.
    pub enum EventReason: EventType {
        /// This operator took the target over from the one named in the message.
        TakenOver = "TakenOver", Normal,
        /// The running image is on a different host, which Belay treats as a mirror.
        MirrorHost = "MirrorHost", Normal,
        /// Belay pauses the ScaledObject before it updates the image.
        Pausing = "Pausing", Normal,
        /// The pause was removed during the rollout; Belay sets it again.
        PauseLost = "PauseLost", Warning,
        /// The rollout goes on without a pause of the ScaledObject; the message says why.
        RolledUnpaused = "RolledUnpaused", Warning,
        /// The image of a new release was applied.
        Applying = "Applying", Normal,
        /// The workload was recreated with a lower version, and the image of the last good Release
        /// was applied. Or its annotations were replaced, and Belay has put its settings back.
        Restored = "Restored", Normal,
        /// After an apply, the operator owns different fields than it applied.
        UnexpectedOwnership = "UnexpectedOwnership", Warning,
        /// A Release became active; the message says by whom.
        Active = "Active", Normal,
        /// The operator is not allowed to watch pods, so it lists them every 10 seconds during a
        /// rollout. The target has the note `PodsListed`.
        PodsNotWatched = "PodsNotWatched", Warning,
        /// The pause of the ScaledObject was dropped.
        Resuming = "Resuming", Normal,
        /// Belay could not confirm that autoscaling resumed after the pause.
        ResumeUnproven = "ResumeUnproven", Warning,
        /// A pause is past its expiry, because Belay cannot remove or renew it; see the message.
        PauseOverdue = "PauseOverdue", Warning,
        /// The active Release was judged healthy.
        Healthy = "Healthy", Normal,
        /// The active Release failed; the message says why.
        Failed = "Failed", Warning,
        /// A Rollback started; the message names both Releases.
        RollingBack = "RollingBack", Warning,
        /// A Rollback reached its Release.
        RolledBack = "RolledBack", Normal,
        /// A Rollback ended without reaching its Release.
        RollbackFailed = "RollbackFailed", Warning,
        /// Another manager changed the image away from the active Release.
        ImageChanged = "ImageChanged", Warning,
        /// Another field manager reverted the image; Belay reapplies it after a delay.
        ImageReverted = "ImageReverted", Warning,
        /// The target is not stalled any more.
        Resumed = "Resumed", Normal,
        /// The Job of a release's migration was started.
        Migrating = "Migrating", Normal,
        /// The migration succeeded.
        Migrated = "Migrated", Normal,
        /// The migration failed, so the release is blocked.
        MigrationFailed = "MigrationFailed", Warning,
        /// Belay deleted the broken pod of a StatefulSet after it put the template back.
        PodDeleted = "PodDeleted", Normal,
    }
}

impl EventReason {
    /// Whether the event's type is Warning rather than Normal.
    pub const fn is_warning(self) -> bool {
        matches!(self.row(), Warning)
    }
}
