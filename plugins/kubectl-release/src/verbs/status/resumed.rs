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
use crate::{Cluster, facts::chain::is_same};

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
        let workloads = members.clone().filter_map(|one| one.live.value()?.as_ref());
        // The hold of another member shows only as a gate, and only a wait that reads the group looks at gates.
        let has_gate = |status: &TargetStatus| {
            status.candidates.iter().any(|one| one.known_gate() == Some(Gate::Hold))
        };
        let is_reported = self.summary.word == "Held"
            || self.status.hold.is_some()
            || members.filter_map(|one| one.status()).any(has_gate);
        let Some(own) = self.live.as_ref().filter(|_| is_reported) else { return false };
        !workloads.chain([own]).any(|one| one.is_held(&self.prefix))
    }

    fn reports_adopted_image(&self) -> bool {
        let stall = self.summary.stalled.as_ref().and_then(|cause| cause.reason);
        let adopted = self.annotation(AnnotationKey::Adopt).and_then(|text| text.split_once('='));
        let runs = |(_, image)| self.followed().iter().any(|one| one.image == image);
        stall == Some(StalledReason::ChangedByPerson) && adopted.is_some_and(runs)
    }

    fn reports_allowed_block(&self) -> bool {
        let Some(allowed) = self.annotation(AnnotationKey::Allow) else { return false };
        let key = self.prefix.key(AnnotationKey::Blocked);
        let has_used_it = |release: &Release| {
            let block = release.annotations().get(&key).and_then(|text| Block::parse(text).ok());
            block.and_then(|block| block.allowed).is_some_and(|used| used.value == allowed)
        };
        let mut candidates = self.status.candidates.iter();
        candidates.any(|one| one.known_gate() == Some(Gate::Blocked) && is_same(&one.tag, allowed))
            && !self.snapshot.releases.values().any(has_used_it)
    }
}
