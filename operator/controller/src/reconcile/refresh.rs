//! Reads the facts behind a verdict, an apply or a migration again before that step is carried out.
//!
//! A watch can be broken for a minute before the operator notices. In that time the stores may show
//! healthy pods that have crashed, or lack a Rollback that someone has just created. These steps
//! cannot be undone, so they must not rest on such facts.

use std::{sync::Arc, time::Duration};

use belay_adapters::cluster::RequestError;
use belay_api::{
    Release, Rollback,
    conditions::{AVAILABLE, find, is_true},
    release::ReleaseStatus,
    target::Note,
};
use belay_connect::error_chain;
use belay_engine::{
    history,
    migration::JobWrite,
    notes::has_note,
    observed::Observed,
    plan::{Plan, Step},
};

use super::{
    observe::{Observation, Prefetched},
    outcome::ReconcileOutcome,
    planning::Planned,
};
use crate::{
    key::{Key, WorkloadId},
    operator::Operator,
    stores::{Answer, Kind, Snapshot, Workload},
};

/// The delay after the facts could not be read again.
const RETRY_DELAY: Duration = Duration::from_secs(2);

/// What is read again before a step, besides the pods that the plan has seen.
#[derive(Debug, PartialEq, Eq)]
struct RequiredReads<'s> {
    includes_workload: bool,
    /// The Release that is about to run, which a person may have rejected or blocked.
    release: Option<&'s str>,
    includes_rollbacks: bool,
}

impl<'s> RequiredReads<'s> {
    const FOR_VERDICT: Self =
        Self { includes_workload: true, release: None, includes_rollbacks: false };

    /// Returns the reads that the plan's step needs, or `None` if it may rest on the stores.
    fn for_plan(plan: &'s Plan, snapshot: &Snapshot) -> Option<Self> {
        let Some(step) = &plan.step else {
            return begins_or_ends_outage(plan, snapshot).then_some(Self::FOR_VERDICT);
        };

        match step {
            Step::ReleaseStatus { name, status, .. } => {
                let stored = release_in(snapshot, name)?.status.as_ref()?;
                if is_new_verdict(stored, status) { Some(Self::FOR_VERDICT) } else { None }
            }
            Step::RollbackStatus { status, .. } if status.is_terminal() => Some(Self::FOR_VERDICT),
            // The apply's own precondition covers the workload.
            Step::Apply(intent) => Some(Self {
                includes_workload: false,
                release: Some(&intent.release),
                includes_rollbacks: true,
            }),
            Step::WriteJob(write) => {
                let release = match &**write {
                    JobWrite::Create { release, .. } => Some(release.as_str()),
                    JobWrite::Start { .. } => None,
                };
                Some(Self { includes_workload: true, release, includes_rollbacks: true })
            }
            _ => None,
        }
    }
}

/// Whether the plan's status would send an alarm or an all-clear.
fn begins_or_ends_outage(plan: &Plan, snapshot: &Snapshot) -> bool {
    let (Some(stored), Some(planned)) = (snapshot.stored_status(), &plan.status) else {
        return false;
    };
    has_note(&stored.conditions, Note::Outage) != has_note(&planned.conditions, Note::Outage)
}

/// Whether the planned status gives a new verdict. A change of `Available` counts too, because a
/// policy may roll back on it.
fn is_new_verdict(stored: &ReleaseStatus, planned: &ReleaseStatus) -> bool {
    let planned_verdict = planned.activations.last().and_then(|last| last.verdict.as_ref());
    if planned_verdict.is_none() {
        return false;
    }

    let stored_verdict = stored.activations.last().and_then(|last| last.verdict.as_ref());
    planned_verdict != stored_verdict || is_available(planned) != is_available(stored)
}

/// Whether the condition `Available` is true. Returns `None` if the status has no such condition.
fn is_available(status: &ReleaseStatus) -> Option<bool> {
    find(&status.conditions, AVAILABLE).map(is_true)
}

fn release_in<'s>(snapshot: &'s Snapshot, name: &str) -> Option<&'s Arc<Release>> {
    snapshot.releases.iter().find(|release| history::name(release) == name)
}

/// Whether the plan saw the same facts that the API server has now.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Freshness {
    Current,
    Stale,
}

impl Freshness {
    /// Combines the results of two reads. The plan is stale if either of them is.
    fn and(self, other: Self) -> Self {
        if self == Self::Stale { self } else { other }
    }
}

/// Why the facts behind a step could not be confirmed.
#[derive(Debug, thiserror::Error)]
enum RefreshError {
    #[error(transparent)]
    Read(#[from] RequestError),
    #[error("{0} is gone, which its watch has not reported yet")]
    Gone(WorkloadId),
}

impl Operator {
    /// Plans, and plans once more if the facts behind the step were out of date. The second plan
    /// needs no further reads, so pods that keep changing cannot postpone a verdict.
    ///
    /// An `Err` need not be a failure. It ends the reconcile early, with that outcome.
    pub(super) async fn plan_with_fresh_facts(
        self: &Arc<Self>,
        key: &Key,
        prefetched: &Prefetched,
    ) -> Result<Planned, ReconcileOutcome> {
        let first = self.observe_and_plan(key, prefetched)?;
        let Planned { snapshot, observation, plan } = &first;
        let Observation::Workload { observed, .. } = observation else { return Ok(first) };
        let Some(reads) = RequiredReads::for_plan(plan, snapshot) else { return Ok(first) };

        // The future is boxed, so that the many reconciles without such a step stay small.
        let refreshed = Box::pin(self.refresh(key, snapshot, observed, &reads)).await;
        let freshness = refreshed.map_err(|error| self.postpone(key, &error))?;
        if freshness == Freshness::Current {
            return Ok(first);
        }

        let second = self.observe_and_plan(key, prefetched)?;
        let second_reads = RequiredReads::for_plan(&second.plan, &second.snapshot);
        if second_reads.is_some_and(|needed| needed != reads) {
            // The new step rests on facts that were not read again.
            self.queue.enqueue(key);
            return Err(ReconcileOutcome::Nothing);
        }
        Ok(second)
    }

    /// Asks the API server whether the workload still exists, because the stores may lag. If it
    /// does not, or the read fails, returns the outcome with which the reconcile must end.
    pub(super) async fn confirm_workload(
        &self,
        key: &Key,
        cached: &Workload,
    ) -> Result<(), ReconcileOutcome> {
        // The future is boxed, so that the many reconciles without this read stay small.
        match Box::pin(self.refresh_workload(cached)).await {
            Ok(_) => Ok(()),
            // The change of the stores has queued the key.
            Err(RefreshError::Gone(_)) => Err(ReconcileOutcome::Nothing),
            Err(error) => Err(self.postpone(key, &error)),
        }
    }

    /// Ends a reconcile whose facts could not be confirmed, and queues the key for another attempt.
    fn postpone(&self, key: &Key, error: &RefreshError) -> ReconcileOutcome {
        tracing::warn!(
            error = error_chain(error),
            "could not confirm the facts behind the next step; will try again"
        );

        if let RefreshError::Read(error) = error {
            self.obey_retry_after(key, error);
        }
        self.queue.enqueue_after(key, RETRY_DELAY);
        ReconcileOutcome::Failed
    }

    /// Reads the facts again, and puts them into the caches.
    async fn refresh(
        &self,
        key: &Key,
        snapshot: &Snapshot,
        observed: &Observed,
        reads: &RequiredReads<'_>,
    ) -> Result<Freshness, RefreshError> {
        let Some(workload) = &snapshot.workload else { return Ok(Freshness::Current) };

        let mut freshness = self.refresh_pods(key, workload, observed).await?;
        if reads.includes_workload {
            freshness = freshness.and(self.refresh_workload(workload).await?);
        }
        if let Some(release) = reads.release.and_then(|name| release_in(snapshot, name)) {
            freshness = freshness.and(self.refresh_release(key.namespace(), release).await?);
        }
        if reads.includes_rollbacks {
            freshness = freshness.and(self.refresh_rollbacks(snapshot).await?);
        }
        Ok(freshness)
    }

    async fn refresh_pods(
        &self,
        key: &Key,
        workload: &Workload,
        observed: &Observed,
    ) -> Result<Freshness, RequestError> {
        // A plan that has seen no pods does not rest on them.
        let Some(cached) = observed.pods.value() else { return Ok(Freshness::Current) };

        // The request is awaited outside of the closure, which holds the memory's lock.
        let refresh = self.memory.with(key, |state| {
            let pods = state.watched_pods.as_ref()?;
            Some(pods.watch.refresh(&self.reader, &pods.selector))
        });
        if let Some(refresh) = refresh {
            Box::pin(refresh).await?;
        }

        let live = self.memory.with(key, |state| {
            state.watched_pods.as_ref().map(|pods| pods.watch.facts(&workload.facts))
        });
        let is_unchanged = live.is_some_and(|live| live.value() == Some(cached));
        Ok(if is_unchanged { Freshness::Current } else { Freshness::Stale })
    }

    async fn refresh_workload(&self, cached: &Workload) -> Result<Freshness, RefreshError> {
        let id = &cached.id;
        let uid = &cached.facts.uid;
        let live = self.reader.read_workload(id.kind, &id.namespace, &id.name).await?;
        let metadata = live.as_ref().map(|live| &live.metadata);
        let version = metadata.and_then(|live| live.resource_version.as_ref());
        if version == Some(&cached.facts.resource_version) {
            return Ok(Freshness::Current);
        }

        let is_same_object = metadata.is_some_and(|live| live.uid.as_ref() == Some(uid));
        let is_deleting = metadata.is_some_and(|live| live.deletion_timestamp.is_some());
        if !is_same_object {
            let kind = Kind::Workload(id.kind);
            self.stores.accept(Answer::Gone { kind, id: id.sibling(&id.name), uid: uid.clone() });
        }
        if let Some(live) = live {
            self.stores.accept(Answer::object(live));
        }

        if !is_same_object || is_deleting {
            return Err(RefreshError::Gone(id.clone()));
        }
        Ok(Freshness::Stale)
    }

    async fn refresh_release(
        &self,
        namespace: &str,
        cached: &Release,
    ) -> Result<Freshness, RequestError> {
        let name = history::name(cached);
        let live = self.reader.read_release(namespace, name).await?;
        let version = &cached.metadata.resource_version;
        if live.as_ref().is_some_and(|live| live.metadata.resource_version == *version) {
            return Ok(Freshness::Current);
        }

        self.stores.accept_list(Kind::Release, [&cached.metadata], live);
        Ok(Freshness::Stale)
    }

    async fn refresh_rollbacks(&self, snapshot: &Snapshot) -> Result<Freshness, RequestError> {
        let Some(target) = &snapshot.target else { return Ok(Freshness::Current) };
        let live = self.reader.list_rollbacks(&target.namespace, &target.name).await?;

        let cached = snapshot.rollbacks.iter().map(|rollback| &rollback.metadata);
        let is_cached = |rollback: &Rollback| {
            let version = &rollback.metadata.resource_version;
            cached.clone().any(|metadata| metadata.resource_version == *version)
        };
        if live.len() == cached.len() && live.iter().all(is_cached) {
            return Ok(Freshness::Current);
        }

        self.stores.accept_list(Kind::Rollback, cached, live);
        Ok(Freshness::Stale)
    }
}
