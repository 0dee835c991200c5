//! Lets targets act while the first list of all Releases is still running.
//!
//! That list takes half a minute for 30,000 Releases. Until it ends, a target that is urgent or has
//! an update lists its own Releases before each series of steps, and all other keys wait. What such
//! a target needs to know about other targets is estimated from their ReleaseTargets, and no
//! Release is deleted.

use std::{
    sync::{Arc, PoisonError},
    time::Duration,
};

use belay_adapters::cluster::RequestError;
use belay_connect::error_chain;
use belay_engine::{
    observed::{Fact, ReleaseLimit, SourceAnswer},
    selection::has_update,
};

use super::source::SourceRequest;
use crate::{
    key::{Key, TargetId},
    operator::Operator,
    queue::Priority,
    stores::Kind,
};

/// The delay after the Releases of a target could not be listed.
const RETRY_DELAY: Duration = Duration::from_secs(5);

impl Operator {
    /// Lists the Releases of a target that cannot wait, and of its group. Returns whether the key
    /// can be reconciled now.
    pub(super) async fn warm_up(self: &Arc<Self>, key: &Key) -> bool {
        let Some(target) = key.target() else { return false };
        // A routine key waits. It is queued again when the list of all Releases ends.
        if self.stores.priority(key) == Priority::Routine && !self.try_early_start(key) {
            return false;
        }

        // The response to the previous step has already updated the store. Listing again before
        // each step would take seconds while the API server is busy, and a rollback has six steps.
        let continues =
            self.memory.if_present(key, |state| std::mem::take(&mut state.continues_warm_up));
        if continues == Some(true) {
            return true;
        }

        let group = self.stores.target_and_peers(target);
        let lists = group.iter().map(|member| self.list_releases(member));
        match futures::future::try_join_all(lists).await {
            Ok(_) => true,
            Err(error) => {
                tracing::warn!(
                    error = error_chain(&error),
                    "could not list the Releases of {key}; will try again"
                );
                self.obey_retry_after(key, &error);
                self.queue.enqueue_after(key, RETRY_DELAY);
                false
            }
        }
    }

    /// Whether the target has an update and may start it before all Releases are listed. Only as
    /// many targets as may roll out at once do so, because more would only slow the list down.
    fn try_early_start(self: &Arc<Self>, key: &Key) -> bool {
        let mut early_starts = self.early_starts.lock().unwrap_or_else(PoisonError::into_inner);
        let has_room = u32::try_from(early_starts.len())
            .is_ok_and(|count| count < self.settings.max_concurrent_rollouts);
        if has_room && !early_starts.contains(key) && self.has_update(key) {
            early_starts.insert(key.clone());
        }
        early_starts.contains(key)
    }

    /// Whether the source probably has an update for the target. This also starts polling the
    /// source, and the answer queues the key again.
    fn has_update(self: &Arc<Self>, key: &Key) -> bool {
        let snapshot = self.stores.partial_snapshot(key);
        let Some(workload) = &snapshot.workload else { return false };
        let Some(stored) = snapshot.stored_status() else { return false };

        let mut request = self.source_request(key, &snapshot);
        if let SourceRequest::Releases { query, .. } = &mut request {
            // Without the target's Releases, these parts of the query are guesses, and each costs a
            // request to GitHub.
            query.wanted.tags.clear();
            query.wanted.needs_first_page = false;
        }

        self.follow_source(key, &snapshot, &request);
        match self.source_answer(&request).as_ref().and_then(Fact::value) {
            Some(SourceAnswer::Found { releases, .. }) => {
                has_update(&workload.facts, stored, releases, &self.settings, self.clock.now())
            }
            _ => false,
        }
    }

    async fn list_releases(&self, target: &TargetId) -> Result<(), RequestError> {
        let known = self.stores.releases_of(target);
        let listed = self.reader.list_releases(&target.namespace, &target.name).await?;

        let known = known.iter().map(|release| &release.metadata);
        self.stores.accept_list(Kind::Release, known, listed);
        Ok(())
    }
}

/// Returns a release limit under which the plan deletes nothing, because the limit is unknown.
pub(super) fn limit_that_keeps_all_releases() -> ReleaseLimit {
    ReleaseLimit::Unknown { reason: "the Releases are still being listed".to_owned() }
}
