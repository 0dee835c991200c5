//! The history of a namespace's objects, in the order in which the API server stored it.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use anyhow::{Result, ensure};
use kube::{
    Api, Client,
    api::{ApiResource, GroupVersionKind, WatchParams},
};

use crate::{states, wait};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    ScaledObject,
    Hpa,
    Deployment,
}

impl Kind {
    const ALL: [Self; 3] = [Self::ScaledObject, Self::Hpa, Self::Deployment];

    pub fn resource(self) -> ApiResource {
        let (group, version, kind) = match self {
            Self::ScaledObject => ("keda.sh", "v1alpha1", "ScaledObject"),
            Self::Hpa => ("autoscaling", "v2", "HorizontalPodAutoscaler"),
            Self::Deployment => ("apps", "v1", "Deployment"),
        };
        ApiResource::from_gvk(&GroupVersionKind::gvk(group, version, kind))
    }
}

pub type Change = states::State<Kind>;

impl Change {
    /// Whether the Deployment controller had completed the rollout.
    ///
    /// The first such state marks the end of a rollout, and its revision is comparable with those
    /// of other kinds. The last state before a revision cannot be determined, because each kind has
    /// its own watch.
    pub fn is_complete(&self) -> bool {
        let status = &self.object["status"];
        let wanted = &self.object["spec"]["replicas"];
        status["observedGeneration"] == self.object["metadata"]["generation"]
            && ["replicas", "updatedReplicas", "availableReplicas"]
                .iter()
                .all(|key| status[key] == *wanted)
    }
}

/// The history of a namespace since `open`. Its watches end with the test's runtime.
#[derive(Debug, Clone)]
pub struct Log(Arc<Mutex<History>>);

#[derive(Debug, Default)]
struct History {
    changes: BTreeMap<(u64, Kind), Change>,
    broken: Option<String>,
}

impl Log {
    pub async fn open(client: &Client, namespace: &str) -> Result<Self> {
        let log = Self(Arc::default());
        for kind in Kind::ALL {
            let api = Api::namespaced_with(client.clone(), namespace, &kind.resource());
            let recorder = log.clone();
            let record = move |change: Change| {
                recorder.lock().changes.insert((change.version, kind), change);
            };
            let watch = states::follow(api, kind, WatchParams::default(), record).await?;

            let log = log.clone();
            tokio::spawn(async move {
                let why = watch.await;
                log.lock().broken = Some(why);
            });
        }
        Ok(log)
    }

    /// Waits for the first state of an object that is later than the revision `after` and matches.
    pub async fn first(
        &self,
        after: u64,
        (kind, name): (Kind, &str),
        what: &str,
        matches: impl Fn(&Change) -> bool,
    ) -> Result<Change> {
        let first = wait::until(&format!("{kind:?} {name}: {what}"), wait::SOON, || {
            let state = self.lock();
            let of_object = || {
                state.changes.values().filter(|change| change.kind == kind && change.name == name)
            };
            let first =
                of_object().find(|change| change.version > after && matches(change)).cloned();
            let last = of_object().next_back().map(|change| change.object.to_string());
            std::future::ready(first.ok_or_else(|| format!("{last:?}; {:?}", state.broken)))
        })
        .await;
        Ok(first?)
    }

    /// All states of an object after a revision. Fails if a watch has ended.
    pub fn after(&self, version: u64, kind: Kind, name: &str) -> Result<Vec<Change>> {
        let state = self.lock();
        ensure!(state.broken.is_none(), "{:?}", state.broken);
        let changes = state.changes.values();
        let changes = changes.filter(|change| {
            change.kind == kind && change.name == name && change.version > version
        });
        Ok(changes.cloned().collect())
    }

    fn lock(&self) -> MutexGuard<'_, History> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
