//! A complete log of watch events.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use anyhow::{Context as _, Result, ensure};
use belay_testkit::objects::typed;
use jiff::Timestamp;
use k8s_openapi::api::{
    apps::v1::{Deployment, ReplicaSet},
    core::v1::Pod,
};
use kube::{
    Api, Client,
    api::{ApiResource, WatchParams},
};
use tokio::task::JoinSet;

use super::{
    stage::WEB,
    trim::{Kind, Raw, Seen},
};
use crate::states::{self, State};

/// All watch events and all actions of the scenario.
#[derive(Debug, Default)]
pub struct Log(Mutex<Entries>);

#[derive(Debug, Default)]
struct Entries {
    seen: Vec<Seen>,
    trouble: Vec<String>,
}

impl Log {
    /// Records something that produced a resourceVersion.
    pub fn note(&self, version: u64, what: Raw) {
        self.lock().seen.push(Seen { at: Timestamp::now(), version, what });
    }

    /// Records an action that produces no resourceVersion.
    pub fn did(&self, what: &str) {
        let mut log = self.lock();
        let version = log.seen.iter().map(|seen| seen.version).max().unwrap_or_default();
        let what = Raw::Did(what.to_owned());
        log.seen.push(Seen { at: Timestamp::now(), version, what });
    }

    pub fn seen(&self) -> Vec<Seen> {
        self.lock().seen.clone()
    }

    /// The time of the last entry.
    pub fn last(&self) -> Option<Timestamp> {
        self.lock().seen.last().map(|seen| seen.at)
    }

    /// Every state of the Deployment, in order.
    pub fn deployments(&self) -> Result<Vec<Deployment>> {
        let log = self.lock();
        let states = log.seen.iter().filter_map(|seen| match &seen.what {
            Raw::Object { kind: Kind::Deployment, object, .. } => Some(object.clone()),
            _ => None,
        });
        states.map(|state| typed(&state).context("read the Deployment")).collect()
    }

    /// The Deployment as last seen.
    pub fn deployment(&self) -> Result<Deployment> {
        let log = self.lock();
        let last = log.seen.iter().rev().find_map(|seen| match &seen.what {
            Raw::Object { kind: Kind::Deployment, object, .. } => Some(object.clone()),
            _ => None,
        });
        drop(log);
        typed(&last.context("no Deployment was seen")?).context("read the Deployment")
    }

    /// The pods as last seen.
    pub fn pods(&self) -> Result<Vec<Pod>> {
        let mut pods = BTreeMap::new();
        for seen in &self.lock().seen {
            match &seen.what {
                Raw::Object { kind: Kind::Pod, name, gone: true, .. } => {
                    pods.remove(name);
                }
                Raw::Object { kind: Kind::Pod, name, object, .. } => {
                    pods.insert(name.clone(), object.clone());
                }
                _ => {}
            }
        }
        pods.into_values().map(|pod| typed(&pod).context("read a pod")).collect()
    }

    /// Fails if a watch has ended, because events may then be missing.
    pub fn without_gap(&self) -> Result<()> {
        let log = self.lock();
        ensure!(log.trouble.is_empty(), "the recording has a gap: {}", log.trouble.join("; "));
        Ok(())
    }

    fn lock(&self) -> MutexGuard<'_, Entries> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Watches the Deployment `web`, its ReplicaSets and its pods until the tasks are dropped. The
/// namespace must be empty.
pub async fn watch_namespace(client: &Client, namespace: &str) -> Result<(Arc<Log>, JoinSet<()>)> {
    let log = Arc::new(Log::default());
    let mut watches = JoinSet::new();
    for (kind, resource) in [
        (Kind::Deployment, ApiResource::erase::<Deployment>(&())),
        (Kind::ReplicaSet, ApiResource::erase::<ReplicaSet>(&())),
        (Kind::Pod, ApiResource::erase::<Pod>(&())),
    ] {
        let api = Api::namespaced_with(client.clone(), namespace, &resource);
        let params = WatchParams::default().labels(&format!("app={WEB}"));
        let recorder = log.clone();
        let see = move |State { version, kind, name, gone, object }| {
            recorder.note(version, Raw::Object { kind, name, gone, object });
        };
        let watch = states::follow(api, kind, params, see).await?;

        let log = log.clone();
        watches.spawn(async move {
            let why = watch.await;
            log.lock().trouble.push(why);
        });
    }
    Ok((log, watches))
}
