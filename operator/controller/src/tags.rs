//! Polls the tags of image repositories. Each repository has one task, which lists the tags or
//! reads the digest of a mutable tag. It does so once for each distinct set of credentials, so a
//! tenant sees only what its own credentials allow.

mod hints;
mod subscriptions;

use std::{
    collections::{BTreeMap, HashMap},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use belay_adapters::{
    cluster::ServerClock,
    registry::{
        CredentialResult, Image, OperatorCredentialError, RegistryError, WorkloadCredentials,
    },
};
use belay_api::limits::{ITEM_MESSAGE, clip};
use belay_connect::error_chain;
use belay_engine::{
    Timestamp,
    image::Repository,
    observed::{Fact, SourceAnswer},
    selection::{Pin, Versions},
};
use tokio::{
    sync::Semaphore,
    time::{Instant, sleep, timeout, timeout_at},
};

pub(crate) use self::subscriptions::TagRequest;
use self::subscriptions::{DueRequests, Subscriptions};
use crate::{
    images::{ImageChecker, PullIdentity, describe_failure, log_refused_host},
    key::{Key, TargetId},
    queue::Queue,
};

/// How many lists may be in progress for each registry. A registry that hangs delays no other.
const CONCURRENT_LISTS: usize = 4;
/// The delay before a list, so that targets which subscribe at about the same time, as when the
/// operator starts, share one request.
const DEBOUNCE: Duration = Duration::from_millis(250);
/// If a list has not finished after this long, including its wait for a permit, the previous result
/// counts as out of date.
const OVERDUE_AFTER: Duration = Duration::from_mins(5);

pub(crate) struct TagPoller {
    image_checker: Arc<ImageChecker>,
    clock: ServerClock,
    queue: Queue,
    interval: Duration,
    subscriptions: Mutex<Subscriptions>,
    /// Limits the lists that are in progress, by the registry's host.
    list_permits: Mutex<HashMap<String, Arc<Semaphore>>>,
}

/// The result of a poll, before it is stored with its time.
enum PollAnswer {
    Known(SourceAnswer),
    /// The poll failed. The text says why, for users.
    Unknown(String),
    /// The same, if the cause is that the proxy has refused its password.
    ProxyRefusedPassword(String),
}

impl TagPoller {
    pub(crate) fn new(
        image_checker: Arc<ImageChecker>,
        clock: ServerClock,
        queue: Queue,
        interval: Duration,
    ) -> Self {
        Self {
            image_checker,
            clock,
            queue,
            interval,
            subscriptions: Mutex::default(),
            list_permits: Mutex::default(),
        }
    }

    /// Returns the answer to a request, or `None` until the first list has ended.
    pub(crate) fn answer(&self, request: &TagRequest) -> Option<Fact<SourceAnswer>> {
        self.subscriptions().answer(request)
    }

    /// When the registry last answered a request with a complete list.
    pub(crate) fn last_read(&self, request: &TagRequest) -> Option<Timestamp> {
        self.subscriptions().last_read(request)
    }

    /// Whether the last poll for a request has failed because the proxy refused its password.
    pub(crate) fn is_refused_by_proxy(&self, request: &TagRequest) -> bool {
        self.subscriptions().is_refused_by_proxy(request)
    }

    pub(crate) fn is_followed_by(&self, target: &TargetId) -> bool {
        self.subscriptions().contains(target)
    }

    /// Asks for a poll of one repository, or of all for `None`. Such a hint comes from a webhook,
    /// and lets the poll happen before its regular time.
    pub(crate) fn hint(&self, repository: Option<&Repository>) {
        self.subscriptions().hint(repository);
    }

    fn list_permits(&self, registry: &str) -> Arc<Semaphore> {
        let mut by_registry = self.list_permits.lock().unwrap_or_else(PoisonError::into_inner);
        // Drop the semaphores that no task uses.
        by_registry.retain(|_, permits| Arc::strong_count(permits) > 1);

        let entry = by_registry.entry(registry.to_owned());
        entry.or_insert_with(|| Arc::new(Semaphore::new(CONCURRENT_LISTS))).clone()
    }

    fn subscriptions(&self) -> MutexGuard<'_, Subscriptions> {
        self.subscriptions.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sets what a target follows. The target is queued whenever the answer changes. If nobody
    /// followed the repository before, returns the task that polls it, which the caller must run.
    pub(crate) fn follow(
        self: &Arc<Self>,
        target: &TargetId,
        request: Option<TagRequest>,
    ) -> Option<impl Future<Output = ()> + use<>> {
        let repository = self.subscriptions().subscribe(target, request)?;
        Some(self.clone().poll_tags(repository))
    }

    #[expect(clippy::disallowed_methods, reason = "waits for more targets to join the same poll")]
    async fn poll_tags(self: Arc<Self>, repository: Repository) {
        let mut next_poll = Instant::now();
        loop {
            sleep(DEBOUNCE).await;
            let is_regular_poll = Instant::now() >= next_poll;
            let Some(DueRequests { requests, wake }) =
                self.subscriptions().take_due(&repository, is_regular_poll)
            else {
                return;
            };

            if !requests.is_empty() {
                let permits = self.list_permits(repository.host());
                let started = self.clock.now();
                let mut list = std::pin::pin!(async {
                    let _permit = permits.acquire().await;
                    // The future is boxed, so that the tasks stay small while they wait.
                    Box::pin(self.list_tags(&repository, requests.clone())).await;
                });
                if timeout(OVERDUE_AFTER, &mut list).await.is_err() {
                    self.report_overdue(&requests, started);
                    list.await;
                }
            }

            if is_regular_poll {
                next_poll = Instant::now() + self.interval;
            }
            let hint_due = self.subscriptions().hint_due(&repository);
            let next = hint_due.map_or(next_poll, |due| due.min(next_poll));
            // Wait for the next poll, or for a new request or hint, whichever comes first.
            let _ = timeout_at(next, wake.notified()).await;
        }
    }

    /// Replaces the tag lists that were read before `started` with an error, so that no plan relies
    /// on them.
    fn report_overdue(&self, requests: &[TagRequest], started: Timestamp) {
        let mut outdated = Vec::new();
        for request in requests {
            if let Some(Fact::Known { value: SourceAnswer::Found { .. }, read }) =
                self.answer(request)
                && read <= started
            {
                outdated.push(request.clone());
            }
        }

        let why = "the registry is so slow that the list has not ended within five minutes";
        self.answer_all(&outdated, &PollAnswer::Unknown(why.to_owned()));
    }

    /// Answers the requests for one repository, with one poll for each distinct set of credentials.
    async fn list_tags(&self, repository: &Repository, requests: Vec<TagRequest>) {
        let image = match Image::parse(repository.spelled()) {
            Ok(image) => self.image_checker.config.mirrored(&image),
            Err(error) => {
                return self.answer_all(&requests, &PollAnswer::Unknown(error_chain(&error)));
            }
        };

        for (credentials, requests) in self.group_by_credentials(&image, requests).await {
            let mut by_tag: BTreeMap<Option<String>, Vec<TagRequest>> = BTreeMap::new();
            for request in requests {
                by_tag.entry(request.query.mutable_tag.clone()).or_default().push(request);
            }
            // Read the mutable tags first, because listing all tags may take long. The list has the
            // key `None`, which sorts first, so the order is reversed.
            for (tag, requests) in by_tag.into_iter().rev() {
                match tag {
                    Some(tag) => {
                        self.poll_digest(&image, &tag, credentials.clone(), &requests).await;
                    }
                    None => self.poll_list(&image, credentials.clone(), &requests).await,
                }
            }
        }
    }

    /// Groups the requests that have the same credentials. A request whose credentials cannot be
    /// read gets that error as its answer, and is left out.
    async fn group_by_credentials(
        &self,
        image: &Image,
        requests: Vec<TagRequest>,
    ) -> Vec<(WorkloadCredentials, Vec<TagRequest>)> {
        let mut by_identity: HashMap<PullIdentity, Vec<TagRequest>> = HashMap::new();
        for request in requests {
            by_identity.entry(request.identity.clone()).or_default().push(request);
        }

        let mut groups: Vec<(WorkloadCredentials, Vec<TagRequest>)> = Vec::new();
        for (identity, requests) in by_identity {
            let credentials = match self.image_checker.read_credentials(&identity, image).await {
                Ok(credentials) => credentials,
                Err(error) => {
                    self.answer_all(&requests, &PollAnswer::Unknown(error_chain(&error)));
                    continue;
                }
            };

            match groups.iter_mut().find(|(other, _)| *other == credentials) {
                Some((_, shared)) => shared.extend(requests),
                None => groups.push((credentials, requests)),
            }
        }
        groups
    }

    async fn poll_list(
        &self,
        image: &Image,
        credentials: WorkloadCredentials,
        requests: &[TagRequest],
    ) {
        let mut filters = Vec::new();
        for TagRequest { query, .. } in requests {
            if !filters.contains(&query.filter) {
                filters.push(query.filter.clone());
            }
        }

        let result = self.image_checker.registry.list_tags(image, credentials, &filters).await;
        let shortlists = match value_or_answer(result) {
            Ok(shortlists) => shortlists,
            Err(answer) => return self.answer_all(requests, &answer),
        };

        // The registry client returns one shortlist of tags for each filter, in the same order.
        for request in requests {
            let position = filters.iter().position(|filter| *filter == request.query.filter);
            let shortlist = position.and_then(|position| shortlists.get(position));
            let answer = SourceAnswer::from_tags(shortlist.cloned().unwrap_or_default());
            self.answer_all(std::slice::from_ref(request), &PollAnswer::Known(answer));
        }
    }

    async fn poll_digest(
        &self,
        repository: &Image,
        tag: &str,
        credentials: WorkloadCredentials,
        requests: &[TagRequest],
    ) {
        let image = repository.with_tag(tag);
        let result = self.image_checker.registry.poll_digest(&image, credentials).await;
        let digest = match value_or_answer(result) {
            Ok(digest) => digest,
            Err(answer) => return self.answer_all(requests, &answer),
        };

        let now = self.clock.now();
        for request in requests {
            let since = self.first_seen(request, &digest).unwrap_or(now);
            let pin = Pin { digest: digest.clone(), since };
            let answer = SourceAnswer::from_tags(Versions::from_mutable_tag(tag, pin));
            self.answer_all(std::slice::from_ref(request), &PollAnswer::Known(answer));
        }
    }

    /// Returns when a mutable tag's digest was first seen, if the previous poll already found it.
    fn first_seen(&self, request: &TagRequest, digest: &str) -> Option<Timestamp> {
        let previous = self.answer(request)?;
        let SourceAnswer::Found { releases, .. } = previous.value()? else { return None };
        let (_, pin) = releases.pinned()?;
        if pin.digest == digest { Some(pin.since) } else { None }
    }

    /// Stores the same answer for several requests, and queues the targets for which it is new.
    fn answer_all(&self, requests: &[TagRequest], answer: &PollAnswer) {
        let read = self.clock.now();
        for request in requests {
            let fact = match answer {
                PollAnswer::Known(answer) => Fact::known(answer.clone(), read),
                PollAnswer::Unknown(why) | PollAnswer::ProxyRefusedPassword(why) => {
                    let repository = &request.query.repository;
                    let why = match &request.query.mutable_tag {
                        Some(tag) => format!("read {repository}:{tag}: {why}"),
                        None => format!("list {repository}: {why}"),
                    };
                    Fact::Unknown { reason: clip(&why, ITEM_MESSAGE), read }
                }
            };

            let is_proxy_refusal = matches!(answer, PollAnswer::ProxyRefusedPassword(_));
            let targets = self.subscriptions().store(request, fact, is_proxy_refusal);
            for target in targets {
                self.queue.enqueue(&Key::Target(target));
            }
        }
    }
}

/// Returns what the registry found, or else the answer for all targets that share the request. That
/// answer never names a Secret, because the same credential may have another name in another
/// namespace.
fn value_or_answer<T>(
    result: Result<CredentialResult<T>, OperatorCredentialError>,
) -> Result<T, PollAnswer> {
    let CredentialResult { outcome, secret_name } =
        result.map_err(|error| PollAnswer::Unknown(error.to_string()))?;
    let answer = match outcome {
        Ok(Some(value)) => return Ok(value),
        Ok(None) => SourceAnswer::NotFound,
        Err(RegistryError::Denied { status, .. }) => {
            SourceAnswer::Denied { is_anonymous: secret_name.is_none(), status }
        }
        Err(RegistryError::NotAllowed { host, refusal, .. }) => {
            log_refused_host(&host, &refusal);
            SourceAnswer::NotAllowed
        }
        Err(RegistryError::Throttled { until, .. }) => SourceAnswer::Throttled { until },
        Err(error @ RegistryError::ProxyRefusedPassword(_)) => {
            return Err(PollAnswer::ProxyRefusedPassword(describe_failure(&error)));
        }
        Err(error) => return Err(PollAnswer::Unknown(describe_failure(&error))),
    };
    Err(PollAnswer::Known(answer))
}
