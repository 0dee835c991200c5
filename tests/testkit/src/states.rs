//! Follows every state of objects. A watch omits no event, and all kinds share etcd's revision
//! counter, so the events of several watches can be ordered.

use std::{convert::Infallible, fmt::Debug};

use anyhow::{Context as _, Result, bail};
use futures::StreamExt as _;
use kube::{
    Api, ResourceExt as _,
    api::{DynamicObject, ListParams, WatchEvent, WatchParams},
};
use serde_json::Value;

/// Parses a resourceVersion as a number, so that it can be ordered.
pub fn version(text: Option<&str>) -> Result<u64> {
    let text = text.unwrap_or_default();
    text.parse().with_context(|| format!("the resourceVersion {text:?} is no number"))
}

/// A state of an object, whose kind is one of `K`.
#[derive(Debug, Clone)]
pub struct State<K> {
    /// The etcd revision. Unlike arrival times, revisions are comparable across kinds.
    pub version: u64,
    pub kind: K,
    pub name: String,
    /// Whether this event deleted the object.
    pub gone: bool,
    pub object: Value,
}

/// Returns a future that calls `see` with every state from now on. It ends only on an error, and
/// then returns the error's message.
pub async fn follow<K: Copy + Debug>(
    api: Api<DynamicObject>,
    kind: K,
    params: WatchParams,
    mut see: impl FnMut(State<K>),
) -> Result<impl Future<Output = String>> {
    let list = api.list(&ListParams::default().limit(1)).await.context("list")?;
    let mut from = list.metadata.resource_version.unwrap_or_default();

    let watch = async move {
        // Each watch resumes where the server ended the previous one.
        loop {
            let mut events = api.watch(&params, &from).await.context("begin")?.boxed();
            while let Some(event) = events.next().await {
                let (gone, object) = match event.context("read an event")? {
                    WatchEvent::Added(object) | WatchEvent::Modified(object) => (false, object),
                    WatchEvent::Deleted(object) => (true, object),
                    WatchEvent::Bookmark(bookmark) => {
                        from = bookmark.metadata.resource_version;
                        continue;
                    }
                    WatchEvent::Error(status) => bail!("the API server says {status:?}"),
                };

                from = object.resource_version().unwrap_or_default();
                let version = version(Some(&from))?;
                let name = object.name_any();
                see(State { version, kind, name, gone, object: serde_json::to_value(object)? });
            }
        }
    };
    Ok(async move {
        let Err(error): Result<Infallible> = watch.await;
        format!("the watch of {kind:?}: {error:#}")
    })
}
