//! Every state of a run's objects, in the order in which the API server stored them.
//!
//! All runs share one watch per kind. A watch omits no event, and all kinds share etcd's revision
//! counter, so the events of several watches can be ordered.

use std::{
    collections::{BTreeMap, HashMap},
    sync::{Mutex, MutexGuard, OnceLock, PoisonError},
};

use anyhow::{Context as _, Result};
use belay_api::{Release, ReleaseTarget, Rollback};
use belay_testkit::{
    cluster::{self, identity::Access},
    wait,
};
use k8s_openapi::api::apps::v1::Deployment;
use kube::{
    Api, Client, Resource,
    api::{ApiResource, DynamicObject, WatchParams},
};
use serde_json::Value;
use tokio::task::JoinSet;

use crate::{keda, operator::World, rollouts, states};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Kind {
    Deployment,
    Release,
    Rollback,
    Target,
    ScaledObject,
}

impl Kind {
    pub(super) const ALL: [Self; 5] =
        [Self::Deployment, Self::Release, Self::Rollback, Self::Target, Self::ScaledObject];

    fn resource(self) -> ApiResource {
        match self {
            Self::Deployment => ApiResource::erase::<Deployment>(&()),
            Self::Release => ApiResource::erase::<Release>(&()),
            Self::Rollback => ApiResource::erase::<Rollback>(&()),
            Self::Target => ApiResource::erase::<ReleaseTarget>(&()),
            Self::ScaledObject => keda::Kind::ScaledObject.resource(),
        }
    }

    pub(super) fn api(self, client: Client, namespace: &str) -> Api<DynamicObject> {
        Api::namespaced_with(client, namespace, &self.resource())
    }

    pub(super) fn plural(self) -> String {
        self.resource().plural
    }
}

pub type Seen = states::State<Kind>;

#[derive(Default)]
struct History {
    all: Vec<Seen>,
    now: Objects,
}

/// The objects of a namespace, as they were last seen.
#[derive(Debug, Default)]
pub(super) struct Objects(BTreeMap<(Kind, String), Value>);

impl Objects {
    pub(super) fn all(&self, kind: Kind) -> impl Iterator<Item = (&str, &Value)> {
        let of_kind = self.0.iter().filter(move |((key_kind, _), _)| *key_kind == kind);
        of_kind.map(|((_, name), object)| (name.as_str(), object))
    }

    /// Returns null if the object does not exist.
    pub(super) fn get(&self, kind: Kind, name: &str) -> &Value {
        self.0.get(&(kind, name.to_owned())).unwrap_or(&Value::Null)
    }
}

/// A condition of an object as `STATUS/REASON`; empty if there is none.
pub(super) fn condition(object: &Value, kind: &str) -> String {
    let mut conditions = object["status"]["conditions"].as_array().into_iter().flatten();
    let Some(condition) = conditions.find(|condition| condition["type"] == kind) else {
        return String::new();
    };
    let part = |key: &str| condition[key].as_str().unwrap_or_default();
    format!("{}/{}", part("status"), part("reason"))
}

/// The history of the objects in all open namespaces.
#[derive(Default)]
pub(super) struct Timeline(Mutex<TimelineState>);

#[derive(Default)]
struct TimelineState {
    open: HashMap<String, History>,
    /// Why the timeline stopped recording.
    broken: Option<String>,
}

impl Timeline {
    /// The timeline of this process. It watches on its own thread, because a test's runtime ends
    /// with the test.
    pub(super) async fn shared() -> Result<&'static Self> {
        static SHARED: tokio::sync::OnceCell<()> = tokio::sync::OnceCell::const_new();
        static TIMELINE: OnceLock<Timeline> = OnceLock::new();
        let timeline = TIMELINE.get_or_init(Self::default);
        SHARED
            .get_or_try_init(|| async {
                let world = World::with_keda().await?;
                let access = world.cluster.admin_access().clone();
                let (begun, begins) = tokio::sync::oneshot::channel();
                std::thread::Builder::new().name("timeline".to_owned()).spawn(move || {
                    let outcome = wait::block_on(watch_all(&access, timeline, begun));
                    let why = match outcome {
                        Ok(Ok(why)) => why,
                        Ok(Err(error)) => format!("{error:#}"),
                        Err(error) => error.to_string(),
                    };
                    timeline.lock().broken = Some(why);
                })?;
                begins.await.context("begin to watch")
            })
            .await?;
        Ok(timeline)
    }

    fn lock(&self) -> MutexGuard<'_, TimelineState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Starts recording a namespace.
    pub(super) fn open(&self, namespace: &str) {
        self.lock().open.insert(namespace.to_owned(), History::default());
    }

    /// Calls `look` with the current objects of a namespace.
    pub(super) fn look<T>(&self, namespace: &str, look: impl FnOnce(&Objects) -> T) -> T {
        let state = self.lock();
        let nothing = Objects::default();
        look(state.open.get(namespace).map_or(&nothing, |history| &history.now))
    }

    /// Returns a namespace's history in order, up to the given object versions. Fails if a watch
    /// has broken or does not deliver them in time.
    pub(super) async fn close(
        &self,
        namespace: &str,
        upto: &[(Kind, String, u64)],
    ) -> Result<Vec<Seen>> {
        wait::until("the watches to catch up", wait::SOON, || async {
            let state = self.lock();
            let seen = state.open.get(namespace).map_or(&[][..], |history| &history.all);
            let behind = upto.iter().find(|(kind, name, version)| {
                !seen.iter().any(|event| {
                    event.kind == *kind && event.name == *name && event.version >= *version
                })
            });
            match (&state.broken, behind) {
                (None, None) => Ok(()),
                (broken, behind) => Err(format!("{behind:?} was not seen; {broken:?}")),
            }
        })
        .await?;

        let mut seen = self.lock().open.remove(namespace).unwrap_or_default().all;
        seen.sort_by_key(|event| event.version);
        Ok(seen)
    }

    fn see(&self, seen: Seen) {
        let namespace = seen.object["metadata"]["namespace"].as_str().unwrap_or_default();
        if let Some(open) = self.lock().open.get_mut(namespace) {
            let key = (seen.kind, seen.name.clone());
            if seen.gone {
                open.now.0.remove(&key);
            } else {
                open.now.0.insert(key, seen.object.clone());
            }
            open.all.push(seen);
        }
    }
}

/// Returns why the first watch ended.
async fn watch_all(
    access: &Access,
    timeline: &'static Timeline,
    begun: tokio::sync::oneshot::Sender<()>,
) -> Result<String> {
    let client = Client::try_from(cluster::config(access)?)?;
    let mut watches = JoinSet::new();
    for kind in Kind::ALL {
        let api = Api::all_with(client.clone(), &kind.resource());
        let see = |seen| timeline.see(seen);
        watches.spawn(states::follow(api, kind, WatchParams::default(), see).await?);
    }

    // The caller may have given up.
    let _ = begun.send(());
    Ok(watches.join_next().await.context("nothing is watched")??)
}

pub(super) fn version(object: &impl Resource) -> Result<u64> {
    rollouts::objects::version(object.meta().resource_version.as_deref())
}
