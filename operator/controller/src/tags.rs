//! Polls the tags of image repositories. Each repository has one task, which lists the tags or reads the
//! digest of a fixed tag. It does so once for each distinct set of credentials, so a tenant sees only what
//! its own credentials allow.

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
    images::{Images, PullIdentity, refused_host},
    key::{Key, TargetId},
    queue::Queue,
};

/// Lists in progress per registry. A registry that hangs delays no other.
const CONCURRENT_LISTS: usize = 4;
/// The delay before a list, so that targets which subscribe at about the same time, as when the operator
/// starts, share one request.
const DEBOUNCE: Duration = Duration::from_millis(250);
/// The most polls that are skipped after a request has failed. Skipping keeps a wrong password from locking
/// the account.
const MAX_SKIPPED: u32 = 4;
/// If a list has not finished after this long, including its wait for a slot, the previous result counts as
/// out of date.
const OVERDUE: Duration = Duration::from_mins(5);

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
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    followed: HashMap<TargetId, Repository>,
    /// Each entry has a task, which removes the entry when it ends.
    repositories: HashMap<Repository, Polled>,
    registries: HashMap<String, Arc<Semaphore>>,
}

#[derive(Default)]
struct Polled {
    subscriptions: Vec<Subscription>,
    wake: Arc<Notify>,
    hints: Hints,
}

struct Subscription {
    request: TagRequest,
    targets: BTreeSet<TargetId>,
    answer: Option<Fact<SourceAnswer>>,
    last_read: Option<Timestamp>,
    failures: u32,
    polls_to_skip: u32,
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

    /// `None` until the first list has ended.
    pub(crate) fn answer(&self, request: &TagRequest) -> Option<Fact<SourceAnswer>> {
        self.state().subscription(request)?.answer.clone()
    }

    pub(crate) fn last_read(&self, request: &TagRequest) -> Option<Timestamp> {
        self.state().subscription(request)?.last_read
    }

    pub(crate) fn is_followed_by(&self, target: &TargetId) -> bool {
        self.state().followed.contains_key(target)
    }

    /// Polls one repository now, or all.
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

    /// Replaces the target's subscription. Returns the repository if it is new, so that the caller starts a
    /// task to poll it.
    fn subscribe(&self, target: &TargetId, request: Option<TagRequest>) -> Option<Repository> {
        let mut state = self.state();
        let current = request.as_ref().and_then(|request| state.subscription(request));
        if current.is_some_and(|current| current.targets.contains(target)) {
            return None;
        }
        if let Some(before) = state.followed.remove(target)
            && let Some(polled) = state.repositories.get_mut(&before)
        {
            polled.subscriptions.retain_mut(|one| {
                one.targets.remove(target);
                !one.targets.is_empty()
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

    /// Returns the requests that are due. Without a regular poll or a hint, those are only the requests that
    /// have no answer yet. Returns `None` if nobody follows the repository any more, which ends its task.
    fn due(
        &self,
        repository: &Repository,
        is_poll: bool,
    ) -> Option<(Vec<TagRequest>, Arc<Notify>)> {
        let mut state = self.state();
        let polled = state.repositories.get_mut(repository)?;
        if polled.subscriptions.is_empty() {
            state.repositories.remove(repository);
            return None;
        }
        let is_hinted = polled.hints.take(Instant::now(), is_poll);
        let mut due = Vec::new();
        for one in &mut polled.subscriptions {
            // Ignore hints after access was denied, so that they do not retry a wrong password more often
            // than polls do.
            let answer = one.answer.as_ref().and_then(Fact::value);
            let obeys_hint = is_hinted && !matches!(answer, Some(SourceAnswer::Denied { .. }));
            if one.answer.is_none() || obeys_hint || (is_poll && one.polls_to_skip == 0) {
                due.push(one.request.clone());
            } else if is_poll {
                one.polls_to_skip -= 1;
            }
        }
        Some((due, polled.wake.clone()))
    }

    /// Stores an answer. If it differs from the previous one, returns the targets to queue.
    fn store(&self, request: &TagRequest, answer: Fact<SourceAnswer>) -> BTreeSet<TargetId> {
        let mut state = self.state();
        let Some(one) = state.subscription(request) else { return BTreeSet::new() };
        // Throttling needs no backoff here, because the adapter sends nothing until it ends.
        let is_failure = !matches!(
            answer.value(),
            Some(SourceAnswer::Found { .. } | SourceAnswer::Throttled { .. })
        );
        one.polls_to_skip = if is_failure { one.failures.min(MAX_SKIPPED) } else { 0 };
        one.failures = if is_failure { one.failures.saturating_add(1) } else { 0 };
        if matches!(answer.value(), Some(SourceAnswer::Found { .. })) {
            one.last_read = Some(answer.read());
        }
        let is_same = one.answer.as_ref().is_some_and(|before| before.get() == answer.get());
        one.answer = Some(answer);
        if is_same {
            return BTreeSet::new();
        }
        let targets = one.targets.clone();
        if let Some(polled) = state.repositories.get_mut(&request.query.repository)
            && !is_failure
        {
            polled.hints.found_news();
        }
        targets
    }

    fn slots(&self, registry: &str) -> Arc<Semaphore> {
        let registries = &mut self.state().registries;
        registries.retain(|_, slots| Arc::strong_count(slots) > 1);
        let new = || Arc::new(Semaphore::new(CONCURRENT_LISTS));
        registries.entry(registry.to_owned()).or_insert_with(new).clone()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn subscription(&mut self, request: &TagRequest) -> Option<&mut Subscription> {
        let polled = self.repositories.get_mut(&request.query.repository)?;
        polled.subscriptions.iter_mut().find(|one| one.request == *request)
    }
}

impl TagLists {
    /// Sets what a target follows. The target is queued whenever the answer changes. If nobody followed the
    /// repository before, returns the task that polls it, which the caller must run.
    pub(crate) fn follow(
        self: &Arc<Self>,
        target: &TargetId,
        request: Option<TagRequest>,
    ) -> Option<impl Future<Output = ()> + use<>> {
        Some(self.clone().poll_tags(self.subscribe(target, request)?))
    }

    #[expect(
        clippy::disallowed_methods,
        reason = "the delay collects targets; no condition ends it"
    )]
    async fn poll_tags(self: Arc<Self>, repository: Repository) {
        let mut next_poll = Instant::now();
        loop {
            sleep(DEBOUNCE).await;
            let is_poll = Instant::now() >= next_poll;
            let Some((requests, wake)) = self.due(&repository, is_poll) else { return };
            if !requests.is_empty() {
                let slots = self.slots(repository.host());
                let started = self.clock.now();
                let mut list = std::pin::pin!(async {
                    let _slot = slots.acquire().await;
                    // Boxed, so that the tasks stay small while they wait.
                    Box::pin(self.list_tags(&repository, requests.clone())).await;
                });
                if timeout(OVERDUE, &mut list).await.is_err() {
                    self.report_overdue(&requests, started);
                    list.await;
                }
            }
            if is_poll {
                next_poll = Instant::now() + self.interval;
            }
            let next = self.hint_due(&repository).map_or(next_poll, |due| due.min(next_poll));
            let _ = timeout_at(next, wake.notified()).await;
        }
    }

    /// Replaces the tag lists that were read before `started` with an error, so that no plan relies on them.
    fn report_overdue(&self, requests: &[TagRequest], started: Timestamp) {
        let is_outdated = |request: &&TagRequest| {
            let answer = self.answer(request).filter(|answer| answer.read() <= started);
            answer.is_some_and(|it| matches!(it.value(), Some(SourceAnswer::Found { .. })))
        };
        let outdated: Vec<_> = requests.iter().filter(is_outdated).cloned().collect();
        let why = "the registry is so slow that the list has not ended within five minutes";
        self.answer_all(&outdated, &Err(why.to_owned()));
    }

    async fn list_tags(&self, repository: &Repository, requests: Vec<TagRequest>) {
        let image = match Image::parse(repository.spelled()) {
            Ok(image) => self.images.config.asked(&image),
            Err(error) => return self.answer_all(&requests, &Err(error_chain(&error))),
        };
        let mut lists: Vec<(Credentials, Vec<TagRequest>)> = Vec::new();
        let mut by_identity: HashMap<PullIdentity, Vec<TagRequest>> = HashMap::new();
        for request in requests {
            by_identity.entry(request.identity.clone()).or_default().push(request);
        }
        for (identity, requests) in by_identity {
            match self.images.credentials(&identity, &image).await {
                Ok(credentials) => match lists.iter_mut().find(|list| list.0 == credentials) {
                    Some((_, shared)) => shared.extend(requests),
                    None => lists.push((credentials, requests)),
                },
                Err(why) => self.answer_all(&requests, &Err(why)),
            }
        }
        for (credentials, requests) in lists {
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

    async fn poll_list(&self, image: &Image, credentials: Credentials, requests: &[TagRequest]) {
        let mut filters = Vec::new();
        for TagRequest { query, .. } in requests {
            if !filters.contains(&query.filter) {
                filters.push(query.filter.clone());
            }
        }
        let shortlists = match found(self.images.registry.tags(image, credentials, &filters).await)
        {
            Ok(shortlists) => shortlists,
            Err(answer) => return self.answer_all(requests, &answer),
        };
        for request in requests {
            let mut all = filters.iter().zip(&shortlists);
            let own = all.find(|(filter, _)| **filter == request.query.filter);
            let own = own.map(|(_, shortlist)| shortlist.clone()).unwrap_or_default();
            self.answer_all(std::slice::from_ref(request), &Ok(SourceAnswer::tags(own)));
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
        let digest = match found(self.images.registry.poll_digest(&image, credentials).await) {
            Ok(digest) => digest,
            Err(answer) => return self.answer_all(requests, &answer),
        };
        let now = self.clock.now();
        for request in requests {
            let since = self.answer(request).and_then(|before| match before.value()? {
                SourceAnswer::Found { releases, .. } => {
                    releases.pinned().filter(|(_, pin)| pin.digest == digest).map(|it| it.1.since)
                }
                _ => None,
            });
            let pin = Pin { digest: digest.clone(), since: since.unwrap_or(now) };
            let answer = SourceAnswer::tags(Versions::of_fixed_tag(tag, pin));
            self.answer_all(std::slice::from_ref(request), &Ok(answer));
        }
    }

    fn answer_all(&self, requests: &[TagRequest], answer: &Result<SourceAnswer, String>) {
        let read = self.clock.now();
        for request in requests {
            let fact = match answer {
                Ok(answer) => Fact::known(answer.clone(), read),
                Err(why) => {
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

/// Returns what the registry found, or else the answer for all targets that share the request. That answer
/// never names a Secret, because the same credential may have another name in another namespace.
fn found<T>(tried: Result<Tried<T>, String>) -> Result<T, Result<SourceAnswer, String>> {
    let Tried { found, secret } = tried.map_err(Err)?;
    Err(match found {
        Ok(Some(found)) => return Ok(found),
        Ok(None) => Ok(SourceAnswer::NotFound),
        Err(RegistryError::Denied { status, .. }) => {
            Ok(SourceAnswer::Denied { is_anonymous: secret.is_none(), status })
        }
        Err(RegistryError::NotAllowed { host, why, .. }) => {
            refused_host(&host, &why);
            Ok(SourceAnswer::NotAllowed)
        }
        Err(RegistryError::Throttled { until, .. }) => Ok(SourceAnswer::Throttled { until }),
        Err(error) => Err(error_chain(&error)),
    })
}
