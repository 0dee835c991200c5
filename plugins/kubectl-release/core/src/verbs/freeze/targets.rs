//! What a freeze and its end mean for each target: the forecast, and the entry in the timeline.
//!
//! A person who may freeze need not have any other right, so nothing here can fail the command.

use belay_api::AnnotationPrefix;
use belay_engine::{plan::forecast::Change, stored::decisions::Decision};
use futures::{StreamExt as _, stream};
use jiff::Timestamp;
use kube::ResourceExt as _;

use super::FreezeAction;
use crate::{
    Cluster,
    facts::{
        obstacle::selected_candidate,
        plan::{describe_despite_freeze, describe_end_of_freeze, forecast},
        snapshot::{Fleet, ListedTarget, NamespacedName, prefix_of},
        state::Application,
        summary::TargetSummary,
    },
    read::{SnapshotParts, group::SharedFleet},
    verbs::{decisions::append_decisions, plan::NEXT},
};

/// How many targets are read or written at once.
const CONCURRENT_TARGETS: usize = 20;

/// The targets of one namespace.
pub(super) struct Targets<'a> {
    cluster: &'a Cluster,
    listed: Vec<&'a ListedTarget>,
    prefix_flag: Option<&'a AnnotationPrefix>,
}

impl<'a> Targets<'a> {
    pub(super) fn new(
        cluster: &'a Cluster,
        fleet: &'a Fleet,
        namespace: &str,
        prefix_flag: Option<&'a AnnotationPrefix>,
    ) -> Self {
        let listed = fleet.targets.iter().filter(|listed| listed.namespace() == namespace);
        Self { cluster, listed: listed.collect(), prefix_flag }
    }

    /// Returns a line for each application that moves in spite of the freeze, or because it ends.
    /// The namespace must be frozen during this call, or the operator may move before it is read.
    pub(super) async fn forecast(&self, action: FreezeAction<'_>, now: Timestamp) -> Vec<String> {
        let fleet = SharedFleet::new();
        let mut forecasts = Vec::new();
        let moving = self.listed.iter().copied().filter(|listed| self.may_move(listed, action));
        for application in Application::find_all(moving) {
            forecasts.push(self.forecast_one(application.main, action, &fleet, now));
        }

        let lines: Vec<_> = stream::iter(forecasts).buffered(CONCURRENT_TARGETS).collect().await;
        lines.into_iter().flatten().collect()
    }

    /// Most targets are at rest, and their histories need not be read.
    fn may_move(&self, listed: &ListedTarget, action: FreezeAction<'_>) -> bool {
        match action {
            FreezeAction::Freeze { .. } => {
                TargetSummary::from_status(listed.status()).progressing.is_some()
            }
            FreezeAction::Resume => {
                listed.status().and_then(selected_candidate).is_some() && !self.has_own_hold(listed)
            }
        }
    }

    async fn forecast_one(
        &self,
        listed: &ListedTarget,
        action: FreezeAction<'_>,
        fleet: &SharedFleet,
        now: Timestamp,
    ) -> Option<String> {
        let target = NamespacedName::from_object(&listed.target.value);
        let parts = SnapshotParts::for_plan();
        let mut snapshot =
            self.cluster.read_snapshot_among(&target.namespace, &target.name, parts, fleet).await;
        // A dry run has not frozen the namespace.
        snapshot.is_frozen = true;

        let forecast = forecast(&snapshot, &snapshot.prefix(self.prefix_flag), Change::None, now);
        let text = match action {
            FreezeAction::Freeze { .. } => describe_despite_freeze(&forecast),
            FreezeAction::Resume => describe_end_of_freeze(forecast),
        };
        Some(format!("{NEXT}: {target}: {}", text?))
    }

    /// Adds the end of the freeze to the timeline of each target that it resumes. Returns one
    /// warning if that fails for any.
    pub(super) async fn record_resume(&self, resumed: &Decision) -> Option<String> {
        let mut writes = Vec::new();
        for listed in &self.listed {
            if !self.has_own_hold(listed) {
                writes.push(self.record_one(listed, resumed));
            }
        }

        let warnings: Vec<_> = stream::iter(writes).buffered(CONCURRENT_TARGETS).collect().await;
        warnings.into_iter().flatten().next()
    }

    async fn record_one(&self, listed: &ListedTarget, resumed: &Decision) -> Option<String> {
        let target = &listed.target.value;
        let namespace = target.namespace().unwrap_or_default();
        let parts = SnapshotParts { releases: true, ..SnapshotParts::default() };
        let snapshot = self.cluster.read_snapshot(&namespace, &target.name_any(), parts).await;

        let prefix = prefix_of(target, self.prefix_flag);
        let decisions = std::slice::from_ref(resumed);
        let warn =
            |why: &str| format!("warning: the timeline of {namespace} may not name you: {why}");
        if let Some(why) = snapshot.releases.unknown_reason() {
            return Some(warn(why.describe()));
        }

        let written = append_decisions(self.cluster, &snapshot, &prefix, decisions).await;
        written.err().map(|error| warn(&error.message))
    }

    /// Returns the targets that have a hold of their own, as `NAMESPACE/NAME`.
    pub(super) fn held(&self) -> Vec<String> {
        let held = self.listed.iter().filter(|listed| self.has_own_hold(listed));
        held.map(|listed| NamespacedName::from_object(&listed.target.value).to_string()).collect()
    }

    fn has_own_hold(&self, listed: &ListedTarget) -> bool {
        let prefix = prefix_of(&listed.target.value, self.prefix_flag);
        listed.live().is_some_and(|live| live.is_held(&prefix))
    }
}
