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
use crate::cluster::watch::{Cache, ObjectNames, Recovery, watch};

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
        unfinished_list: Some(Vec::new()),
        backoff: DefaultBackoff::default(),
    };
    watch(api, watcher::Config::default().labels(selector), updater).await;
}

struct CacheUpdater<'a, K> {
    api: Api<K>,
    selector: &'a str,
    cache: &'a PodCache,
    /// Buffers a list until it is complete, so that no rollout is judged by only some of its pods.
    unfinished_list: Option<Vec<K>>,
    backoff: DefaultBackoff,
}

impl<K: Watched + Clone + DeserializeOwned + fmt::Debug + Send> Cache<K> for CacheUpdater<'_, K> {
    fn put(&mut self, object: K) {
        match &mut self.unfinished_list {
            Some(unfinished_list) => unfinished_list.push(object),
            None => self.cache.put(&object),
        }
    }

    fn remove(&mut self, object: &K) {
        self.cache.remove(object);
    }

    /// Hands the complete list to the cache. It replaces everything, so the names are not needed.
    fn retain(&mut self, _: &ObjectNames) {
        if let Some(unfinished_list) = self.unfinished_list.take() {
            self.cache.replace_all(&unfinished_list);
        }
    }

    async fn failed(&mut self, error: watcher::Error) -> Recovery {
        self.unfinished_list = Some(Vec::new());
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
