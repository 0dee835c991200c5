//! Connects the HTTP servers with the operator.
//!
//! The servers answer probes from the start, but the [`Operator`] exists only while this replica
//! leads. They therefore hold an [`OperatorHandle`], into which the leader puts the operator.

use std::{
    collections::HashMap,
    sync::{Arc, Mutex, PoisonError},
};

use belay_engine::replay::DebugFile;

use crate::{
    admin::{Hint, Hung, Inspect, NotReady},
    key::NamespacedName,
    metrics::{ForgeSample, Sample, UnwrittenTarget},
    operator::Operator,
    queue::Heartbeat,
    reconcile::observe::{Observation, Prefetched},
    stores::Kind,
};

/// Gives the health, metrics, debug and webhook endpoints access to the operator.
#[derive(Clone)]
pub struct OperatorHandle(Arc<HandleState>);

struct HandleState {
    /// The operator, or `None` unless this replica leads.
    operator: Mutex<Option<Arc<Operator>>>,
    /// Why the operator is not ready. It is `None` once it is.
    not_ready: Mutex<Option<NotReady>>,
    /// The required kinds whose watch has been failing for too long.
    watch_failures: Mutex<HashMap<Kind, NotReady>>,
    heartbeat: Heartbeat,
}

impl Default for OperatorHandle {
    fn default() -> Self {
        Self(Arc::new(HandleState {
            operator: Mutex::new(None),
            not_ready: Mutex::new(Some(NotReady::Starting)),
            watch_failures: Mutex::default(),
            heartbeat: Heartbeat::default(),
        }))
    }
}

impl OperatorHandle {
    pub(crate) fn heartbeat(&self) -> &Heartbeat {
        &self.0.heartbeat
    }

    pub(crate) fn set_not_ready(&self, cause: NotReady) {
        *self.0.not_ready.lock().unwrap_or_else(PoisonError::into_inner) = Some(cause);
    }

    pub(crate) fn set_ready(&self) {
        *self.0.not_ready.lock().unwrap_or_else(PoisonError::into_inner) = None;
    }

    /// Sets why the watch of a kind keeps the operator from being ready, or `None` if it does not.
    pub(crate) fn set_watch_failure(&self, kind: Kind, cause: Option<NotReady>) {
        let mut failures = self.0.watch_failures.lock().unwrap_or_else(PoisonError::into_inner);
        match cause {
            Some(cause) => failures.insert(kind, cause),
            None => failures.remove(&kind),
        };
    }

    pub(crate) fn set_operator(&self, operator: Option<Arc<Operator>>) {
        *self.0.operator.lock().unwrap_or_else(PoisonError::into_inner) = operator;
    }

    /// Polls the repository that a webhook has named.
    pub fn hint(&self, hint: &Hint) {
        let Some(operator) = self.operator() else { return };
        match hint {
            Hint::Github(repo) => operator.github_poller.hint(repo),
            Hint::Registry(repository) => operator.tag_poller.hint(repository.as_ref()),
        }
    }

    /// Samples the operator's state for the metrics.
    pub fn sample(&self) -> Sample {
        let Some(operator) = self.operator() else { return Sample::default() };
        let now = operator.clock.now();
        let mut sample = Sample {
            is_leader: operator.leadership.is_leader(),
            target_count: u64::try_from(operator.stores.workload_count()).unwrap_or(u64::MAX),
            release_targets: operator.stores.all_targets(),
            rollbacks: operator.stores.all_rollbacks(),
            forge: ForgeSample::from_poller(&operator.github_poller, now),
            ..Sample::default()
        };

        // A replica that has lost the Lease writes nothing, so it would never forget its failures.
        if sample.is_leader {
            let unwritten = operator.memory.unwritten_targets().into_iter();
            sample.unwritten_targets = unwritten
                .map(|target| UnwrittenTarget { namespace: target.namespace, name: target.name })
                .collect();
        }

        // A claim is the annotations with which an operator marks its pause of a ScaledObject.
        for pause in operator.stores.all_claims() {
            let claimed_by = pause.claim.as_ref().map(|claim| &claim.instance);
            if claimed_by == Some(&operator.settings.instance) {
                sample.pauses += 1;
            }
            // The pauses of other Belay operators count here too. An expired pause keeps KEDA from
            // scaling, whoever has left it.
            if pause.expires.is_some_and(|expires| expires <= now) {
                sample.pauses_overdue += 1;
            }
        }
        sample
    }

    pub(crate) fn operator(&self) -> Option<Arc<Operator>> {
        self.0.operator.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

impl Inspect for OperatorHandle {
    fn check_alive(&self) -> Result<(), Hung> {
        self.0.heartbeat.check()
    }

    fn check_ready(&self) -> Result<(), NotReady> {
        // A failing watch comes first, because it explains why a first list does not end.
        let failures = self.0.watch_failures.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(cause) = failures.values().next() {
            return Err(cause.clone());
        }

        match &*self.0.not_ready.lock().unwrap_or_else(PoisonError::into_inner) {
            Some(cause) => Err(cause.clone()),
            None => Ok(()),
        }
    }

    fn debug_page(&self, namespace: &str, name: &str) -> Option<serde_json::Value> {
        let operator = self.operator()?;
        let key = operator.stores.find_key(&NamespacedName::new(namespace, name))?;

        let mut snapshot = operator.stores.snapshot(&key);
        let request = operator.source_request(&key, &snapshot);
        let observation = operator.observe(&key, &mut snapshot, &Prefetched::default(), &request);
        let Observation::Workload { observed, .. } = observation else { return None };

        let file = DebugFile::record(*observed, operator.settings.clone(), operator.clock.now());
        serde_json::to_value(file).ok()
    }
}
