//! Maps every status reason to the step of the chain that it belongs to.

use belay_api::{
    extra::{AnyStalledReason, ExtraStalledReason},
    gates::Gate,
    reasons::{ProgressingReason, StalledReason},
};

use super::Step;

/// Returns the step at which a target has stalled.
pub(super) fn of_stalled(reason: AnyStalledReason) -> Step {
    let reason = match reason {
        AnyStalledReason::Base(reason) => reason,
        AnyStalledReason::Extra(
            ExtraStalledReason::MigrationCannotStart
            | ExtraStalledReason::MigrationOverdue
            | ExtraStalledReason::MigrationFailed,
        ) => return Step::Release,
        AnyStalledReason::Extra(ExtraStalledReason::StuckPod) => return Step::Rollout,
        AnyStalledReason::Extra(_) => return Step::Policy,
    };
    match reason {
        StalledReason::InvalidConfig
        | StalledReason::DuplicateTarget
        | StalledReason::AnotherOperator
        | StalledReason::NotAllowed
        | StalledReason::RepositoryReplaced
        | StalledReason::RepositoryNotFound
        | StalledReason::CannotCompare => Step::Policy,
        StalledReason::ReleaseNameTaken | StalledReason::BreakerOpen => Step::Release,
        StalledReason::RepositoryDiffers => Step::Image,
        StalledReason::ManagedByGitOps
        | StalledReason::TugOfWar
        | StalledReason::ChangedByPerson
        | StalledReason::FieldConflict
        | StalledReason::Forbidden
        | StalledReason::ApplyRefused => Step::Apply,
        StalledReason::Broken => Step::Rollout,
        StalledReason::RollbackFailed => Step::Health,
    }
}

/// Returns the step in progress, or `None` if the target is idle.
pub(super) fn of_progressing(reason: ProgressingReason) -> Option<Step> {
    match reason {
        ProgressingReason::Idle => None,
        ProgressingReason::FirstSight => Some(Step::Policy),
        ProgressingReason::Pausing
        | ProgressingReason::CouldNotFreeze
        | ProgressingReason::ImageReverted => Some(Step::Apply),
        ProgressingReason::Rolling
        | ProgressingReason::TargetPaused
        | ProgressingReason::ImagePullFailed
        | ProgressingReason::Unschedulable
        | ProgressingReason::QuotaExceeded
        | ProgressingReason::AdmissionDenied
        | ProgressingReason::RollingBack
        | ProgressingReason::Restoring => Some(Step::Rollout),
        ProgressingReason::Resuming | ProgressingReason::Baking => Some(Step::Health),
    }
}

/// Returns the step at which a gate stops a candidate, or `None` if the candidate is not an
/// upgrade.
pub(super) fn of_gate(gate: Gate) -> Option<Step> {
    match gate {
        Gate::Lower | Gate::Outranked => None,
        Gate::Draft | Gate::Prerelease | Gate::Pattern | Gate::InvalidTag | Gate::Range => {
            Some(Step::Policy)
        }
        Gate::Age
        | Gate::Blocked
        | Gate::Hold
        | Gate::FailedElsewhere
        | Gate::InFlight
        | Gate::ConcurrencyLimit => Some(Step::Release),
        Gate::WaitingForImage
        | Gate::RegistryDenied
        | Gate::RegistryUnavailable
        | Gate::PlatformMissing
        | Gate::TagMoved => Some(Step::Image),
    }
}
