//! Why a target is stalled, and which cause it shows.

use belay_api::target::StalledReason;

/// The causes of a stall, in order of precedence: the status shows the first one that applies.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Stall {
    // Nothing was planned.
    InvalidConfig,
    ScaledObjectShared,
    // The workload cannot roll.
    UnsupportedStrategy,
    StuckPod,
    // An apply is due and cannot be made.
    GitOpsPreventsMove,
    ApplyRefused,
    FieldConflict,
    RepositoryDiffers,
    ReleaseNameTaken,
    // Somebody else has changed the image.
    TugOfWar,
    ChangedByPerson,
    // The running version is in trouble.
    FirstRolloutStuck,
    RolloutFailed,
    RollbackFailed,
    Withdrawn,
    // The next update could not start.
    GitOpsOwnsImage,
    GroupMismatch,
    MigrationCannotStart,
    MigrationOverdue,
    MigrationFailed,
    ForeignRolloutStuck,
    RepositoryReplaced,
    RepositoryNotFound,
    SourceUnavailable,
    CannotCompare,
    BreakerOpen,
    NotAllowed,
}

impl Stall {
    /// The stalls that a plan can detect only while the source can be read.
    pub(crate) const NEEDING_SOURCE: [Self; 10] = [
        Self::ApplyRefused,
        Self::FieldConflict,
        Self::RepositoryDiffers,
        Self::ReleaseNameTaken,
        Self::MigrationCannotStart,
        Self::RepositoryReplaced,
        Self::RepositoryNotFound,
        Self::CannotCompare,
        Self::BreakerOpen,
        Self::NotAllowed,
    ];

    pub(crate) fn reason(self) -> StalledReason {
        match self {
            Self::InvalidConfig => StalledReason::InvalidConfig,
            Self::ScaledObjectShared => StalledReason::DuplicateTarget,
            Self::UnsupportedStrategy => StalledReason::UnsupportedStrategy,
            Self::StuckPod => StalledReason::StuckPod,
            Self::GitOpsPreventsMove | Self::GitOpsOwnsImage => StalledReason::ManagedByGitOps,
            Self::ApplyRefused => StalledReason::ApplyRefused,
            Self::FieldConflict => StalledReason::FieldConflict,
            Self::RepositoryDiffers => StalledReason::RepositoryDiffers,
            Self::ReleaseNameTaken => StalledReason::ReleaseNameTaken,
            Self::TugOfWar => StalledReason::TugOfWar,
            Self::ChangedByPerson => StalledReason::ChangedByPerson,
            Self::FirstRolloutStuck | Self::RolloutFailed | Self::ForeignRolloutStuck => {
                StalledReason::Broken
            }
            Self::RollbackFailed => StalledReason::RollbackFailed,
            Self::Withdrawn => StalledReason::Withdrawn,
            Self::GroupMismatch => StalledReason::GroupMismatch,
            Self::MigrationCannotStart => StalledReason::MigrationCannotStart,
            Self::MigrationOverdue => StalledReason::MigrationOverdue,
            Self::MigrationFailed => StalledReason::MigrationFailed,
            Self::RepositoryReplaced => StalledReason::RepositoryReplaced,
            Self::RepositoryNotFound => StalledReason::RepositoryNotFound,
            Self::SourceUnavailable => StalledReason::SourceUnavailable,
            Self::CannotCompare => StalledReason::CannotCompare,
            Self::BreakerOpen => StalledReason::BreakerOpen,
            Self::NotAllowed => StalledReason::NotAllowed,
        }
    }
}

/// The message of both stalls that a GitOps controller causes. `manager` is its field manager.
pub(crate) fn gitops_message(manager: &str) -> String {
    format!("{manager} owns the image and would put its own back")
}
