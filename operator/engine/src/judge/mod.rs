//! Judging a rollout: is it under way, has it succeeded, has it failed?
//!
//! A Deployment's conditions are no evidence by themselves: `Available`, `NewReplicaSetAvailable`
//! and even `ProgressDeadlineExceeded` are true of other rollouts than the one that is judged, some
//! for milliseconds, some for ever. What counts are numbers that belong to our generation.

mod container;
mod facts;
mod pod;
mod pods;
mod rollout;
mod stuck;

use belay_api::{
    Duration,
    reasons::{ContainersStartedReason, HealthyReason, ProgressingReason},
    release::Progress,
};
use jiff::Timestamp;

pub use self::{
    container::Problem,
    facts::{
        Availability, ContainerFacts, Exit, Facts, KindFacts, PodFacts, ProgressingFacts,
        ReplicaFailure, StatefulSetFacts,
    },
    rollout::judge,
    stuck::stuck_pods,
};
use crate::annotations::ContainerName;

/// What a rollout is judged by, beside what is seen of it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Terms {
    /// When the API server accepted the image; its clock where that is known.
    pub applied: Timestamp,
    /// The longest time without progress.
    pub deadline: Duration,
    /// How long success must hold.
    pub bake: Duration,
    /// How long a pod must have been failing before that ends a rollout early.
    pub fast: Duration,
    /// Whether it does so even while the workload is as available as it promises.
    pub fail_fast: bool,
    /// The followed containers.
    pub followed: Vec<ContainerName>,
    /// Whether a Rollback began this rollout.
    pub is_rollback: bool,
    /// Whether the bake does not start yet, because autoscaling has not been seen to resume.
    pub awaits_resume: bool,
    /// For how long that may be so.
    pub resume: Duration,
}

/// What is to be said of a rollout now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Judgement {
    /// Where it stands.
    pub state: RolloutState,
    /// The marks to remember. They change only when something happens, never with time alone.
    pub progress: Progress,
    /// When to look again, if nothing happens before.
    pub wake: Option<Timestamp>,
}

/// Where a rollout stands.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RolloutState {
    /// New pods come up.
    Rolling {
        /// What hinders them, for a cause that may pass.
        trouble: Option<Trouble>,
        /// When it counts as failed, unless there is progress before.
        deadline: Option<Timestamp>,
    },
    /// `spec.paused` is set: the clock stands still.
    Paused,
    /// The workload has no replicas, so nothing shows whether the image works.
    ScaledToZero,
    /// It succeeded, and success must hold.
    Baking {
        /// When it is healthy if success holds; absent while success is broken.
        until: Option<Timestamp>,
    },
    /// It succeeded, and success has held.
    Healthy,
    /// It failed.
    Failed(Failure),
}

/// What hinders new pods.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Trouble {
    /// Which.
    pub kind: TroubleKind,
    /// In words for people.
    pub message: String,
}

/// Causes that may pass.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum TroubleKind {
    /// A pull error.
    ImagePull,
    /// A container cannot be created, for example because a Secret is missing.
    Config,
    /// A container crashes.
    Crash,
    /// No node takes the pod.
    Unschedulable,
    /// A quota refuses the pod.
    Quota,
    /// Admission refuses the pod.
    Admission,
}

impl TroubleKind {
    /// The reason of a Release's `Healthy` when the deadline passes meanwhile.
    pub fn healthy_reason(self) -> HealthyReason {
        match self {
            Self::ImagePull => HealthyReason::ImagePullTimedOut,
            Self::Unschedulable => HealthyReason::Unschedulable,
            Self::Config => HealthyReason::CreateContainerConfigError,
            Self::Crash => HealthyReason::CrashLoopBackOff,
            Self::Quota => HealthyReason::QuotaExceeded,
            Self::Admission => HealthyReason::AdmissionDenied,
        }
    }

    /// The reason of a ReleaseTarget's `Progressing` until then.
    pub fn progressing_reason(self) -> ProgressingReason {
        match self {
            Self::ImagePull => ProgressingReason::ImagePullFailed,
            Self::Unschedulable => ProgressingReason::Unschedulable,
            Self::Config | Self::Crash => ProgressingReason::Rolling,
            Self::Quota => ProgressingReason::QuotaExceeded,
            Self::Admission => ProgressingReason::AdmissionDenied,
        }
    }
}

/// Why a rollout failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    /// The reason of a Release's `Healthy`.
    pub reason: HealthyReason,
    /// The cause, in words for people. It outlives the pods.
    pub message: String,
    /// Whose fault it was that no container started, where `reason` does not say.
    pub not_started: Option<ContainersStartedReason>,
}

impl Failure {
    /// A failure whose reason says whose fault it was.
    pub fn new(reason: HealthyReason, message: String) -> Self {
        Self { reason, message, not_started: None }
    }
}

/// Whether a failure is the environment's fault, so that the release may be tried again.
pub fn is_environmental(
    reason: HealthyReason,
    not_started: Option<ContainersStartedReason>,
    fail_fast: bool,
) -> bool {
    if let Some(cause) = not_started {
        return cause == ContainersStartedReason::EnvironmentNotReady;
    }
    match reason {
        HealthyReason::ImagePullTimedOut
        | HealthyReason::Unschedulable
        | HealthyReason::QuotaExceeded
        | HealthyReason::AdmissionDenied => true,
        HealthyReason::ImagePullFailed | HealthyReason::CreateContainerConfigError => !fail_fast,
        _ => false,
    }
}
