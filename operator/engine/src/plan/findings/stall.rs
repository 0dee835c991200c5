//! Why a target is stalled, and which cause it shows.

use std::fmt::Display;

use belay_api::target::{Note, StalledReason};

/// The causes of a stall, in order of precedence: the status shows the first one that applies.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Stall {
    // Nothing was planned.
    UnreadableObject,
    InvalidConfig,
    ScaledObjectShared,
    LeftUnfinished,
    // The workload cannot roll.
    UnsupportedStrategy,
    StuckPod,
    // An apply is due and cannot be made.
    /// The API server does not accept the apply of a Rollback that keeps trying.
    RollbackRefused,
    GitOpsPreventsMove,
    PermissionMissing,
    RefusedByBelay,
    /// Somebody else's admission policy or webhook refuses the apply.
    ApplyRefused,
    WriteRefused,
    WriteFailed,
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
    /// Somebody else's admission policy or webhook refuses the migration's Job.
    JobRefusedByAdmission,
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
    // Any other stall may be its cause.
    GroupSplit,
}

impl Stall {
    /// The stalls that a plan can detect only while the source can be read.
    pub(crate) const NEEDING_SOURCE: [Self; 14] = [
        Self::PermissionMissing,
        Self::RefusedByBelay,
        Self::ApplyRefused,
        Self::WriteRefused,
        Self::WriteFailed,
        Self::FieldConflict,
        Self::RepositoryDiffers,
        Self::ReleaseNameTaken,
        Self::JobRefusedByAdmission,
        Self::MigrationCannotStart,
        Self::RepositoryReplaced,
        Self::CannotCompare,
        Self::BreakerOpen,
        Self::NotAllowed,
    ];

    /// The stalls that a person ends by naming another source, or by letting the operator ask it.
    pub(crate) const ABOUT_SOURCE: [Self; 4] =
        [Self::RepositoryDiffers, Self::RepositoryReplaced, Self::CannotCompare, Self::NotAllowed];

    /// The note that tells this cause from the others with the same reason.
    pub(crate) fn note(self) -> Option<Note> {
        match self {
            Self::PermissionMissing => Some(Note::PermissionMissing),
            Self::RefusedByBelay => Some(Note::RefusedByBelay),
            Self::JobRefusedByAdmission => Some(Note::JobRefusedByAdmission),
            _ => None,
        }
    }

    pub(crate) fn reason(self) -> StalledReason {
        match self {
            Self::UnreadableObject => StalledReason::UnreadableObject,
            Self::InvalidConfig => StalledReason::InvalidConfig,
            Self::ScaledObjectShared => StalledReason::DuplicateTarget,
            Self::UnsupportedStrategy => StalledReason::UnsupportedStrategy,
            Self::StuckPod => StalledReason::StuckPod,
            Self::GitOpsPreventsMove | Self::GitOpsOwnsImage => StalledReason::ManagedByGitOps,
            Self::PermissionMissing | Self::RefusedByBelay | Self::ApplyRefused => {
                StalledReason::ApplyRefused
            }
            Self::WriteRefused => StalledReason::WriteRefused,
            Self::WriteFailed => StalledReason::WriteFailed,
            Self::FieldConflict => StalledReason::FieldConflict,
            Self::RepositoryDiffers => StalledReason::RepositoryDiffers,
            Self::ReleaseNameTaken => StalledReason::ReleaseNameTaken,
            Self::TugOfWar => StalledReason::TugOfWar,
            Self::ChangedByPerson => StalledReason::ChangedByPerson,
            Self::FirstRolloutStuck | Self::RolloutFailed | Self::ForeignRolloutStuck => {
                StalledReason::Broken
            }
            Self::RollbackRefused | Self::RollbackFailed => StalledReason::RollbackFailed,
            Self::Withdrawn => StalledReason::Withdrawn,
            Self::GroupMismatch => StalledReason::GroupMismatch,
            Self::GroupSplit => StalledReason::GroupSplit,
            Self::JobRefusedByAdmission | Self::MigrationCannotStart => {
                StalledReason::MigrationCannotStart
            }
            Self::MigrationOverdue => StalledReason::MigrationOverdue,
            Self::MigrationFailed => StalledReason::MigrationFailed,
            Self::RepositoryReplaced => StalledReason::RepositoryReplaced,
            Self::RepositoryNotFound => StalledReason::RepositoryNotFound,
            Self::SourceUnavailable => StalledReason::SourceUnavailable,
            Self::CannotCompare => StalledReason::CannotCompare,
            Self::BreakerOpen => StalledReason::BreakerOpen,
            Self::NotAllowed | Self::LeftUnfinished => StalledReason::NotAllowed,
        }
    }
}

/// The message of both stalls that a GitOps controller causes. `manager` is its field manager.
pub(crate) fn gitops_message(manager: &str) -> String {
    format!("{manager} owns the image and would put its own back")
}

/// The message if the operator may not ask a registry about `subject`. It does not say which rule
/// applies, because that would tell a tenant about the operator's network.
pub(crate) fn describe_forbidden_registry(subject: impl Display) -> String {
    format!(
        "{subject} is not permitted; Belay's value allowHosts must list a private host, and \
         registry.allow must be empty or list the repository"
    )
}
