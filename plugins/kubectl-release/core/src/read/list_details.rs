//! Reads what a list shows only for targets that are not at rest: their pods, and the causes of
//! their rollbacks.

use std::collections::BTreeMap;

use belay_api::{AnnotationPrefix, annotations::AnnotationKey, reasons::TargetReadyReason};
use futures::{StreamExt as _, join, stream};
use jiff::Timestamp;
use kube::ResourceExt as _;

use super::SnapshotParts;
use crate::{
    Cluster,
    facts::{
        snapshot::{Fact, Fleet, ListedTarget, NamespacedName, Snapshot, UnknownReason, prefix_of},
        state::explain_rollback,
        summary::TargetSummary,
    },
};

/// How many targets are read at once.
const CONCURRENT_TARGETS: usize = 20;

/// For how many unchanged targets one read asks for the pods again. A list that stays open while a
/// whole cluster fails must not flood the API server, so those targets take turns.
const MAX_REFRESHED_TARGETS: usize = 20;

/// The targets whose histories explain each other's rollbacks.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Unit {
    Group(NamespacedName),
    Alone(NamespacedName),
}

impl Unit {
    fn of(listed: &ListedTarget, prefix_flag: Option<&AnnotationPrefix>) -> Self {
        let target = NamespacedName::from_object(&listed.target.value);
        let prefix = prefix_of(&listed.target.value, prefix_flag);
        match listed.live().and_then(|live| live.annotation(&prefix, AnnotationKey::Group)) {
            Some(group) => Self::Group(NamespacedName { name: group.to_owned(), ..target }),
            None => Self::Alone(target),
        }
    }
}

impl Cluster {
    /// Reads the pods of the targets that lack some or are in a rollout.
    pub async fn read_pods_of_unsettled(
        &self,
        fleet: &mut Fleet,
        prefix: Option<&AnnotationPrefix>,
        now: Timestamp,
    ) {
        let targets = fleet.targets.iter_mut();
        let unsettled = targets.filter(|listed| listed.needs_pods(&fleet.operators, now));
        let (unread, mut known): (Vec<_>, Vec<_>) =
            unsettled.partition(|listed| listed.details.pods_read.is_none());
        known.sort_by_key(|listed| listed.details.pods_read);
        known.truncate(MAX_REFRESHED_TARGETS);

        let parts = SnapshotParts { pods: true, replica_sets: true, ..SnapshotParts::default() };
        let mut reads = Vec::new();
        for listed in unread.into_iter().chain(known) {
            reads.push(async move {
                let target = NamespacedName::from_object(&listed.target.value);
                let mut snapshot = self.read_snapshot(&target.namespace, &target.name, parts).await;
                (snapshot.pod_refusal, snapshot.failed_mounts) =
                    join!(self.find_pod_refusal(&snapshot), self.list_failed_mounts(&snapshot));
                listed.details.set_pods(&snapshot, &snapshot.prefix(prefix), now);
            });
        }
        stream::iter(reads).buffer_unordered(CONCURRENT_TARGETS).collect::<()>().await;
    }

    /// Reads why targets were rolled back, which only their histories and their groups' say.
    pub async fn read_rollback_causes(&self, fleet: &mut Fleet, prefix: Option<&AnnotationPrefix>) {
        let mut units: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for listed in &mut fleet.targets {
            units.entry(Unit::of(listed, prefix)).or_default().push(listed);
        }

        let mut reads = Vec::new();
        for members in units.into_values() {
            let is_read = members.iter().all(|member| member.details.is_history_read);
            if !is_read && members.iter().any(|member| is_rolled_back(member)) {
                reads.push(self.explain_rollbacks(members));
            }
        }
        stream::iter(reads).buffer_unordered(CONCURRENT_TARGETS).collect::<()>().await;
    }

    async fn explain_rollbacks(&self, members: Vec<&mut ListedTarget>) {
        let mut reads = Vec::new();
        for member in &members {
            reads.push(self.read_history(member));
        }
        let histories: Vec<_> = stream::iter(reads).buffered(CONCURRENT_TARGETS).collect().await;

        // A read that has failed for a passing reason is tried again with the next one.
        let is_final = histories.iter().all(|history| {
            let reasons = [history.releases.unknown_reason(), history.rollbacks.unknown_reason()];
            reasons.iter().flatten().all(|why| matches!(why, UnknownReason::Forbidden(_)))
        });
        for (member, history) in members.into_iter().zip(&histories) {
            member.details.rollback_cause = explain_rollback(history, &histories);
            member.details.is_history_read = is_final;
        }
    }

    /// Returns a snapshot that has only the target, its Releases and its Rollbacks.
    async fn read_history(&self, listed: &ListedTarget) -> Snapshot {
        let namespace = listed.target.value.namespace().unwrap_or_default();
        let name = listed.target.value.name_any();
        let is_wanted = true;
        let (releases, rollbacks) = join!(
            self.list_records(&namespace, &name, "config.targetName", is_wanted),
            self.list_records(&namespace, &name, "spec.toReleaseRef.target", is_wanted),
        );
        Snapshot {
            namespace,
            name,
            target: Fact::Known(Some(listed.target.clone())),
            releases: releases.objects,
            rollbacks: rollbacks.objects,
            ..Snapshot::default()
        }
    }
}

fn is_rolled_back(listed: &ListedTarget) -> bool {
    TargetSummary::from_status(listed.status()).reason == Some(TargetReadyReason::RolledBack)
}
