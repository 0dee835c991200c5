//! Why a target is stalled, and which cause it shows.

use belay_api::reasons::StalledReason;

/// The causes of a stall, in order of precedence: the status shows the first one that applies.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Stall {
    // Nothing was planned.
    InvalidConfig,
    ScaledObjectShared,
    // A move is due and cannot be made.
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
    // The next update could not start.
    GitOpsOwnsImage,
    ForeignRolloutStuck,
    RepositoryReplaced,
    RepositoryNotFound,
    CannotCompare,
    BreakerOpen,
    NotAllowed,
}

impl Stall {
    pub(super) fn reason(self) -> StalledReason {
        match self {
            Self::InvalidConfig => StalledReason::InvalidConfig,
            Self::ScaledObjectShared => StalledReason::DuplicateTarget,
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
            Self::RepositoryReplaced => StalledReason::RepositoryReplaced,
            Self::RepositoryNotFound => StalledReason::RepositoryNotFound,
            Self::CannotCompare => StalledReason::CannotCompare,
            Self::BreakerOpen => StalledReason::BreakerOpen,
            Self::NotAllowed => StalledReason::NotAllowed,
        }
    }
}

pub(crate) fn gitops_message(manager: &str) -> String {
    format!("{manager} owns the image and would put its own back")
}
