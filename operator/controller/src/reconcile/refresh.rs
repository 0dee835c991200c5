//! No verdict, apply or migration comes from old news. A watch can be silent for a minute before
//! that shows, so the facts behind such a step are read again first.

use std::{sync::Arc, time::Duration};

use belay_adapters::cluster::{Class, WriteError};
use belay_api::{
    Release, Rollback,
    conditions::{AVAILABLE, find},
    release::ReleaseStatus,
};
use belay_connect::error_chain;
use belay_engine::{
    history,
    migration::JobWrite,
    observed::Observed,
    plan::{Plan, Step},
};

use super::{
    act::Outcome,
    observe::{Observation, Prefetched},
};
use crate::{
    key::{Key, WorkloadId},
    memory::wait_until,
    operator::Operator,
    stores::{Snapshot, Workload},
};

const RETRY_DELAY: Duration = Duration::from_secs(2);

/// What is read again before a step, besides the pods that the plan has seen.
#[derive(Debug, PartialEq, Eq)]
struct Evidence<'s> {
    workload: bool,
    /// The Release that is about to run, which a person may have rejected or blocked.
    release: Option<&'s str>,
    rollbacks: bool,
}

impl<'s> Evidence<'s> {
    fn of(plan: &'s Plan, snapshot: &Snapshot) -> Option<Self> {
        let verdict = Self { workload: true, release: None, rollbacks: false };
        match plan.step.as_ref()? {
            Step::ReleaseStatus { name, status, .. } => {
                let stored = release_in(snapshot, name)?.status.as_ref()?;
                is_verdict(stored, status).then_some(verdict)
            }
            Step::RollbackStatus { status, .. } => status.is_terminal().then_some(verdict),
            // The apply's own precondition covers the workload.
            Step::Apply(intent) => {
                Some(Self { workload: false, release: Some(&intent.release), rollbacks: true })
            }
            Step::WriteJob(write) => {
                let release = match &**write {
                    JobWrite::Create { release, .. } => Some(release.as_str()),
                    JobWrite::Start { .. } => None,
                };
                Some(Self { workload: true, release, rollbacks: true })
            }
            _ => None,
        }
    }
}

/// A change of `Available` counts too, because a policy may roll back on it.
fn is_verdict(stored: &ReleaseStatus, planned: &ReleaseStatus) -> bool {
    let verdict = |status: &ReleaseStatus| status.activations.last()?.verdict.clone();
    let available =
        |status: &ReleaseStatus| Some(find(&status.conditions, AVAILABLE)?.status == "True");
    verdict(planned).is_some()
        && (verdict(planned) != verdict(stored) || available(planned) != available(stored))
}

fn release_in<'s>(snapshot: &'s Snapshot, name: &str) -> Option<&'s Arc<Release>> {
    snapshot.releases.iter().find(|release| history::name(release) == name)
}

#[derive(Debug, thiserror::Error)]
enum Unconfirmed {
    #[error(transparent)]
    Unread(#[from] WriteError),
    #[error("{0} is gone, which its watch has not reported yet")]
    Gone(WorkloadId),
}

impl Operator {
    /// Plans, and plans once more if the evidence for the step was out of date. The second plan
    /// needs no further reads, so pods that keep changing cannot put a verdict off.
    pub(super) async fn decide_afresh(
        self: &Arc<Self>,
        key: &Key,
        prefetched: &Prefetched,
    ) -> Result<(Snapshot, Observation, Plan), Outcome> {
        let first = self.decide(key, prefetched)?;
        let (snapshot, Observation::Workload { observed, .. }, plan) = &first else {
            return Ok(first);
        };
        let Some(evidence) = Evidence::of(plan, snapshot) else { return Ok(first) };
        // Boxed, so that the many reconciles without such a step stay small.
        let refreshed = Box::pin(self.refresh(key, snapshot, observed, &evidence)).await;
        let was_stale = refreshed.map_err(|error| self.postpone(key, &error))?;
        if !was_stale {
            return Ok(first);
        }
        let (snapshot, observation, plan) = self.decide(key, prefetched)?;
        if Evidence::of(&plan, &snapshot).is_some_and(|needed| needed != evidence) {
            self.queue.enqueue(key);
            return Err(Outcome::Nothing);
        }
        Ok((snapshot, observation, plan))
    }

    fn postpone(&self, key: &Key, error: &Unconfirmed) -> Outcome {
        tracing::warn!(error = error_chain(error), "confirm the next step; it is tried again");
        let mut wait = RETRY_DELAY;
        if let Unconfirmed::Unread(error) = error
            && let Class::Throttled { until } = error.class()
        {
            wait = wait.max(wait_until(self.clock.now(), until));
        }
        self.queue.enqueue_after(key, wait);
        Outcome::Failed
    }

    /// Reads the evidence into the caches. Returns whether the plan saw other facts.
    async fn refresh(
        &self,
        key: &Key,
        snapshot: &Snapshot,
        observed: &Observed,
        evidence: &Evidence<'_>,
    ) -> Result<bool, Unconfirmed> {
        let Some(workload) = &snapshot.workload else { return Ok(false) };
        let mut was_stale = self.refresh_pods(key, workload, observed).await?;
        if evidence.workload {
            was_stale |= self.refresh_workload(key, workload).await?;
        }
        if let Some(release) = evidence.release.and_then(|name| release_in(snapshot, name)) {
            was_stale |= self.refresh_release(key.namespace(), release).await?;
        }
        if evidence.rollbacks {
            was_stale |= self.refresh_rollbacks(snapshot).await?;
        }
        Ok(was_stale)
    }

    async fn refresh_pods(
        &self,
        key: &Key,
        workload: &Workload,
        observed: &Observed,
    ) -> Result<bool, WriteError> {
        let Some(seen) = observed.pods.value() else { return Ok(false) };
        let refresh = self.memory.of(key, |state| {
            state.pods.as_ref().map(|(of, watch, _)| watch.refresh(&self.reader, of))
        });
        if let Some(refresh) = refresh {
            refresh.await?;
        }
        let live = self
            .memory
            .of(key, |state| state.pods.as_ref().map(|(_, watch, _)| watch.facts(&workload.facts)));
        Ok(live.is_none_or(|live| live.value() != Some(seen)))
    }

    async fn refresh_workload(&self, key: &Key, seen: &Workload) -> Result<bool, Unconfirmed> {
        let id = &seen.id;
        let live = self.reader.workload(id.kind, &id.namespace, &id.name).await?;
        let live = live.ok_or_else(|| Unconfirmed::Gone(id.clone()))?;
        if live.metadata.resource_version.as_ref() == Some(&seen.facts.resource_version) {
            return Ok(false);
        }
        // The watch may have reported a deletion in the meantime.
        let cached = self.stores.outline(key).workload;
        if cached.is_some_and(|cached| cached.facts.uid == seen.facts.uid) {
            self.stores.put_object(&live);
        }
        Ok(true)
    }

    async fn refresh_release(&self, namespace: &str, seen: &Release) -> Result<bool, WriteError> {
        let name = history::name(seen);
        let live = self.reader.release(namespace, name).await?;
        let version = &seen.metadata.resource_version;
        if live.as_ref().is_some_and(|live| live.metadata.resource_version == *version) {
            return Ok(false);
        }
        let cached = self.stores.release(namespace, name);
        if cached.is_some_and(|cached| cached.metadata.uid == seen.metadata.uid) {
            match live {
                Some(live) => self.stores.put(live),
                None => self.stores.remove::<Release>(namespace, name),
            }
        }
        Ok(true)
    }

    async fn refresh_rollbacks(&self, snapshot: &Snapshot) -> Result<bool, WriteError> {
        let Some(target) = &snapshot.id else { return Ok(false) };
        let live = self.reader.rollbacks(&target.namespace, &target.name).await?;
        let mut was_stale = false;
        for seen in &snapshot.rollbacks {
            if live.iter().all(|rollback| rollback.metadata.name != seen.metadata.name) {
                let name = seen.metadata.name.as_deref().unwrap_or_default();
                self.stores.remove::<Rollback>(&target.namespace, name);
                was_stale = true;
            }
        }
        for rollback in live {
            let version = &rollback.metadata.resource_version;
            if snapshot.rollbacks.iter().all(|seen| seen.metadata.resource_version != *version) {
                self.stores.put(rollback);
                was_stale = true;
            }
        }
        Ok(was_stale)
    }
}
