//! What is under way, what the target waits for, and which of several the status shows.

use belay_api::target::{ProgressingReason, WaitReason};

/// What is under way, in order of precedence: the status shows the first one that applies.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Progress {
    /// A rollout that Belay did not begin. It must be the one that is shown, because its deadline
    /// counts from the transition time of the stored condition.
    ForeignRollout,
    // An apply waits for its KEDA pause.
    Pausing,
    /// The user has demanded a pause of the ScaledObject, and that is not possible.
    CouldNotFreeze,
    // Belay has decided on an apply, or waits before its first one.
    Restoring,
    /// The workload is new to Belay.
    FirstSight,
    /// The workload is new to Belay, and has `spec.paused` set.
    FirstRolloutPaused,
    /// A Rollback waits because the workload has `spec.paused` set.
    RollbackPaused,
    RollingBack,
    ImageReverted,
    // The active Release has no verdict yet. `Resuming` waits for autoscaling after a KEDA pause.
    Resuming,
    Rollout(ProgressingReason),
    // No rollout of this workload is under way.
    ApplyFailed,
    GroupSplit,
    PeerMigrating,
    Migrating,
    /// A migration's record has no result, and this reconcile has not read its Job.
    MigrationUnread,
}

impl Progress {
    pub(crate) fn reason(self) -> ProgressingReason {
        match self {
            Self::ForeignRollout | Self::ApplyFailed | Self::GroupSplit => {
                ProgressingReason::Rolling
            }
            Self::Pausing => ProgressingReason::Pausing,
            Self::CouldNotFreeze => ProgressingReason::CouldNotFreeze,
            Self::Restoring => ProgressingReason::Restoring,
            Self::FirstSight => ProgressingReason::FirstSight,
            Self::FirstRolloutPaused | Self::RollbackPaused => ProgressingReason::TargetPaused,
            Self::RollingBack => ProgressingReason::RollingBack,
            Self::ImageReverted => ProgressingReason::ImageReverted,
            Self::Resuming => ProgressingReason::Resuming,
            Self::Rollout(reason) => reason,
            Self::PeerMigrating | Self::Migrating | Self::MigrationUnread => {
                ProgressingReason::Migrating
            }
        }
    }
}

/// The status shows the wait with the lowest rank.
pub(super) fn wait_rank(wait: WaitReason) -> u8 {
    match wait {
        // An apply is due. Later reconciles read the end of a pause's wait from the status.
        WaitReason::PauseProof => 0,
        WaitReason::ApiBackoff | WaitReason::RollbackBackoff => 1,
        // The next update cannot start.
        WaitReason::ImageBackoff
        | WaitReason::RegistryThrottled
        | WaitReason::GitHubThrottled
        | WaitReason::BreakerOpen
        | WaitReason::ConcurrencyLimit => 2,
        // A rollout or a rollback is under way.
        WaitReason::RollbackTimeout => 3,
        WaitReason::ReassertBackoff => 4,
        WaitReason::ResumeProof => 5,
        WaitReason::Deadline | WaitReason::Bake => 6,
        // No candidate is eligible yet.
        WaitReason::MinAge | WaitReason::BlockExpires => 7,
    }
}
