//! Why a target is stalled, and which cause it shows.

use belay_api::{
    extra::{AnyStalledReason, ExtraStalledReason},
    reasons::StalledReason,
};

/// The causes of a stall, in order of precedence: the status shows the first one that applies.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Stall {
    // Nothing was planned.
    InvalidConfig,
    ScaledObjectShared,
    // The workload cannot roll.
    UnsupportedStrategy,
    StuckPod,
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
    /// The stalls that a plan finds only while the source answers.
    pub(crate) const OF_NEXT_UPDATE: [Self; 10] = [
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

    pub(crate) fn is_reason(self, reason: &str) -> bool {
        reason.parse().ok() == Some(self.reason())
    }

    pub(super) fn reason(self) -> AnyStalledReason {
        use AnyStalledReason::{Base, Extra};
        match self {
            Self::InvalidConfig => Base(StalledReason::InvalidConfig),
            Self::ScaledObjectShared => Base(StalledReason::DuplicateTarget),
            Self::UnsupportedStrategy => ExtraStalledReason::UnsupportedStrategy.into(),
            Self::StuckPod => ExtraStalledReason::StuckPod.into(),
            Self::GitOpsPreventsMove | Self::GitOpsOwnsImage => {
                Base(StalledReason::ManagedByGitOps)
            }
            Self::ApplyRefused => Base(StalledReason::ApplyRefused),
            Self::FieldConflict => Base(StalledReason::FieldConflict),
            Self::RepositoryDiffers => Base(StalledReason::RepositoryDiffers),
            Self::ReleaseNameTaken => Base(StalledReason::ReleaseNameTaken),
            Self::TugOfWar => Base(StalledReason::TugOfWar),
            Self::ChangedByPerson => Base(StalledReason::ChangedByPerson),
            Self::FirstRolloutStuck | Self::RolloutFailed | Self::ForeignRolloutStuck => {
                Base(StalledReason::Broken)
            }
            Self::RollbackFailed => Base(StalledReason::RollbackFailed),
            Self::GroupMismatch => Extra(ExtraStalledReason::GroupMismatch),
            Self::MigrationCannotStart => Extra(ExtraStalledReason::MigrationCannotStart),
            Self::MigrationOverdue => Extra(ExtraStalledReason::MigrationOverdue),
            Self::MigrationFailed => Extra(ExtraStalledReason::MigrationFailed),
            Self::RepositoryReplaced => Base(StalledReason::RepositoryReplaced),
            Self::RepositoryNotFound => Base(StalledReason::RepositoryNotFound),
            Self::SourceUnavailable => Extra(ExtraStalledReason::SourceUnavailable),
            Self::CannotCompare => Base(StalledReason::CannotCompare),
            Self::BreakerOpen => Base(StalledReason::BreakerOpen),
            Self::NotAllowed => Base(StalledReason::NotAllowed),
        }
    }
}

pub(crate) fn gitops_message(manager: &str) -> String {
    format!("{manager} owns the image and would put its own back")
}
