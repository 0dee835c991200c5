//! Watches the pods of one workload during a rollout.

mod cache;
mod follow;
mod replica_sets;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use belay_clock::Clock;
use belay_engine::{
    judge::PodFacts,
    observed::{Fact, WorkloadFacts},
    slim::{Pod, ReplicaSet},
    workload::{WorkloadKind, WorkloadObject},
};
use kube::{Api, Client, api::ListParams, core::Selector};
use tokio::task::JoinHandle;

use self::{cache::PodCache, follow::follow};
use super::{Reader, RequestError};

/// Identifies the pods of one workload.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PodSelector {
    kind: WorkloadKind,
    namespace: String,
    uid: String,
    /// The label selector, as a query.
    labels: String,
}

/// The workload's label selector is empty or invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("watch the pods of {kind} {namespace}/{name}: {problem}")]
pub struct NoSelector {
    kind: WorkloadKind,
    namespace: String,
    name: String,
    problem: String,
}

impl NoSelector {
    fn new(workload: &WorkloadObject, problem: String) -> Self {
        Self {
            kind: workload.kind,
            namespace: workload.metadata.namespace.clone().unwrap_or_default(),
            name: workload.metadata.name.clone().unwrap_or_default(),
            problem,
        }
    }
}

impl PodSelector {
    /// Selects the pods of a workload.
    ///
    /// # Errors
    /// [`NoSelector`] for a CronJob, which has no selector, and for an object that the API server
    /// would reject too.
    pub fn from_workload(workload: &WorkloadObject) -> Result<Self, NoSelector> {
        let selector = workload.spec.selector.clone().unwrap_or_default();
        let selector = match Selector::try_from(selector) {
            Ok(selector) => selector.to_string(),
            Err(error) => return Err(NoSelector::new(workload, error.to_string())),
        };
        // An empty selector would match every pod in the namespace.
        if selector.is_empty() {
            return Err(NoSelector::new(workload, "its selector is empty".to_owned()));
        }

        Ok(Self {
            kind: workload.kind,
            namespace: workload.metadata.namespace.clone().unwrap_or_default(),
            uid: workload.metadata.uid.clone().unwrap_or_default(),
            labels: selector,
        })
    }
}

/// Watches the pods and ReplicaSets of one workload until it is dropped.
#[derive(Debug)]
pub struct PodWatch {
    cache: Arc<PodCache>,
    task: JoinHandle<()>,
}

impl Drop for PodWatch {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl PodWatch {
    /// Starts the watch. A task on the current runtime calls `on_change` whenever the result of
    /// [`PodWatch::facts`] changes, so `on_change` must not block.
    ///
    /// Without permission to watch, it lists every 10 s and reports that in
    /// [`PodWatch::limitation`].
    pub fn open(
        client: &Client,
        clock: Clock,
        selector: &PodSelector,
        on_change: impl Fn() + Send + Sync + 'static,
    ) -> Self {
        let cache = Arc::new(PodCache::new(clock, &selector.uid, on_change));
        let pods: Api<Pod> = Api::namespaced(client.clone(), &selector.namespace);
        let replica_sets: Api<ReplicaSet> = Api::namespaced(client.clone(), &selector.namespace);
        let labels = selector.labels.clone();
        let task_cache = Arc::clone(&cache);
        let has_replica_sets = selector.kind == WorkloadKind::Deployment;

        let task = tokio::spawn(async move {
            let follow_replica_sets = async {
                if has_replica_sets {
                    follow(replica_sets, &labels, &task_cache).await;
                } else {
                    // The pods stay unknown until both kinds are listed, so record an empty list.
                    task_cache.replace_all::<ReplicaSet>(&[]);
                }
            };
            futures::join!(follow(pods, &labels, &task_cache), follow_replica_sets);
        });
        Self { cache, task }
    }

    /// Returns the pods, sorted by name. They are unknown before the first list and after a failed
    /// one.
    ///
    /// A pod is new if its ReplicaSet has the images of `workload`'s template. If several
    /// ReplicaSets do, the highest revision wins. No pod is new until the Deployment controller has
    /// created that ReplicaSet. A StatefulSet's pod is new if it has the `updateRevision` of the
    /// current generation.
    pub fn facts(&self, workload: &WorkloadFacts) -> Fact<Vec<PodFacts>> {
        self.cache.facts(workload)
    }

    /// Lists the pods again, so that [`PodWatch::facts`] is current even if the watch is silent.
    pub fn refresh(
        &self,
        reader: &Reader,
        selector: &PodSelector,
    ) -> impl Future<Output = Result<(), RequestError>> + use<> {
        let cache = Arc::clone(&self.cache);
        let sender = reader.sender.clone();
        let selector = selector.clone();
        async move {
            let params = ListParams::default().labels(&selector.labels);
            cache.refresh(sender.list::<Pod>(&selector.namespace, &params)).await?;
            // The ReplicaSets are listed after the pods, so that the owner of each pod is known.
            if selector.kind == WorkloadKind::Deployment {
                cache.refresh(sender.list::<ReplicaSet>(&selector.namespace, &params)).await?;
            }
            Ok(())
        }
    }

    /// Whether the first list is still in flight.
    pub fn is_pending(&self) -> bool {
        self.cache.is_pending()
    }

    /// A message for users, if the pods are polled instead of watched.
    pub fn limitation(&self) -> Option<String> {
        self.cache.limitation()
    }
}
