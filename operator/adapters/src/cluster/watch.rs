//! The list-and-watch loop behind every cache of the operator.
//!
//! kube's `watcher` does not say at which resourceVersion a list was made. The stores need that to
//! tell whether the answer to a write is older or newer than the list. Nor does it say which object
//! it could not read.

use std::{fmt::Debug, future::pending, marker::PhantomData, pin::pin, time::Duration};

use belay_connect::not_found;
use futures::StreamExt as _;
use kube::{
    Api, Client, Resource,
    api::{ListParams, ObjectMeta, WatchParams},
    core::{Request, Status},
    runtime::{
        utils::Backoff as _,
        watcher::{DefaultBackoff, Error},
    },
};
use serde::de::DeserializeOwned;
use tokio::time::{Instant, timeout};

pub use super::unreadable::Unreadable;
use super::{
    unreadable::{Page, Parsed, parse_page},
    watch_events::{Event, read_events},
};

/// The time after which the server ends each watch, so that a quiet watch can be told from a dead
/// connection.
const WATCH_SECONDS: u32 = 45;
/// After this much silence, the watch resumes on a new connection.
const MAX_SILENCE: Duration = Duration::from_secs(WATCH_SECONDS as u64 + 5);
/// A watch that has not failed after this time works, even if it has had no event.
const TIME_TO_FAIL: Duration = Duration::from_secs(5);
/// A 410 this soon after a list shows that the list has not helped.
const SOON_AFTER_LIST: Duration = Duration::from_secs(10);

/// A store that a watch keeps up to date.
pub trait Cache<K>: Send {
    /// Called before the first page of a list is requested. That list may never end.
    fn list_requested(&mut self);
    /// Stores an object of the list that has this resourceVersion.
    fn listed(&mut self, object: K, list_version: &str);
    /// Called when a list is complete. The watch will report every later change.
    fn list_ended(&mut self, list_version: &str);
    /// Stores an object that was added or modified.
    fn changed(&mut self, object: K);
    fn deleted(&mut self, object: &K);
    /// Takes an object that cannot be read, in place of one of the three calls above. A cache that
    /// is useless without it returns the error, which fails the list or the watch.
    fn unreadable(&mut self, object: Unreadable, _seen: Seen) -> serde_json::Result<()> {
        Err(object.error)
    }
    /// Called when a request fails. The watch continues after the future completes.
    fn failed(&mut self, error: Error) -> impl Future<Output = Recovery> + Send;
    /// Called whenever a watch has shown that it works. A list does not show that, and neither does
    /// a watch that fails as soon as it is open.
    fn watch_works(&mut self) {}

    /// Completes if the cache needs a new list. It is awaited only while the watch waits for the
    /// server, and is dropped whenever the server has sent something.
    fn wants_list(&mut self) -> impl Future<Output = ()> + Send {
        pending()
    }
}

/// Where an object was seen.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Seen {
    Listed,
    Changed,
    Deleted,
}

/// How a watch continues after an error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Recovery {
    /// Resume from the last resourceVersion after a back-off, or list again if it has expired.
    Resume,
    /// List again at once.
    Relist,
}

/// Keeps `cache` up to date with the objects of `api` until the future is dropped. `params` has the
/// page size and the label selector.
pub async fn watch<K>(api: Api<K>, params: ListParams, cache: impl Cache<K>)
where
    K: Resource + Clone + DeserializeOwned + Debug + Send + 'static,
{
    let requests = Request::new(api.resource_url());
    let client = api.into_client();
    let backoff = DefaultBackoff::default();
    let mut watcher =
        Watcher { client, requests, params, cache, version: None, backoff, kind: PhantomData };
    // Whether a 410 has caused the last list.
    let mut had_expired = false;
    let mut list_ended = Instant::now();

    loop {
        let result = if let Some(version) = watcher.version.clone() {
            watcher.follow(&version).await
        } else {
            let result = watcher.list().await;
            list_ended = Instant::now();
            result
        };
        let Err(error) = result else { continue };

        let has_expired = is_expired(&error);
        let is_repeated = had_expired && list_ended.elapsed() < SOON_AFTER_LIST;
        let recovery = watcher.cache.failed(error).await;
        if has_expired || recovery == Recovery::Relist {
            watcher.version = None;
            had_expired = has_expired;
        }

        let lists_at_once = recovery == Recovery::Relist || (has_expired && !is_repeated);
        if !lists_at_once {
            let wait = watcher.backoff.next().unwrap_or_default();
            #[expect(clippy::disallowed_methods, reason = "the back-off after a failed request")]
            tokio::time::sleep_until(Instant::now() + wait).await;
        }
    }
}

struct Watcher<K, C> {
    client: Client,
    requests: Request,
    kind: PhantomData<fn() -> K>,
    params: ListParams,
    cache: C,
    /// Where the watch resumes, or `None` if a list is due.
    version: Option<String>,
    /// Only an event resets it, so that it also slows down lists whose watches keep failing.
    backoff: DefaultBackoff,
}

impl<K, C> Watcher<K, C>
where
    K: Resource + Clone + DeserializeOwned + Debug + Send + 'static,
    C: Cache<K>,
{
    /// Lists all pages.
    async fn list(&mut self) -> Result<(), Error> {
        self.cache.list_requested();

        let failed = |error| Error::InitialListFailed(kube::Error::SerdeError(error));
        let mut params = self.params.clone();
        loop {
            let page = self.read_page(&params).await.map_err(Error::InitialListFailed)?;
            // All pages of a list have the same resourceVersion.
            let version = page.metadata.resource_version.filter(|version| !version.is_empty());
            let version = version.ok_or(Error::NoResourceVersion)?;
            for item in page.items.unwrap_or_default() {
                match item {
                    Ok(object) => self.cache.listed(object, &version),
                    Err(object) => self.cache.unreadable(*object, Seen::Listed).map_err(failed)?,
                }
            }

            params.continue_token = page.metadata.continue_.filter(|token| !token.is_empty());
            if params.continue_token.is_none() {
                self.cache.list_ended(&version);
                self.version = Some(version);
                return Ok(());
            }
        }
    }

    async fn read_page(&mut self, params: &ListParams) -> kube::Result<Page<Parsed<K>>> {
        let request = self.requests.list(params).map_err(kube::Error::BuildRequest)?;
        let text = self.client.request_text(request).await?;
        parse_page(&text).map_err(kube::Error::SerdeError)
    }

    /// Follows one watch until it ends or falls silent, or until the cache wants a list.
    async fn follow(&mut self, version: &str) -> Result<(), Error> {
        let params = WatchParams {
            label_selector: self.params.label_selector.clone(),
            ..WatchParams::default().timeout(WATCH_SECONDS)
        };
        let request = self.requests.watch(&params, version).map_err(kube::Error::BuildRequest);
        let request = request.map_err(Error::WatchStartFailed)?;
        let client = self.client.clone();
        let Some(body) = self.unless_list_is_wanted(client.request_stream(request)).await else {
            return Ok(());
        };
        let mut events = pin!(read_events(body.map_err(Error::WatchStartFailed)?));

        let mut patience = TIME_TO_FAIL;
        while let Some(next) = self.unless_list_is_wanted(timeout(patience, events.next())).await {
            patience = match next {
                Ok(Some(event)) => {
                    self.handle(event.map_err(Error::WatchFailed)?)?;
                    MAX_SILENCE
                }
                Ok(None) => {
                    self.cache.watch_works();
                    break;
                }
                Err(_) if patience == TIME_TO_FAIL => MAX_SILENCE.saturating_sub(TIME_TO_FAIL),
                Err(_) => break,
            };
            self.cache.watch_works();
        }
        Ok(())
    }

    fn handle(&mut self, event: Event<K>) -> Result<(), Error> {
        match event {
            Event::Changed(object) => self.deliver(object, Seen::Changed),
            Event::Deleted(object) => self.deliver(object, Seen::Deleted),
            Event::Bookmark(version) => {
                self.version = Some(version);
                Ok(())
            }
            Event::Error(status) => Err(Error::WatchError(status)),
        }
    }

    /// Hands the object of an event to the cache.
    fn deliver(&mut self, object: Parsed<K>, seen: Seen) -> Result<(), Error> {
        let failed = |error| Error::WatchFailed(kube::Error::SerdeError(error));
        match object {
            Ok(object) => {
                self.advance_to(object.meta())?;
                if seen == Seen::Deleted {
                    self.cache.deleted(&object);
                } else {
                    self.cache.changed(object);
                }
                Ok(())
            }
            Err(object) => {
                self.advance_to(&object.metadata)?;
                self.cache.unreadable(*object, seen).map_err(failed)
            }
        }
    }

    async fn unless_list_is_wanted<T>(&mut self, response: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            () = self.cache.wants_list() => {
                self.version = None;
                None
            }
            response = response => Some(response),
        }
    }

    fn advance_to(&mut self, metadata: &ObjectMeta) -> Result<(), Error> {
        // Without the event's resourceVersion, the watch cannot resume, and a list is due.
        self.version = metadata.resource_version.clone().filter(|version| !version.is_empty());
        if self.version.is_none() {
            return Err(Error::NoResourceVersion);
        }
        self.backoff.reset();
        Ok(())
    }
}

/// The answer with which the API server has refused a list or ended a watch.
fn answer_in(error: &Error) -> Option<&Status> {
    match error {
        Error::InitialListFailed(kube::Error::Api(status))
        | Error::WatchStartFailed(kube::Error::Api(status))
        | Error::WatchFailed(kube::Error::Api(status))
        | Error::WatchError(status) => Some(status),
        _ => None,
    }
}

/// The HTTP status with which the API server has refused a list or ended a watch. A 404 counts only
/// if it says that the kind is not served, which a proxy's page does not.
pub fn http_status(error: &Error) -> Option<u16> {
    let status = answer_in(error)?;
    (status.code != 404 || not_found::is_unserved(status)).then_some(status.code)
}

/// Whether the API server no longer has the resourceVersion that was asked for.
fn is_expired(error: &Error) -> bool {
    http_status(error) == Some(410)
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::core::v1::ConfigMap;
    use rstest::rstest;
    use serde_json::json;

    use super::*;
    use crate::cluster::{
        ServerClock, build_client_with_transport,
        fake::{Scripted, Server, refusal},
    };

    /// Counts the objects of the last complete list.
    #[derive(Default)]
    struct Counter {
        so_far: usize,
        listed: usize,
        /// What the watch has delivered, apart from the readable objects of lists.
        others: Vec<String>,
        has_watch_worked: bool,
    }

    impl Cache<ConfigMap> for &mut Counter {
        fn list_requested(&mut self) {
            self.so_far = 0;
        }

        fn listed(&mut self, _: ConfigMap, list_version: &str) {
            assert_eq!(list_version, "1");
            self.so_far += 1;
        }

        fn list_ended(&mut self, _: &str) {
            self.listed = self.so_far;
        }

        fn changed(&mut self, object: ConfigMap) {
            self.others.extend(object.metadata.name);
        }

        fn unreadable(&mut self, object: Unreadable, seen: Seen) -> serde_json::Result<()> {
            let name = object.metadata.name.as_deref().unwrap();
            self.others.push(format!("{seen:?} {name}: {}", object.describe()));
            Ok(())
        }

        fn deleted(&mut self, _: &ConfigMap) {}

        fn watch_works(&mut self) {
            self.has_watch_worked = true;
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

    fn api_of(server: &Server) -> Api<ConfigMap> {
        let served = server.clone();
        let send = tower::service_fn(move |request| served.clone().serve(request));
        let config = kube::Config::new("https://api.example".parse().unwrap());
        Api::all(build_client_with_transport(&config, &ServerClock::new(), send))
    }

    /// Watches for some virtual time. Returns the requests and the number of listed objects.
    async fn watched(answers: Vec<Scripted>, duration: Duration) -> (Vec<&'static str>, usize) {
        let server = Server::answering(answers);
        let api = api_of(&server);

        let mut counter = Counter::default();
        let watching = watch(api, ListParams::default().limit(1), &mut counter);
        timeout(duration, watching).await.unwrap_err();

        let requests = server.requests().into_iter().map(|request| {
            let has_param = |name: &&str| request.query.iter().any(|param| param.starts_with(name));
            ["watch", "continue"].into_iter().find(has_param).unwrap_or("list")
        });
        (requests.collect(), counter.listed)
    }

    #[tokio::test(start_paused = true)]
    async fn an_unreadable_object_stops_neither_a_list_nor_a_watch() {
        let good = json!({ "metadata": { "name": "good", "resourceVersion": "3" } });
        let bad = json!({ "metadata": { "name": "bad", "resourceVersion": "2" }, "immutable": 1 });
        let list = json!({ "metadata": { "resourceVersion": "1" }, "items": [bad, good] });
        let events = [("MODIFIED", &bad), ("ADDED", &good), ("DELETED", &bad)]
            .map(|(kind, object)| format!("{}\n", json!({ "type": kind, "object": object })));
        let events = Scripted::Response(200, Vec::new(), events.concat());
        let server = Server::answering([Scripted::ok(&list), events]);

        let mut counter = Counter::default();
        let watching = watch(Api::all(server.client()), ListParams::default(), &mut counter);
        timeout(Duration::from_secs(1), watching).await.unwrap_err();

        let why = "bad: invalid type: integer `1`, expected a boolean";
        let expected = [
            &format!("Listed {why}"),
            &format!("Changed {why}"),
            "good",
            &format!("Deleted {why}"),
        ];
        assert_eq!(counter.others, expected);
        assert_eq!(counter.listed, 1);
        assert!(server.requests()[2].query.contains(&"resourceVersion=2".to_owned()));
    }

    #[tokio::test(start_paused = true)]
    async fn a_deeply_nested_object_is_read_like_any_other() {
        let fields = format!("{}{{}}{}", r#"{"f:a":"#.repeat(5_000), "}".repeat(5_000));
        let deep = json!({ "metadata": {
            "name": "deep", "resourceVersion": "2", "managedFields": [{ "fieldsV1": "FIELDS" }],
        } });
        let list = json!({ "metadata": { "resourceVersion": "1" }, "items": [deep] });
        let answers = [list, json!({ "type": "ADDED", "object": deep })].map(|answer| {
            let text = format!("{answer}\n").replace("\"FIELDS\"", &fields);
            Scripted::Response(200, Vec::new(), text)
                .with_header("content-type", "application/json")
        });

        let mut counter = Counter::default();
        let api = api_of(&Server::answering(answers));
        let watching = watch(api, ListParams::default(), &mut counter);
        timeout(Duration::from_secs(1), watching).await.unwrap_err();

        assert_eq!((counter.listed, counter.others), (1, vec!["deep".to_owned()]));
    }

    #[rstest]
    #[case::refused(refused(403, None), false)]
    #[case::unreadable(Scripted::Response(200, Vec::new(), "[1]\n".to_owned()), false)]
    #[case::without_an_event(Scripted::Response(200, Vec::new(), String::new()), true)]
    #[tokio::test(start_paused = true)]
    async fn only_a_watch_that_does_not_fail_works(#[case] answer: Scripted, #[case] works: bool) {
        let mut counter = Counter::default();
        let api = api_of(&Server::answering([page("a", ""), answer]));
        let watching = watch(api, ListParams::default(), &mut counter);
        timeout(Duration::from_secs(30), watching).await.unwrap_err();

        assert_eq!((counter.listed, counter.has_watch_worked), (1, works));
    }

    #[rstest]
    #[case::no_crd("404 page not found", Some(404))]
    #[case::of_a_proxy("<html>Not Found</html>", None)]
    fn only_the_api_servers_404_says_that_a_kind_is_missing(
        #[case] page: &str,
        #[case] expected: Option<u16>,
    ) {
        let status = Status::failure(page, "").with_code(404).boxed();
        assert_eq!(http_status(&Error::InitialListFailed(kube::Error::Api(status))), expected);
    }

    #[rstest]
    #[case::backs_off(None, 3..=6)]
    #[case::obeys_retry_after(Some("20"), 2..=2)]
    #[tokio::test(start_paused = true)]
    async fn a_list_that_keeps_failing_slows_down(
        #[case] retry_after: Option<&str>,
        #[case] expected: std::ops::RangeInclusive<usize>,
    ) {
        let (requests, _) =
            watched(vec![refused(429, retry_after); 50], Duration::from_secs(30)).await;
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
        assert_eq!(
            watched(answers, Duration::from_secs(seconds)).await,
            (requests.to_vec(), listed)
        );
    }

    #[tokio::test(start_paused = true)]
    async fn an_expired_page_starts_the_list_again() {
        let answers = vec![page("a", "next"), refused(410, None), page("b", "")];
        assert_eq!(
            watched(answers, Duration::from_secs(5)).await,
            (vec!["list", "continue", "list", "watch"], 1)
        );
    }

    #[rstest]
    #[case::at_once(1, 100, &["list", "watch", "list", "watch"])]
    #[case::not_twice_in_a_row(2, 100, &["list", "watch", "list", "watch"])]
    #[case::after_a_back_off(2, 2_000, &["list", "watch", "list", "watch", "list", "watch"])]
    #[tokio::test(start_paused = true)]
    async fn a_watch_that_has_expired_lists_again(
        #[case] times: usize,
        #[case] milliseconds: u64,
        #[case] requests: &[&str],
        #[values(false, true)] as_event: bool,
    ) {
        let status = refusal(410, "Expired", "too old resource version", json!({}));
        let event = format!("{}\n", json!({ "type": "ERROR", "object": status }));
        let expired = if as_event {
            Scripted::Response(200, Vec::new(), event)
        } else {
            Scripted::with_status(410, &status)
        };
        let mut answers = vec![page("a", "")];
        for _ in 0..times {
            answers.extend([expired.clone(), page("a", "")]);
        }

        assert_eq!(watched(answers, Duration::from_millis(milliseconds)).await.0, requests);
    }
}
