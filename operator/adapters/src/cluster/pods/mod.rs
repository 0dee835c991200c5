//! Watches the pods of one workload during a rollout.

mod cache;
mod follow;
mod sets;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use belay_engine::{
    judge::PodFacts,
    observed::{Fact, WorkloadFacts},
    slim::{Pod, ReplicaSet},
    workload::{WorkloadKind, WorkloadObject},
};
use kube::{Api, Client, api::ListParams, core::Selector};
use tokio::task::JoinHandle;

use self::{cache::PodCache, follow::follow};
use super::{Reader, WriteError};
use crate::clock::Clock;

/// Identifies the pods of one workload.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PodSelector {
    kind: WorkloadKind,
    namespace: String,
    uid: String,
    selector: String,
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

impl PodSelector {
    /// Selects the pods of a workload.
    ///
    /// # Errors
    /// [`NoSelector`], only for an object that the API server would reject too.
    pub fn of(workload: &WorkloadObject) -> Result<Self, NoSelector> {
        let kind = workload.kind;
        let metadata = &workload.metadata;
        let namespace = metadata.namespace.clone().unwrap_or_default();
        let no_selector = |problem: String| NoSelector {
            kind,
            namespace: namespace.clone(),
            name: metadata.name.clone().unwrap_or_default(),
            problem,
        };

        let selector = workload.spec.selector.clone();
        let selector = Selector::try_from(selector.unwrap_or_default())
            .map_err(|error| no_selector(error.to_string()))?
            .to_string();
        // An empty selector would match every pod in the namespace.
        if selector.is_empty() {
            return Err(no_selector("its selector is empty".to_owned()));
        }

        let uid = metadata.uid.clone().unwrap_or_default();
        Ok(Self { kind, namespace, uid, selector })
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
    /// Starts the watch. A task on the current runtime calls `changed` whenever the result of
    /// [`PodWatch::facts`] changes, so `changed` must not block.
    ///
    /// Without permission to watch, it lists every 10 s and reports that in
    /// [`PodWatch::limitation`].
    pub fn open(
        client: &Client,
        clock: Clock,
        pods_of: &PodSelector,
        changed: impl Fn() + Send + Sync + 'static,
    ) -> Self {
        let cache = Arc::new(PodCache::new(clock, &pods_of.uid, changed));
        let pods: Api<Pod> = Api::namespaced(client.clone(), &pods_of.namespace);
        let sets: Api<ReplicaSet> = Api::namespaced(client.clone(), &pods_of.namespace);
        let selector = pods_of.selector.clone();
        let shared = Arc::clone(&cache);
        let has_sets = pods_of.kind == WorkloadKind::Deployment;

        let task = tokio::spawn(async move {
            let sets = async {
                if has_sets {
                    follow(sets, &selector, &shared).await;
                } else {
                    shared.listed::<ReplicaSet>(&[]);
                }
            };
            futures::join!(follow(pods, &selector, &shared), sets);
        });
        Self { cache, task }
    }

    /// Returns the pods, sorted by name. They are unknown before the first list and after a failed
    /// one.
    ///
    /// A pod is new if its ReplicaSet has the images of `workload`'s template. If several
    /// ReplicaSets do, the highest revision wins. No pod is new until the Deployment controller has
    /// created that ReplicaSet.
    pub fn facts(&self, workload: &WorkloadFacts) -> Fact<Vec<PodFacts>> {
        self.cache.facts(workload)
    }

    /// Lists the pods again, so that [`PodWatch::facts`] is current even if the watch is silent.
    pub fn refresh(
        &self,
        reader: &Reader,
        pods_of: &PodSelector,
    ) -> impl Future<Output = Result<(), WriteError>> + use<> {
        let cache = Arc::clone(&self.cache);
        let sender = reader.sender.clone();
        let pods_of = pods_of.clone();
        async move {
            let params = ListParams::default().labels(&pods_of.selector);
            cache.refresh(sender.list::<Pod>(&pods_of.namespace, &params)).await?;
            // The ReplicaSets are listed after the pods, so that the owner of each pod is known.
            if pods_of.kind == WorkloadKind::Deployment {
                cache.refresh(sender.list::<ReplicaSet>(&pods_of.namespace, &params)).await?;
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
