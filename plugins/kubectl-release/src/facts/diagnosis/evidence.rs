//! The inputs that the cause, the remarks and the next steps of a diagnosis have in common.

use belay_api::{
    AnnotationPrefix,
    reasons::TargetReadyReason,
    target::{StalledReason, TargetStatus},
};
use belay_engine::{advice::Placeholders, notes::template_change};
use jiff::Timestamp;

use crate::{
    facts::{
        live::LiveWorkload,
        obstacle::{StuckRelease, TroubledPod, UnreadyPod},
        summary::TargetSummary,
    },
    read::Snapshot,
};

/// What a diagnosis is made from.
pub(super) struct Evidence<'a> {
    pub snapshot: &'a Snapshot,
    pub prefix: &'a AnnotationPrefix,
    pub status: &'a TargetStatus,
    pub state: &'a TargetSummary,
    /// The workload, or `None` if it is missing or could not be read.
    pub live: Option<&'a LiveWorkload>,
    /// Why the target is `RolledBack`, if it is.
    pub rollback_reason: Option<&'a str>,
    pub stuck_release: Option<&'a StuckRelease>,
    pub troubled_pod: Option<&'a TroubledPod>,
    pub unready_pod: Option<UnreadyPod>,
    /// The names to put into suggested commands.
    pub placeholders: Placeholders<'a>,
    pub now: Timestamp,
}

impl Evidence<'_> {
    pub(super) fn stall(&self) -> Option<StalledReason> {
        self.state.stalled.as_ref()?.reason
    }

    /// Whether the workload should have pods, and none is available.
    pub(super) fn has_no_pod(&self) -> bool {
        let replicas = self.live.filter(|live| live.has_replicas()).map(|live| live.replicas);
        replicas.is_some_and(|replicas| replicas.wanted > 0 && replicas.available == 0)
    }

    /// Whether the operator reports that pods or their rollout have failed.
    pub(super) fn has_failed(&self) -> bool {
        use StalledReason::{Broken, RollbackFailed, StuckPod};

        self.state.reason == Some(TargetReadyReason::Failed)
            || matches!(self.stall(), Some(Broken | RollbackFailed | StuckPod))
    }

    /// Whether pods fail or do not come up, or none serves.
    pub(super) fn is_in_trouble(&self) -> bool {
        let has_bad_pod = self.troubled_pod.is_some() || self.unready_pod.is_some();
        has_bad_pod || self.has_failed() || self.has_no_pod()
    }

    /// The operator's statement that the pod template has changed, if that may explain trouble.
    pub(super) fn template_change(&self) -> Option<&str> {
        template_change(&self.status.conditions).filter(|_| self.is_in_trouble())
    }
}
