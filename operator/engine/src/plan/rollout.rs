//! What the stage `record` tells the later stages.

use crate::judge::RolloutState;

/// The state of the active Release.
#[derive(Default)]
pub(super) struct Rollout {
    /// `None` without an active Release, and until its activation is stored.
    pub(super) state: Option<RolloutState>,
    /// Whether the bake waits until KEDA has resumed.
    pub(super) awaits_autoscaling: bool,
    pub(super) pod_health: PodHealth,
}

/// How the pods are doing after the bake.
#[derive(Default)]
pub(super) enum PodHealth {
    #[default]
    Serving,
    /// Too few pods have been available for over a minute, but none has failed.
    Starting,
    /// Pods crash or stay unavailable. The text describes how.
    Failing(String),
}
