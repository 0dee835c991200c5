//! The list-and-watch loop behind every cache of the operator.

use std::{collections::HashSet, fmt::Debug, mem, pin::pin};

use futures::StreamExt as _;
use kube::{
    Api, Resource, ResourceExt as _,
    runtime::{
        utils::Backoff as _,
        watcher::{self, DefaultBackoff, Error, Event, watcher},
    },
};
use serde::de::DeserializeOwned;
use tokio::time::Instant;

/// The time after which the server ends each watch, so that a quiet watch can be told from a dead
/// connection. If kube hears nothing for five seconds more, it resumes on a new connection.
const WATCH_SECONDS: u32 = 45;

/// Identifies an object of a known kind.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct ObjectName {
    /// Empty for an object that is not in a namespace, such as a Node.
    pub namespace: String,
    pub name: String,
}

pub type ObjectNames = HashSet<ObjectName>;

/// A store that a watch keeps up to date.
pub trait Cache<K> {
    /// Stores an object that was listed, added or modified.
    fn put(&mut self, object: K);
    fn remove(&mut self, object: &K);
    /// Called when the first page of a list has arrived. The watch will report every later change.
    fn list_started(&mut self) {}
    /// Called when a list is complete. Objects that are not in `listed` were deleted while no watch
    /// was running.
    fn retain(&mut self, listed: &ObjectNames);
    /// Called when a request fails. The watch continues after the future completes.
    fn failed(&mut self, error: Error) -> impl Future<Output = Recovery> + Send;
}

/// How a watch continues after an error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Recovery {
    /// Resume from the last resourceVersion, after a back-off.
    Resume,
    /// List again at once.
    Relist,
}

/// Keeps `cache` up to date with the objects of `api` until the future is dropped.
pub async fn watch<K>(api: Api<K>, config: watcher::Config, mut cache: impl Cache<K>)
where
    K: Resource + Clone + DeserializeOwned + Debug + Send + 'static,
{
    let config = config.timeout(WATCH_SECONDS);
    // kube resets its own back-off with each list, so it never slows a list that keeps failing.
    let mut backoff = DefaultBackoff::default();
    loop {
        let mut events = pin!(watcher(api.clone(), config.clone()));
        let mut listed = ObjectNames::new();
        while let Some(event) = events.next().await {
            if matches!(event, Ok(Event::Apply(_) | Event::Delete(_))) {
                backoff.reset();
            }
            let is_first_page =
                listed.is_empty() && matches!(event, Ok(Event::InitApply(_) | Event::InitDone));
            if is_first_page {
                cache.list_started();
            }

            match event {
                Ok(Event::Init) => listed.clear(),
                Ok(Event::InitApply(object)) => {
                    let namespace = object.namespace().unwrap_or_default();
                    listed.insert(ObjectName { namespace, name: object.name_any() });
                    cache.put(object);
                }
                Ok(Event::InitDone) => cache.retain(&mem::take(&mut listed)),
                Ok(Event::Apply(object)) => cache.put(object),
                Ok(Event::Delete(object)) => cache.remove(&object),
                Err(error) => {
                    if cache.failed(error).await == Recovery::Relist {
                        break;
                    }
                    let wait = backoff.next().unwrap_or_default();
                    #[expect(
                        clippy::disallowed_methods,
                        reason = "the back-off after a failed list"
                    )]
                    tokio::time::sleep_until(Instant::now() + wait).await;
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use k8s_openapi::api::core::v1::ConfigMap;
    use rstest::rstest;
    use serde_json::json;

    use super::*;
    use crate::cluster::{
        ServerClock, build_client_with_transport,
        fake::{Scripted, Server},
    };

    impl Cache<ConfigMap> for &mut ObjectNames {
        fn put(&mut self, _: ConfigMap) {}

        fn remove(&mut self, _: &ConfigMap) {}

        fn retain(&mut self, listed: &ObjectNames) {
            self.clone_from(listed);
        }

        async fn failed(&mut self, _: Error) -> Recovery {
            Recovery::Resume
        }
    }

    fn page(name: &str, next: &str) -> Scripted {
        let metadata = json!({ "resourceVersion": "1", "continue": next });
        Scripted::ok(&json!({ "metadata": metadata, "items": [{ "metadata": { "name": name } }] }))
    }

    fn refused(status: u16, retry_after: Option<&str>) -> Scripted {
        let answer = Scripted::Response(status, Vec::new(), "try again later".to_owned());
        match retry_after {
            Some(wait) => answer.with_header("retry-after", wait),
            None => answer,
        }
    }

    /// Watches for `seconds` of virtual time. Returns the requests and the number of listed
    /// objects.
    async fn watched(answers: Vec<Scripted>, seconds: u64) -> (Vec<&'static str>, usize) {
        let server = Server::answering(answers);
        let served = server.clone();
        let send = tower::service_fn(move |request| served.clone().serve(request));
        let config = kube::Config::new("https://api.example".parse().unwrap());
        let api =
            Api::<ConfigMap>::all(build_client_with_transport(&config, &ServerClock::new(), send));

        let mut listed = ObjectNames::new();
        let watching = watch(api, watcher::Config::default(), &mut listed);
        tokio::time::timeout(Duration::from_secs(seconds), watching).await.unwrap_err();

        let requests = server.requests().into_iter().map(|request| {
            let has_param = |name: &&str| request.query.iter().any(|param| param.starts_with(name));
            ["watch", "continue"].into_iter().find(has_param).unwrap_or("list")
        });
        (requests.collect(), listed.len())
    }

    #[rstest]
    #[case::backs_off(None, 3..=6)]
    #[case::obeys_retry_after(Some("20"), 2..=2)]
    #[tokio::test(start_paused = true)]
    async fn a_list_that_keeps_failing_slows_down(
        #[case] retry_after: Option<&str>,
        #[case] expected: std::ops::RangeInclusive<usize>,
    ) {
        let (requests, _) = watched(vec![refused(429, retry_after); 50], 30).await;
        assert!(expected.contains(&requests.len()), "{requests:?}");
    }

    #[rstest]
    #[case::not_before_its_time(429, Some("8"), 15, &["list", "continue", "continue"], 0)]
    #[case::throttled(
        429, Some("8"), 17, &["list", "continue", "continue", "continue", "watch"], 2
    )]
    #[case::unavailable(503, None, 17, &["list", "continue", "continue", "continue", "watch"], 2)]
    #[tokio::test(start_paused = true)]
    async fn only_the_refused_page_is_repeated(
        #[case] status: u16,
        #[case] retry_after: Option<&str>,
        #[case] seconds: u64,
        #[case] requests: &[&str],
        #[case] listed: usize,
    ) {
        let refusal = refused(status, retry_after);
        let answers = vec![page("a", "next"), refusal.clone(), refusal, page("b", "")];
        assert_eq!(watched(answers, seconds).await, (requests.to_vec(), listed));
    }

    #[tokio::test(start_paused = true)]
    async fn an_expired_page_starts_the_list_again() {
        let answers = vec![page("a", "next"), refused(410, None), page("b", "")];
        assert_eq!(watched(answers, 5).await, (vec!["list", "continue", "list", "watch"], 1));
    }
}
