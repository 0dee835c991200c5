//! Tells whether a status is older than a `resume`. A wait that starts right after that command
//! must not fail on the hold, block or stall that the command has just lifted.

use belay_api::{
    Release,
    annotations::AnnotationKey,
    target::{Gate, StalledReason, TargetStatus},
};
use belay_engine::block::Block;
use kube::ResourceExt as _;

use super::view::TargetView;
use crate::{Cluster, facts::chain::is_same_tag};

impl TargetView<'_> {
    pub(super) async fn predates_resume(&self, cluster: &Cluster) -> bool {
        if self.reports_adopted_image() || self.reports_allowed_block() {
            return true;
        }
        // The operator polls namespaces, so it sees the end of a freeze a few seconds late.
        self.reports_hold_that_no_workload_has()
            && cluster.is_frozen(&self.snapshot.namespace, &self.prefix).await == Some(false)
    }

    fn annotation(&self, key: AnnotationKey) -> Option<&str> {
        self.live.as_ref()?.annotation(&self.prefix, key)
    }

    fn reports_hold_that_no_workload_has(&self) -> bool {
        let members = self.snapshot.group.iter().flat_map(|group| group.members.items());

        // The hold of another member shows only as a gate. The group is read only by a wait that
        // looks at gates.
        let has_hold_gate = |status: &TargetStatus| {
            status.candidates.iter().any(|candidate| candidate.known_gate() == Some(Gate::Hold))
        };
        let is_reported = self.summary.word == "Held"
            || self.status.hold.is_some()
            || members.clone().filter_map(|member| member.status()).any(has_hold_gate);
        if !is_reported {
            return false;
        }

        let Some(own) = &self.live else { return false };
        let workloads = members.filter_map(|member| member.live.value()?.as_ref());
        !workloads.chain([own]).any(|workload| workload.is_held(&self.prefix))
    }

    fn reports_adopted_image(&self) -> bool {
        let stall = self.summary.stalled.as_ref().and_then(|cause| cause.reason);
        let adopted = self.annotation(AnnotationKey::Adopt).and_then(|text| text.split_once('='));
        let runs = |(_, image)| self.followed().iter().any(|container| container.image == image);
        stall == Some(StalledReason::ChangedByPerson) && adopted.is_some_and(runs)
    }

    fn reports_allowed_block(&self) -> bool {
        let Some(allowed) = self.annotation(AnnotationKey::Allow) else { return false };
        let key = self.prefix.key(AnnotationKey::Blocked);
        let has_used_allow = |release: &Release| {
            let block = release.annotations().get(&key).and_then(|text| Block::parse(text).ok());
            block.and_then(|block| block.allowed).is_some_and(|used| used.value == allowed)
        };

        let mut candidates = self.status.candidates.iter();
        candidates.any(|candidate| {
            candidate.known_gate() == Some(Gate::Blocked) && is_same_tag(&candidate.tag, allowed)
        }) && !self.snapshot.releases.values().any(has_used_allow)
    }
}
