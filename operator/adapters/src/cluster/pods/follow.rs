//! Keeps the view of one kind of object up to date.

use std::{fmt, time::Duration};

use kube::{
    Api,
    api::ListParams,
    runtime::watcher::{self, DefaultBackoff},
};
use serde::de::DeserializeOwned;
use tokio::time::Instant;

use super::view::{View, Watched};
use crate::cluster::watch::{Cache, Names, Recovery, watch};

/// The interval between lists when the operator has no permission to watch.
const POLL_INTERVAL: Duration = Duration::from_secs(10);
/// The watch is retried after this many lists, in case the permission has been granted.
const POLLS_BEFORE_WATCH: u32 = 30;

/// Watches the objects that match `selector` until the future is dropped.
///
/// Every error leads to a new list. A list shows at once whether the objects can be read again,
/// whereas a resumed watch is silent until something changes.
pub(super) async fn follow<K>(api: Api<K>, selector: &str, view: &View)
where
    K: Watched + Clone + DeserializeOwned + fmt::Debug + Send + 'static,
{
    let cache = Follower {
        api: api.clone(),
        selector,
        view,
        listing: Some(Vec::new()),
        waits: DefaultBackoff::default(),
    };
    watch(api, watcher::Config::default().labels(selector), cache).await;
}

struct Follower<'a, K> {
    api: Api<K>,
    selector: &'a str,
    view: &'a View,
    /// Buffers a list until it is complete, so that no rollout is judged by only some of its pods.
    listing: Option<Vec<K>>,
    waits: DefaultBackoff,
}

impl<K: Watched + Clone + DeserializeOwned + fmt::Debug + Send> Cache<K> for Follower<'_, K> {
    fn put(&mut self, object: K) {
        match &mut self.listing {
            Some(listing) => listing.push(object),
            None => self.view.applied(&object),
        }
    }

    fn remove(&mut self, object: &K) {
        self.view.deleted(object);
    }

    fn retain(&mut self, _: &Names) {
        if let Some(listing) = self.listing.take() {
            self.view.listed(&listing);
        }
    }

    async fn failed(&mut self, error: watcher::Error) -> Recovery {
        self.listing = Some(Vec::new());
        match &error {
            watcher::Error::InitialListFailed(error) => self.view.failed::<K>(why::<K>(error)),
            watcher::Error::WatchStartFailed(kube::Error::Api(status)) if status.code == 403 => {
                poll(&self.api, self.selector, self.view).await;
                return Recovery::Relist;
            }
            _ => {}
        }
        #[expect(clippy::disallowed_methods, reason = "the wait after a watch that failed")]
        tokio::time::sleep_until(Instant::now() + self.waits.next().unwrap_or(POLL_INTERVAL)).await;
        Recovery::Relist
    }
}

/// Lists periodically, and returns when it is time to retry the watch.
async fn poll<K>(api: &Api<K>, selector: &str, view: &View)
where
    K: Watched + Clone + DeserializeOwned + fmt::Debug,
{
    let plural = K::PLURAL;
    view.set_limitation::<K>(Some(format!(
        "the operator has no right to watch {plural}, and lists them every {} s",
        POLL_INTERVAL.as_secs()
    )));
    let params = ListParams::default().labels(selector);
    for _ in 0..POLLS_BEFORE_WATCH {
        #[expect(clippy::disallowed_methods, reason = "the wait after a watch that failed")]
        tokio::time::sleep_until(Instant::now() + POLL_INTERVAL).await;
        match api.list(&params).await {
            Ok(list) => view.listed(&list.items),
            Err(error) => view.failed::<K>(why::<K>(&error)),
        }
    }
    view.set_limitation::<K>(None);
}

fn why<K: Watched>(error: &kube::Error) -> String {
    let plural = K::PLURAL;
    match error {
        kube::Error::Api(status) => {
            format!("list {plural}: the API server answered {}: {}", status.code, status.message)
        }
        error => format!("list {plural}: {error}"),
    }
}
