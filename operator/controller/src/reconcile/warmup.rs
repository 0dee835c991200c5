//! Lets urgent targets act while the first list of all Releases is still running.
//!
//! That list takes over half a minute for 30,000 Releases. Until it ends, an urgent target lists its
//! own Releases before each series of steps, and all other keys wait. Whatever depends on other targets'
//! Releases is unknown, so no new rollout starts and no Release is deleted.

use std::time::Duration;

use belay_connect::error_chain;
use belay_engine::{
    observed::{Neighbours, ReleaseLimit},
    plan::Plan,
};
use kube::{Api, api::ListParams};

use crate::{
    key::{Key, TargetId},
    operator::Operator,
    queue::Priority,
    stores::WatchedRelease,
};

const TIMEOUT: Duration = Duration::from_secs(20);
const RETRY_DELAY: Duration = Duration::from_secs(5);

impl Operator {
    /// Lists the Releases of an urgent target and its group. Returns whether the key can be reconciled now.
    pub(super) async fn warm_up(&self, key: &Key) -> bool {
        let Some(target) = key.target().filter(|_| self.stores.priority(key) != Priority::Routine)
        else {
            return false;
        };
        // The answer to the last step has updated the store. Another list would take seconds while the API
        // server is busy, and a rollback has six steps.
        if self.memory.with(key, |state| std::mem::take(&mut state.continues_warm_up)) == Some(true)
        {
            return true;
        }
        let group = self.stores.with_peers(target);
        let lists = group.iter().map(|member| self.list_releases(member));
        let Err(error) = futures::future::try_join_all(lists).await else { return true };
        tracing::warn!(error, "list the Releases of {key}; it is tried again");
        self.queue.enqueue_after(key, RETRY_DELAY);
        false
    }

    async fn list_releases(&self, target: &TargetId) -> Result<(), String> {
        let api: Api<WatchedRelease> = Api::namespaced(self.client.clone(), &target.namespace);
        // Without a page size the API server answers from its cache, and still consistently.
        let own = ListParams::default().fields(&format!("config.targetName={}", target.name));
        let known = self.stores.releases_of(target);
        let list = tokio::time::timeout(TIMEOUT, api.list(&own)).await;
        let list = list.map_err(|error| error.to_string())?.map_err(|error| error_chain(&error))?;
        self.stores.replace_releases(&known, list.items);
        Ok(())
    }
}

/// Assumes the worst about the Releases that are not listed yet: that they use all rollout slots.
pub(super) fn limit_neighbours(neighbours: &mut Neighbours) {
    neighbours.rollouts_elsewhere = u32::MAX;
    neighbours.failed_elsewhere.clear();
}

/// The running list would bring a deleted Release back into the store.
pub(super) fn release_limit() -> ReleaseLimit {
    ReleaseLimit::Unknown { why: "the Releases are still being listed".to_owned() }
}

/// Keeps the assumption of [`limit_neighbours`] out of the status.
pub(super) fn limit_plan(plan: &mut Plan) {
    if plan.demand.waits_for_slot {
        plan.status = None;
    }
}
