//! The list-and-watch loop behind every cache of the operator.

use std::{collections::HashSet, fmt::Debug, mem, pin::pin};

use futures::StreamExt as _;
use kube::{
    Api, Resource, ResourceExt as _,
    runtime::{
        WatchStreamExt as _,
        watcher::{self, Error, Event, watcher},
    },
};
use serde::de::DeserializeOwned;

/// Namespaces and names of objects.
pub type Names = HashSet<(String, String)>;

/// What a watch keeps up to date.
pub trait Cache<K> {
    /// An object was listed, added or changed.
    fn put(&mut self, object: K);
    /// An object was deleted.
    fn remove(&mut self, object: &K);
    /// A list has ended. Objects that it did not name were deleted while nobody watched.
    fn retain(&mut self, listed: &Names);
    /// A request failed. The watch goes on once this has returned.
    fn failed(&mut self, error: Error) -> impl Future<Output = Recovery> + Send;
}

/// How a watch goes on after an error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Recovery {
    /// Where it was, after a back-off.
    Resume,
    /// With a new list, at once.
    Relist,
}

/// Follows all objects that `api` shows, for as long as it is polled.
pub async fn watch<K>(api: Api<K>, config: watcher::Config, mut cache: impl Cache<K>)
where
    K: Resource + Clone + DeserializeOwned + Debug + Send + 'static,
{
    loop {
        let mut events = pin!(watcher(api.clone(), config.clone()).default_backoff());
        let mut listed = Names::new();
        while let Some(event) = events.next().await {
            match event {
                Ok(Event::Init) => listed.clear(),
                Ok(Event::InitApply(object)) => {
                    listed.insert((object.namespace().unwrap_or_default(), object.name_any()));
                    cache.put(object);
                }
                Ok(Event::InitDone) => cache.retain(&mem::take(&mut listed)),
                Ok(Event::Apply(object)) => cache.put(object),
                Ok(Event::Delete(object)) => cache.remove(&object),
                Err(error) => {
                    if cache.failed(error).await == Recovery::Relist {
                        break;
                    }
                }
            }
        }
    }
}
