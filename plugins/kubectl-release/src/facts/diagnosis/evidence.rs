//! The inputs that the cause, the remarks and the next steps of a diagnosis have in common.

use belay_api::{AnnotationPrefix, target::TargetStatus};
use belay_engine::advice::Names;
use jiff::Timestamp;

use crate::{
    facts::{
        live::Live,
        obstacle::{Stuck, TroubledPod},
        summary::Summary,
    },
    read::Snapshot,
};

/// What a diagnosis is made from.
pub(super) struct Evidence<'a> {
    pub snapshot: &'a Snapshot,
    pub prefix: &'a AnnotationPrefix,
    pub status: &'a TargetStatus,
    pub state: &'a Summary,
    /// `None` if the workload is missing or could not be read.
    pub live: Option<&'a Live>,
    /// Why the target is `RolledBack`, if it is.
    pub rolled_back: Option<&'a str>,
    pub stuck: Option<&'a Stuck>,
    pub pod: Option<&'a TroubledPod>,
    /// The names to put into suggested commands.
    pub names: Names<'a>,
    pub now: Timestamp,
}
