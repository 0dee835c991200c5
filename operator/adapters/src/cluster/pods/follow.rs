//! Keeps one kind of object in a [`PodCache`] up to date.

use std::{fmt, time::Duration};

use kube::{
    Api,
    api::ListParams,
    runtime::watcher::{self, DefaultBackoff},
};
use serde::de::DeserializeOwned;
use tokio::time::Instant;

use super::cache::{PodCache, Watched};
use crate::cluster::watch::{Cache, Recovery, watch};

const PAGE_SIZE: u32 = 500;
/// The interval between lists when the operator has no permission to watch.
const POLL_INTERVAL: Duration = Duration::from_secs(10);
/// The watch is retried after this many lists, in case the permission has been granted.
const POLLS_BEFORE_WATCH: u32 = 30;

/// Watches the objects that match `selector` until the future is dropped.
///
/// Every error leads to a new list. A list shows at once whether the objects can be read again,
/// whereas a resumed watch is silent until something changes.
pub(super) async fn follow<K>(api: Api<K>, selector: &str, cache: &PodCache)
where
    K: Watched + Clone + DeserializeOwned + fmt::Debug + Send + 'static,
{
    let updater = CacheUpdater {
        api: api.clone(),
        selector,
        cache,
        unfinished_list: Vec::new(),
        backoff: DefaultBackoff::default(),
    };
    watch(api, ListParams::default().labels(selector).limit(PAGE_SIZE), updater).await;
}

struct CacheUpdater<'a, K> {
    api: Api<K>,
    selector: &'a str,
    cache: &'a PodCache,
    /// Buffers a list until it is complete, so that no rollout is judged by only some of its pods.
    unfinished_list: Vec<K>,
    backoff: DefaultBackoff,
}

impl<K: Watched + Clone + DeserializeOwned + fmt::Debug + Send> Cache<K> for CacheUpdater<'_, K> {
    fn list_requested(&mut self) {
        self.unfinished_list.clear();
    }

    fn listed(&mut self, object: K, _list_version: &str) {
        self.unfinished_list.push(object);
    }

    fn list_ended(&mut self, _list_version: &str) {
        self.cache.replace_all(&std::mem::take(&mut self.unfinished_list));
    }

    fn changed(&mut self, object: K) {
        self.cache.put(&object);
    }

    fn deleted(&mut self, object: &K) {
        self.cache.remove(object);
    }

    async fn failed(&mut self, error: watcher::Error) -> Recovery {
        match &error {
            watcher::Error::InitialListFailed(error) => {
                self.cache.mark_unknown::<K>(describe_failure(error));
            }
            watcher::Error::WatchStartFailed(kube::Error::Api(status)) if status.code == 403 => {
                poll(&self.api, self.selector, self.cache).await;
                return Recovery::Relist;
            }
            // The cache stays as it is for now. If the objects cannot be read any more, the next
            // list fails and marks them as unknown.
            _ => {}
        }

        let wait = self.backoff.next().unwrap_or(POLL_INTERVAL);
        #[expect(clippy::disallowed_methods, reason = "the wait after a watch that failed")]
        tokio::time::sleep_until(Instant::now() + wait).await;
        Recovery::Relist
    }
}

/// Lists periodically, and returns when it is time to retry the watch.
async fn poll<K>(api: &Api<K>, selector: &str, cache: &PodCache)
where
    K: Watched + Clone + DeserializeOwned + fmt::Debug,
{
    let plural = K::PLURAL;
    cache.set_limitation::<K>(Some(format!(
        "the operator has no right to watch {plural}, and lists them every {} s",
        POLL_INTERVAL.as_secs()
    )));

    let params = ListParams::default().labels(selector);
    for _ in 0..POLLS_BEFORE_WATCH {
        #[expect(clippy::disallowed_methods, reason = "the interval between two lists")]
        tokio::time::sleep_until(Instant::now() + POLL_INTERVAL).await;
        match api.list(&params).await {
            Ok(list) => cache.replace_all(&list.items),
            Err(error) => cache.mark_unknown::<K>(describe_failure(&error)),
        }
    }

    cache.set_limitation::<K>(None);
}

fn describe_failure(error: &kube::Error) -> String {
    match error {
        kube::Error::Api(status) => {
            format!("the API server answered {}: {}", status.code, status.message)
        }
        error => error.to_string(),
    }
}
