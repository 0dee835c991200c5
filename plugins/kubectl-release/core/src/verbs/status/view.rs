//! One target as `status` sees it. The modules beside this one add a method for each of its lines.

use belay_api::{AnnotationPrefix, Release, annotations::AnnotationKey, target::TargetStatus};
use belay_engine::order::Order;
use jiff::Timestamp;

use crate::{
    facts::{
        live::{LiveContainer, LiveWorkload},
        obstacle::Reverted,
        snapshot::Snapshot,
        state::{Assessment, FailingMember},
        summary::TargetSummary,
    },
    print::object,
};

/// A snapshot, with the derived values that all lines share.
pub struct TargetView<'s> {
    pub(super) snapshot: &'s Snapshot,
    pub summary: TargetSummary,
    pub live: Option<LiveWorkload>,
    pub(super) status: TargetStatus,
    pub(super) prefix: AnnotationPrefix,
}

impl<'s> TargetView<'s> {
    /// Derives the shared values from a snapshot, which should contain a ReleaseTarget.
    pub fn new(snapshot: &'s Snapshot, prefix: Option<&AnnotationPrefix>) -> Self {
        let status = snapshot.status().cloned();
        let prefix = snapshot.prefix(prefix);
        Self {
            summary: TargetSummary::from_status(status.as_ref()),
            live: snapshot.live(&prefix),
            status: status.unwrap_or_default(),
            snapshot,
            prefix,
        }
    }

    pub fn assess(&self, now: Timestamp) -> Assessment {
        self.snapshot.assess(&self.prefix, now)
    }

    /// Returns the member of its group that is worse off, if one fails.
    pub(crate) fn failing_member(&self, now: Timestamp) -> Option<FailingMember> {
        FailingMember::find(self.snapshot, self.assess(now).state, now)
    }

    pub(super) fn followed_containers(&self) -> Vec<&LiveContainer> {
        let live = self.live.as_ref();
        live.map(|live| live.followed(&self.status.containers, &self.prefix)).unwrap_or_default()
    }

    pub(super) fn releases(&self) -> Vec<&Release> {
        self.snapshot.releases.values().collect()
    }

    pub fn order(&self) -> Order {
        self.live.as_ref().map(|live| live.order(self.releases(), &self.prefix)).unwrap_or_default()
    }

    pub(super) fn first_followed_container(&self) -> Option<&LiveContainer> {
        self.followed_containers().into_iter().next()
    }

    /// Returns the operator's report that somebody has put an older image back, if there is one.
    pub fn reverted(&self) -> Option<Reverted> {
        Reverted::from_status(&self.snapshot.name, &self.status)
    }

    /// Whether no rollout is in progress, and nothing is wrong.
    pub(super) fn is_idle(&self) -> bool {
        !self.summary.is_bad() && self.summary.progressing.is_none()
    }

    pub fn annotation(&self, key: AnnotationKey) -> Option<&str> {
        self.live.as_ref()?.annotation(&self.prefix, key)
    }
}

/// Counts the replicas that have the current pod template.
pub(super) fn count_updated_replicas(live: &LiveWorkload) -> i64 {
    // Until the controller has seen the new template, its count is that of the old one.
    if live.replicas.are_up_to_date { live.replicas.updated } else { 0 }
}

/// Names the workload that a status records, for when the workload itself cannot be read.
pub(super) fn recorded_workload(status: &TargetStatus) -> String {
    match &status.workload {
        Some(workload) => {
            object::format_name(&workload.api_version, &workload.kind, &workload.name)
        }
        None => String::new(),
    }
}
