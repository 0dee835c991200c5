//! The inputs that the cause, the remarks and the next steps of a diagnosis have in common.

use belay_api::{AnnotationPrefix, target::TargetStatus};
use belay_engine::advice::Placeholders;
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
