//! Polls the tags of image repositories. Each repository has one task, which lists the tags or
//! reads the digest of a fixed tag. It does so once for each distinct set of credentials, so a
//! tenant sees only what its own credentials allow.

mod hints;

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use belay_adapters::{
    cluster::ServerClock,
    registry::{Credentials, Image, RegistryError, Tried},
};
use belay_connect::error_chain;
use belay_engine::{
    Timestamp,
    image::Repository,
    observed::{Fact, SourceAnswer},
    selection::{Pin, TagQuery, Versions},
};
use tokio::{
    sync::{Notify, Semaphore},
    time::{Instant, sleep, timeout, timeout_at},
};

use self::hints::Hints;
use crate::{
    images::{Images, PullIdentity, log_refused_host},
    key::{Key, TargetId},
    queue::Queue,
};

/// How many lists may be in progress for each registry. A registry that hangs delays no other.
const CONCURRENT_LISTS: usize = 4;
/// The delay before a list, so that targets which subscribe at about the same time, as when the
/// operator starts, share one request.
const DEBOUNCE: Duration = Duration::from_millis(250);
/// The most polls that are skipped after a request has failed. Skipping keeps a wrong password from
/// locking the account.
const MAX_SKIPPED: u32 = 4;
/// If a list has not finished after this long, including its wait for a slot, the previous result
/// counts as out of date.
const OVERDUE: Duration = Duration::from_mins(5);

/// What a target wants to know about an image repository, and whose credentials are used.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct TagRequest {
    pub(crate) query: TagQuery,
    pub(crate) identity: PullIdentity,
}

pub(crate) struct TagLists {
    images: Arc<Images>,
    clock: ServerClock,
    queue: Queue,
    interval: Duration,
    state: Mutex<Subscriptions>,
}

#[derive(Default)]
struct Subscriptions {
    /// The repository of each target.
    followed: HashMap<TargetId, Repository>,
    /// Each entry has a task, which removes the entry when it ends.
    repositories: HashMap<Repository, PolledRepository>,
    /// The slots for lists, by the registry's host.
    registries: HashMap<String, Arc<Semaphore>>,
}

#[derive(Default)]
struct PolledRepository {
    subscriptions: Vec<Subscription>,
    wake: Arc<Notify>,
    hints: Hints,
}

/// A request and its answer, which all targets with the same request share.
struct Subscription {
    request: TagRequest,
    targets: BTreeSet<TargetId>,
    answer: Option<Fact<SourceAnswer>>,
    last_read: Option<Timestamp>,
    /// The number of consecutive polls that failed.
    failures: u32,
    polls_to_skip: u32,
}

/// The result of a poll, before it is stored with its time.
enum Answer {
    Known(SourceAnswer),
    /// The poll failed. The text says why, for users.
    Unknown(String),
}

impl TagLists {
    pub(crate) fn new(
        images: Arc<Images>,
        clock: ServerClock,
        queue: Queue,
        interval: Duration,
    ) -> Self {
        Self { images, clock, queue, interval, state: Mutex::default() }
    }

    /// Returns the answer to a request, or `None` until the first list has ended.
    pub(crate) fn answer(&self, request: &TagRequest) -> Option<Fact<SourceAnswer>> {
        self.state().subscription(request)?.answer.clone()
    }

    pub(crate) fn last_read(&self, request: &TagRequest) -> Option<Timestamp> {
        self.state().subscription(request)?.last_read
    }

    pub(crate) fn is_followed_by(&self, target: &TargetId) -> bool {
        self.state().followed.contains_key(target)
    }

    /// Asks for a poll of one repository, or of all for `None`.
    pub(crate) fn hint(&self, only: Option<&Repository>) {
        let now = Instant::now();
        for (repository, polled) in &mut self.state().repositories {
            if only.is_none_or(|only| only == repository) {
                polled.hints.receive(now);
                polled.wake.notify_one();
            }
        }
    }

    fn hint_due(&self, repository: &Repository) -> Option<Instant> {
        self.state().repositories.get(repository)?.hints.due
    }

    /// Replaces the target's subscription. Returns the repository if it is new, so that the caller
    /// starts a task to poll it.
    fn subscribe(&self, target: &TargetId, request: Option<TagRequest>) -> Option<Repository> {
        let mut state = self.state();
        let current = request.as_ref().and_then(|request| state.subscription(request));
        if current.is_some_and(|current| current.targets.contains(target)) {
            return None;
        }

        if let Some(before) = state.followed.remove(target)
            && let Some(polled) = state.repositories.get_mut(&before)
        {
            polled.subscriptions.retain_mut(|subscription| {
                subscription.targets.remove(target);
                !subscription.targets.is_empty()
            });
        }

        let request = request?;
        let repository = request.query.repository.clone();
        state.followed.insert(target.clone(), repository.clone());
        if let Some(shared) = state.subscription(&request) {
            shared.targets.insert(target.clone());
            return None;
        }

        let is_new = !state.repositories.contains_key(&repository);
        let polled = state.repositories.entry(repository.clone()).or_default();
        let targets = [target.clone()].into();
        let subscription = Subscription {
            request,
            targets,
            answer: None,
            last_read: None,
            failures: 0,
            polls_to_skip: 0,
        };
        polled.subscriptions.push(subscription);
        polled.wake.notify_one();
        is_new.then_some(repository)
    }

    /// Returns the requests that are due. Without a regular poll or a hint, those are only the
    /// requests that have no answer yet. Returns `None` if nobody follows the repository any more,
    /// which ends its task.
    fn due(
        &self,
        repository: &Repository,
        is_regular_poll: bool,
    ) -> Option<(Vec<TagRequest>, Arc<Notify>)> {
        let mut state = self.state();
        let polled = state.repositories.get_mut(repository)?;
        if polled.subscriptions.is_empty() {
            state.repositories.remove(repository);
            return None;
        }

        let is_hinted = polled.hints.take(Instant::now(), is_regular_poll);
        let mut due = Vec::new();
        for subscription in &mut polled.subscriptions {
            // Ignore hints after access was denied, so that they do not retry a wrong password more
            // often than polls do.
            let answer = subscription.answer.as_ref().and_then(Fact::value);
            let obeys_hint = is_hinted && !matches!(answer, Some(SourceAnswer::Denied { .. }));
            if subscription.answer.is_none()
                || obeys_hint
                || (is_regular_poll && subscription.polls_to_skip == 0)
            {
                due.push(subscription.request.clone());
            } else if is_regular_poll {
                subscription.polls_to_skip -= 1;
            }
        }
        Some((due, polled.wake.clone()))
    }

    /// Stores an answer. If it differs from the previous one, returns the targets to queue.
    fn store(&self, request: &TagRequest, answer: Fact<SourceAnswer>) -> BTreeSet<TargetId> {
        let mut state = self.state();
        let Some(subscription) = state.subscription(request) else { return BTreeSet::new() };

        // Throttling needs no backoff here, because the adapter sends nothing until it ends.
        let is_failure = !matches!(
            answer.value(),
            Some(SourceAnswer::Found { .. } | SourceAnswer::Throttled { .. })
        );
        if is_failure {
            subscription.polls_to_skip = subscription.failures.min(MAX_SKIPPED);
            subscription.failures = subscription.failures.saturating_add(1);
        } else {
            subscription.polls_to_skip = 0;
            subscription.failures = 0;
        }
        if matches!(answer.value(), Some(SourceAnswer::Found { .. })) {
            subscription.last_read = Some(answer.read());
        }

        let is_same =
            subscription.answer.as_ref().is_some_and(|before| before.get() == answer.get());
        subscription.answer = Some(answer);
        if is_same {
            return BTreeSet::new();
        }

        let targets = subscription.targets.clone();
        if let Some(polled) = state.repositories.get_mut(&request.query.repository)
            && !is_failure
        {
            polled.hints.found_change();
        }
        targets
    }

    fn slots(&self, registry: &str) -> Arc<Semaphore> {
        let registries = &mut self.state().registries;
        registries.retain(|_, slots| Arc::strong_count(slots) > 1);
        let new = || Arc::new(Semaphore::new(CONCURRENT_LISTS));
        registries.entry(registry.to_owned()).or_insert_with(new).clone()
    }

    fn state(&self) -> MutexGuard<'_, Subscriptions> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Subscriptions {
    fn subscription(&mut self, request: &TagRequest) -> Option<&mut Subscription> {
        let polled = self.repositories.get_mut(&request.query.repository)?;
        polled.subscriptions.iter_mut().find(|subscription| subscription.request == *request)
    }
}

impl TagLists {
    /// Sets what a target follows. The target is queued whenever the answer changes. If nobody
    /// followed the repository before, returns the task that polls it, which the caller must run.
    pub(crate) fn follow(
        self: &Arc<Self>,
        target: &TargetId,
        request: Option<TagRequest>,
    ) -> Option<impl Future<Output = ()> + use<>> {
        let repository = self.subscribe(target, request)?;
        Some(self.clone().poll_tags(repository))
    }

    #[expect(
        clippy::disallowed_methods,
        reason = "the delay collects targets; no condition ends it"
    )]
    async fn poll_tags(self: Arc<Self>, repository: Repository) {
        let mut next_poll = Instant::now();
        loop {
            sleep(DEBOUNCE).await;
            let is_regular_poll = Instant::now() >= next_poll;
            let Some((requests, wake)) = self.due(&repository, is_regular_poll) else { return };
            if !requests.is_empty() {
                let slots = self.slots(repository.host());
                let started = self.clock.now();
                let mut list = std::pin::pin!(async {
                    let _slot = slots.acquire().await;
                    // The future is boxed, so that the tasks stay small while they wait.
                    Box::pin(self.list_tags(&repository, requests.clone())).await;
                });
                if timeout(OVERDUE, &mut list).await.is_err() {
                    self.report_overdue(&requests, started);
                    list.await;
                }
            }

            if is_regular_poll {
                next_poll = Instant::now() + self.interval;
            }
            let next = self.hint_due(&repository).map_or(next_poll, |due| due.min(next_poll));
            let _ = timeout_at(next, wake.notified()).await;
        }
    }

    /// Replaces the tag lists that were read before `started` with an error, so that no plan relies
    /// on them.
    fn report_overdue(&self, requests: &[TagRequest], started: Timestamp) {
        let is_outdated = |request: &&TagRequest| {
            let answer = self.answer(request).filter(|answer| answer.read() <= started);
            answer.is_some_and(|answer| matches!(answer.value(), Some(SourceAnswer::Found { .. })))
        };
        let outdated: Vec<_> = requests.iter().filter(is_outdated).cloned().collect();
        let why = "the registry is so slow that the list has not ended within five minutes";
        self.answer_all(&outdated, &Answer::Unknown(why.to_owned()));
    }

    /// Answers the requests for one repository, with one poll for each distinct set of credentials.
    async fn list_tags(&self, repository: &Repository, requests: Vec<TagRequest>) {
        let image = match Image::parse(repository.spelled()) {
            Ok(image) => self.images.config.asked(&image),
            Err(error) => return self.answer_all(&requests, &Answer::Unknown(error_chain(&error))),
        };

        for (credentials, requests) in self.group_by_credentials(&image, requests).await {
            let mut by_tag: BTreeMap<Option<String>, Vec<TagRequest>> = BTreeMap::new();
            for request in requests {
                by_tag.entry(request.query.fixed_tag.clone()).or_default().push(request);
            }
            // Read the fixed tags first, because listing all tags may take long.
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
    ) -> Vec<(Credentials, Vec<TagRequest>)> {
        let mut by_identity: HashMap<PullIdentity, Vec<TagRequest>> = HashMap::new();
        for request in requests {
            by_identity.entry(request.identity.clone()).or_default().push(request);
        }

        let mut groups: Vec<(Credentials, Vec<TagRequest>)> = Vec::new();
        for (identity, requests) in by_identity {
            match self.images.credentials(&identity, image).await {
                Ok(credentials) => match groups.iter_mut().find(|(other, _)| *other == credentials)
                {
                    Some((_, shared)) => shared.extend(requests),
                    None => groups.push((credentials, requests)),
                },
                Err(why) => self.answer_all(&requests, &Answer::Unknown(why)),
            }
        }
        groups
    }

    async fn poll_list(&self, image: &Image, credentials: Credentials, requests: &[TagRequest]) {
        let mut filters = Vec::new();
        for TagRequest { query, .. } in requests {
            if !filters.contains(&query.filter) {
                filters.push(query.filter.clone());
            }
        }

        let tried = self.images.registry.tags(image, credentials, &filters).await;
        let shortlists = match value_or_answer(tried) {
            Ok(shortlists) => shortlists,
            Err(answer) => return self.answer_all(requests, &answer),
        };

        for request in requests {
            let mut by_filter = filters.iter().zip(&shortlists);
            let own = by_filter.find(|(filter, _)| **filter == request.query.filter);
            let own = own.map(|(_, shortlist)| shortlist.clone()).unwrap_or_default();
            self.answer_all(std::slice::from_ref(request), &Answer::Known(SourceAnswer::tags(own)));
        }
    }

    async fn poll_digest(
        &self,
        repository: &Image,
        tag: &str,
        credentials: Credentials,
        requests: &[TagRequest],
    ) {
        let image = repository.with_tag(tag);
        let digest =
            match value_or_answer(self.images.registry.poll_digest(&image, credentials).await) {
                Ok(digest) => digest,
                Err(answer) => return self.answer_all(requests, &answer),
            };

        let now = self.clock.now();
        for request in requests {
            // An unchanged digest keeps the time at which it was first seen.
            let since = self.answer(request).and_then(|before| {
                let SourceAnswer::Found { releases, .. } = before.value()? else { return None };
                let (_, pin) = releases.pinned()?;
                (pin.digest == digest).then_some(pin.since)
            });
            let pin = Pin { digest: digest.clone(), since: since.unwrap_or(now) };
            let answer = SourceAnswer::tags(Versions::of_fixed_tag(tag, pin));
            self.answer_all(std::slice::from_ref(request), &Answer::Known(answer));
        }
    }

    /// Stores the same answer for several requests, and queues the targets for which it is new.
    fn answer_all(&self, requests: &[TagRequest], answer: &Answer) {
        let read = self.clock.now();
        for request in requests {
            let fact = match answer {
                Answer::Known(answer) => Fact::known(answer.clone(), read),
                Answer::Unknown(why) => {
                    let why = match &request.query {
                        TagQuery { repository, fixed_tag: Some(tag), .. } => {
                            format!("read {repository}:{tag}: {why}")
                        }
                        TagQuery { repository, .. } => format!("list {repository}: {why}"),
                    };
                    let why = belay_api::limits::clip(&why, belay_api::limits::ITEM_MESSAGE);
                    Fact::Unknown { why, read }
                }
            };
            for target in self.store(request, fact) {
                self.queue.enqueue(&Key::Target(target));
            }
        }
    }
}

/// Returns what the registry found, or else the answer for all targets that share the request. That
/// answer never names a Secret, because the same credential may have another name in another
/// namespace.
fn value_or_answer<T>(tried: Result<Tried<T>, String>) -> Result<T, Answer> {
    let Tried { found, secret } = tried.map_err(Answer::Unknown)?;
    let answer = match found {
        Ok(Some(value)) => return Ok(value),
        Ok(None) => SourceAnswer::NotFound,
        Err(RegistryError::Denied { status, .. }) => {
            SourceAnswer::Denied { is_anonymous: secret.is_none(), status }
        }
        Err(RegistryError::NotAllowed { host, why, .. }) => {
            log_refused_host(&host, &why);
            SourceAnswer::NotAllowed
        }
        Err(RegistryError::Throttled { until, .. }) => SourceAnswer::Throttled { until },
        Err(error) => return Err(Answer::Unknown(error_chain(&error))),
    };
    Err(Answer::Known(answer))
}
