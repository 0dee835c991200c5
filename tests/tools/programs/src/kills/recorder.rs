//! Watches the namespace and records the history of its objects.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Debug,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use belay_api::{
    NamedValue as _, Release, Rollback, conditions::find, names::PAUSE_FIELD_MANAGER,
    release::Verdict,
};
use belay_suite::keda;
use futures::StreamExt as _;
use k8s_openapi::api::apps::v1::Deployment;
use kube::{
    Api, Client, Resource, ResourceExt as _,
    api::{DynamicObject, ListParams},
    runtime::{WatchStreamExt as _, watcher},
};
use serde::de::DeserializeOwned;

#[derive(Debug, Clone)]
pub(super) struct Recorder(Arc<Mutex<Seen>>);

#[derive(Debug, Default)]
pub(super) struct Seen {
    /// The images that each workload had, in order.
    pub(super) images: BTreeMap<String, Vec<String>>,
    /// The last state of each Release by name, including pruned ones.
    pub(super) releases: BTreeMap<String, Release>,
    /// The last state of each Rollback by name, including deleted ones.
    pub(super) rollbacks: BTreeMap<String, Rollback>,
    /// Releases that were judged healthy after they had failed.
    pub(super) undecided: BTreeSet<String>,
}

impl Recorder {
    /// Starts watching a namespace. The watches end with the runtime.
    pub(super) fn open(client: &Client, namespace: &str) -> Self {
        let recorder = Self(Arc::default());
        recorder.follow(client, namespace, |seen, workload: Deployment| {
            let pod = workload.spec.as_ref().and_then(|spec| spec.template.spec.as_ref());
            let image = pod.and_then(|pod| pod.containers.first()?.image.clone());
            let all = seen.images.entry(workload.name_any()).or_default();
            if let Some(image) = image.filter(|image| all.last() != Some(image)) {
                all.push(image);
            }
        });
        recorder.follow(client, namespace, |seen, release: Release| {
            let name = release.name_any();
            let before = seen.releases.get(&name).and_then(verdict);
            let now = verdict(&release);
            if before == Some(Verdict::Failed) && now == Some(Verdict::Healthy) {
                seen.undecided.insert(name.clone());
            }
            seen.releases.insert(name, release);
        });
        recorder.follow(client, namespace, |seen, rollback: Rollback| {
            seen.rollbacks.insert(rollback.name_any(), rollback);
        });
        recorder
    }

    fn follow<K>(&self, client: &Client, namespace: &str, see: fn(&mut Seen, K))
    where
        K: Resource<Scope = kube::core::NamespaceResourceScope>
            + Clone
            + Debug
            + DeserializeOwned
            + Send
            + 'static,
        K::DynamicType: Default,
    {
        let api: Api<K> = Api::namespaced(client.clone(), namespace);
        let recorder = self.clone();
        tokio::spawn(async move {
            let events = watcher(api, watcher::Config::default()).default_backoff();
            let mut objects = std::pin::pin!(events.applied_objects());
            while let Some(object) = objects.next().await {
                // The watcher retries after an error.
                if let Ok(object) = object {
                    see(&mut recorder.lock(), object);
                }
            }
        });
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Seen> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Seen {
    pub(super) fn release(&self, target: &str, tag: &str) -> Option<&Release> {
        self.releases.values().find(|release| {
            let config = release.config();
            config.target_name == target
                && config.revisions.iter().any(|revision| revision.id == tag)
        })
    }
}

/// The verdict of a Release's last activation.
pub(super) fn verdict(release: &Release) -> Option<Verdict> {
    let last = release.status.as_ref()?.activations.last()?;
    last.verdict.as_ref().and_then(belay_api::Open::known)
}

pub(super) fn is_true(
    conditions: &[k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition],
    kind: &str,
) -> bool {
    find(conditions, kind).is_some_and(|condition| {
        condition.status == belay_api::conditions::ConditionStatus::True.as_str()
    })
}

/// The ScaledObjects in a namespace that the operator has paused.
pub(super) async fn held(client: &Client, namespace: &str) -> kube::Result<Vec<String>> {
    let resource = keda::Kind::ScaledObject.resource();
    let api: Api<DynamicObject> = Api::namespaced_with(client.clone(), namespace, &resource);
    let all = api.list(&ListParams::default()).await?;
    let is_held = |object: &&DynamicObject| {
        let mut entries = object.managed_fields().iter();
        entries.any(|entry| entry.manager.as_deref() == Some(PAUSE_FIELD_MANAGER))
    };
    Ok(all.items.iter().filter(is_held).map(kube::ResourceExt::name_any).collect())
}
