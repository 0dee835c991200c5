//! What the stage `record` tells the later stages.

use crate::judge::RolloutState;

/// The state of the active Release.
#[derive(Default)]
pub(super) struct Rollout {
    /// `None` without an active Release, and until its activation is stored.
    pub(super) state: Option<RolloutState>,
    /// Whether the bake waits until KEDA has resumed.
    pub(super) awaits_resume: bool,
    /// Whether the workload has lost its availability after the bake.
    pub(super) is_unavailable: bool,
}
