//! Watches the pods of one workload during a rollout.

mod follow;
mod sets;
#[cfg(test)]
mod tests;
mod view;

use std::sync::Arc;

use belay_engine::{
    judge::PodFacts,
    observed::{Fact, WorkloadFacts},
    slim::{Pod, ReplicaSet},
    workload::{WorkloadKind, WorkloadObject},
};
use kube::{Api, Client, api::ListParams, core::Selector};
use tokio::task::JoinHandle;

use self::{follow::follow, view::View};
use super::{Reader, WriteError};
use crate::clock::Clock;

/// Identifies the pods of one workload.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PodsOf {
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

impl PodsOf {
    /// Selects the pods of a workload.
    ///
    /// # Errors
    /// [`NoSelector`], only for an object that the API server would reject too.
    pub fn of(workload: &WorkloadObject) -> Result<Self, NoSelector> {
        let (kind, metadata) = (workload.kind, &workload.metadata);
        let namespace = metadata.namespace.clone().unwrap_or_default();
        let problem = |problem: String| NoSelector {
            kind,
            namespace: namespace.clone(),
            name: metadata.name.clone().unwrap_or_default(),
            problem,
        };
        let selector = workload.spec.selector.clone();
        let selector = Selector::try_from(selector.unwrap_or_default())
            .map_err(|error| problem(error.to_string()))?
            .to_string();
        // An empty selector would match every pod in the namespace.
        if selector.is_empty() {
            return Err(problem("its selector is empty".to_owned()));
        }
        let uid = metadata.uid.clone().unwrap_or_default();
        Ok(Self { kind, namespace, uid, selector })
    }
}

/// Watches the pods and ReplicaSets of one workload until it is dropped.
#[derive(Debug)]
pub struct PodWatch {
    view: Arc<View>,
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
        of: &PodsOf,
        changed: impl Fn() + Send + Sync + 'static,
    ) -> Self {
        let view = Arc::new(View::new(clock, &of.uid, changed));
        let pods: Api<Pod> = Api::namespaced(client.clone(), &of.namespace);
        let sets: Api<ReplicaSet> = Api::namespaced(client.clone(), &of.namespace);
        let (selector, shared) = (of.selector.clone(), Arc::clone(&view));
        let has_sets = of.kind == WorkloadKind::Deployment;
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
        Self { view, task }
    }

    /// Returns the pods, sorted by name. They are unknown before the first list and after a failed
    /// one.
    ///
    /// A pod is new if its ReplicaSet has the images of `workload`'s template. If several
    /// ReplicaSets do, the highest revision wins. No pod is new until the Deployment controller has
    /// created that ReplicaSet.
    pub fn facts(&self, workload: &WorkloadFacts) -> Fact<Vec<PodFacts>> {
        self.view.facts(workload)
    }

    /// Lists the pods again, so that [`PodWatch::facts`] is current even if the watch is silent.
    pub fn refresh(
        &self,
        reader: &Reader,
        of: &PodsOf,
    ) -> impl Future<Output = Result<(), WriteError>> + use<> {
        let view = Arc::clone(&self.view);
        let sender = reader.sender.clone();
        let of = of.clone();
        async move {
            let params = ListParams::default().labels(&of.selector);
            view.refresh(sender.list::<Pod>(&of.namespace, &params)).await?;
            // After the pods, so that the owner of each is known.
            if of.kind == WorkloadKind::Deployment {
                view.refresh(sender.list::<ReplicaSet>(&of.namespace, &params)).await?;
            }
            Ok(())
        }
    }

    /// Whether the first list is still in flight.
    pub fn is_pending(&self) -> bool {
        self.view.is_pending()
    }

    /// A message for users, if the pods are polled instead of watched.
    pub fn limitation(&self) -> Option<String> {
        self.view.limitation()
    }
}
