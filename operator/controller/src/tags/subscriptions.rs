//! Tracks which targets follow which image repository, and what the registry last answered.
//!
//! Many targets may follow one repository. Those that make the same request share one subscription,
//! so that the registry is asked once for all of them.
//!
//! A *hint* is a call of the operator's webhook which says that a repository has changed. It asks
//! for a poll before the next regular one.

use std::{
    collections::{BTreeSet, HashMap},
    sync::Arc,
};

use belay_engine::{
    Timestamp,
    image::Repository,
    observed::{Fact, SourceAnswer},
    selection::TagQuery,
};
use tokio::{sync::Notify, time::Instant};

use super::hints::Hints;
use crate::{images::PullIdentity, key::TargetId};

/// The most polls that are skipped after a request has failed. Skipping keeps a wrong password from
/// locking the account.
const MAX_SKIPPED_POLLS: u32 = 4;

/// What a target wants to know about an image repository, and whose credentials are used.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct TagRequest {
    pub(crate) query: TagQuery,
    pub(crate) identity: PullIdentity,
}

#[derive(Default)]
pub(super) struct Subscriptions {
    /// Where the subscription of each target is.
    followed: HashMap<TargetId, (Repository, PullIdentity)>,
    /// Each entry has a task, which removes the entry when it ends.
    repositories: HashMap<Repository, PolledRepository>,
}

#[derive(Default)]
struct PolledRepository {
    /// Each namespace has identities of its own, so there may be as many as there are targets.
    subscriptions: HashMap<PullIdentity, Vec<Subscription>>,
    /// Wakes the repository's task before its next regular poll.
    wake: Arc<Notify>,
    hints: Hints,
}

/// A request and its answer, which all targets with the same request share.
struct Subscription {
    request: TagRequest,
    targets: BTreeSet<TargetId>,
    answer: Option<Fact<SourceAnswer>>,
    /// Whether the answer is unknown because the proxy has refused its password.
    is_refused_by_proxy: bool,
    last_read: Option<Timestamp>,
    /// The number of consecutive polls that failed.
    failures: u32,
    /// How many regular polls leave this request out before it is tried again.
    polls_to_skip: u32,
}

/// What the task of a repository must poll now.
pub(super) struct DueRequests {
    pub(super) requests: Vec<TagRequest>,
    /// Notified when a new request or a hint arrives.
    pub(super) wake: Arc<Notify>,
}

impl Subscriptions {
    pub(super) fn answer(&mut self, request: &TagRequest) -> Option<Fact<SourceAnswer>> {
        self.subscription(request)?.answer.clone()
    }

    pub(super) fn last_read(&mut self, request: &TagRequest) -> Option<Timestamp> {
        self.subscription(request)?.last_read
    }

    pub(super) fn is_refused_by_proxy(&mut self, request: &TagRequest) -> bool {
        self.subscription(request).is_some_and(|subscription| subscription.is_refused_by_proxy)
    }

    pub(super) fn contains(&self, target: &TargetId) -> bool {
        self.followed.contains_key(target)
    }

    /// Asks for a poll of the `hinted` repository, or of all for `None`.
    pub(super) fn hint(&mut self, hinted: Option<&Repository>) {
        let now = Instant::now();
        for (repository, polled) in &mut self.repositories {
            if hinted.is_none_or(|hinted| hinted == repository) {
                polled.hints.receive(now);
                polled.wake.notify_one();
            }
        }
    }

    /// When the poll that a hint has asked for is due.
    pub(super) fn hint_due(&self, repository: &Repository) -> Option<Instant> {
        self.repositories.get(repository)?.hints.due
    }

    /// Replaces the target's subscription. Returns the repository if it is new, so that the caller
    /// starts a task to poll it.
    pub(super) fn subscribe(
        &mut self,
        target: &TargetId,
        request: Option<TagRequest>,
    ) -> Option<Repository> {
        let current = request.as_ref().and_then(|request| self.subscription(request));
        if current.is_some_and(|current| current.targets.contains(target)) {
            return None;
        }

        if let Some((repository, identity)) = self.followed.remove(target)
            && let Some(polled) = self.repositories.get_mut(&repository)
            && let Some(subscriptions) = polled.subscriptions.get_mut(&identity)
        {
            subscriptions.retain_mut(|subscription| {
                subscription.targets.remove(target);
                !subscription.targets.is_empty()
            });
            if subscriptions.is_empty() {
                polled.subscriptions.remove(&identity);
            }
        }

        let request = request?;
        let repository = request.query.repository.clone();
        let identity = request.identity.clone();
        self.followed.insert(target.clone(), (repository.clone(), identity.clone()));
        if let Some(shared) = self.subscription(&request) {
            shared.targets.insert(target.clone());
            return None;
        }

        let is_new = !self.repositories.contains_key(&repository);
        let polled = self.repositories.entry(repository.clone()).or_default();
        let subscription = Subscription {
            request,
            targets: BTreeSet::from([target.clone()]),
            answer: None,
            is_refused_by_proxy: false,
            last_read: None,
            failures: 0,
            polls_to_skip: 0,
        };
        polled.subscriptions.entry(identity).or_default().push(subscription);
        polled.wake.notify_one();
        if is_new { Some(repository) } else { None }
    }

    /// Returns the requests that are due. Without a regular poll or a hint, those are only the
    /// requests that have no answer yet. Returns `None` if nobody follows the repository any more,
    /// which ends its task.
    pub(super) fn take_due(
        &mut self,
        repository: &Repository,
        is_regular_poll: bool,
    ) -> Option<DueRequests> {
        let polled = self.repositories.get_mut(repository)?;
        if polled.subscriptions.is_empty() {
            self.repositories.remove(repository);
            return None;
        }

        let is_hinted = polled.hints.take(Instant::now(), is_regular_poll);
        let mut due = Vec::new();
        for subscription in polled.subscriptions.values_mut().flatten() {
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
        Some(DueRequests { requests: due, wake: polled.wake.clone() })
    }

    /// Stores an answer. If it differs from the previous one, returns the targets to queue.
    pub(super) fn store(
        &mut self,
        request: &TagRequest,
        answer: Fact<SourceAnswer>,
        is_refused_by_proxy: bool,
    ) -> BTreeSet<TargetId> {
        let Some(subscription) = self.subscription(request) else { return BTreeSet::new() };

        // Throttling needs no backoff here, because the adapter sends nothing until it ends.
        let is_failure = !matches!(
            answer.value(),
            Some(SourceAnswer::Found { .. } | SourceAnswer::Throttled { .. })
        );
        if is_failure {
            // No poll is skipped after the first failure, one after the second, and so on.
            subscription.polls_to_skip = subscription.failures.min(MAX_SKIPPED_POLLS);
            subscription.failures = subscription.failures.saturating_add(1);
        } else {
            subscription.polls_to_skip = 0;
            subscription.failures = 0;
        }
        if matches!(answer.value(), Some(SourceAnswer::Found { .. })) {
            subscription.last_read = Some(answer.read_time());
        }

        let is_same =
            subscription.answer.as_ref().is_some_and(|before| before.get() == answer.get());
        subscription.answer = Some(answer);
        subscription.is_refused_by_proxy = is_refused_by_proxy;
        if is_same {
            return BTreeSet::new();
        }

        let targets = subscription.targets.clone();
        // A new error does not count as something new that the poll has found, so it does not
        // shorten the gap between the polls that hints cause.
        if let Some(polled) = self.repositories.get_mut(&request.query.repository)
            && !is_failure
        {
            polled.hints.record_change();
        }
        targets
    }

    fn subscription(&mut self, request: &TagRequest) -> Option<&mut Subscription> {
        let polled = self.repositories.get_mut(&request.query.repository)?;
        let subscriptions = polled.subscriptions.get_mut(&request.identity)?;
        subscriptions.iter_mut().find(|subscription| subscription.request == *request)
    }
}
