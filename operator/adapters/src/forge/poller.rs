//! Polls each repository once for all the targets that follow it.
//!
//! Twenty workloads may follow the same repository, and a poll for each would use up GitHub's rate
//! limit. The poller reads everything that any follower wants in one poll, and tells each follower
//! only about changes in its own part.

use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use belay_clock::between;
use futures::{StreamExt as _, stream::FuturesUnordered};
use jiff::Timestamp;
use tokio::sync::Notify;

use super::{
    Forge, PollPace, PollResult, ReleaseQuery, RepoSlug, WantedReleases, next_poll,
    poller_state::{DuePolls, LastPoll, LastRead, PollTotals, PollerState},
};

/// The maximum sleep, so that a forward jump of the clock is noticed.
const MAX_SLEEP: Duration = Duration::from_mins(1);

#[derive(Debug, Clone, Copy)]
pub struct PollerSettings {
    /// The minimum interval between two polls of a repository.
    pub interval: Duration,
    /// How many repositories are polled concurrently.
    pub concurrency: usize,
    /// Seeds the jitter, so that processes do not poll in step.
    pub seed: u64,
}

impl Default for PollerSettings {
    fn default() -> Self {
        Self { interval: Duration::from_mins(1), concurrency: 4, seed: 0 }
    }
}

/// Called with a repository and its followers when a poll's result differs from the previous one.
type OnChange = Box<dyn Fn(&RepoSlug, &[String]) + Send + Sync>;

/// Polls repositories for their followers while [`Poller::run`] is running.
pub struct Poller {
    forge: Forge,
    settings: PollerSettings,
    state: Mutex<PollerState>,
    wake: Notify,
    on_change: OnChange,
}

impl Poller {
    /// Creates a poller without followers. `on_change` must not block.
    pub fn new(
        forge: Forge,
        settings: PollerSettings,
        on_change: impl Fn(&RepoSlug, &[String]) + Send + Sync + 'static,
    ) -> Self {
        Self {
            forge,
            settings,
            state: Mutex::default(),
            wake: Notify::new(),
            on_change: Box::new(on_change),
        }
    }

    pub fn forge(&self) -> &Forge {
        &self.forge
    }

    /// Sets what `follower` follows, replacing its previous repository. Anything that has not been
    /// read yet is polled at once.
    pub fn follow(&self, follower: &str, query: ReleaseQuery) {
        self.set_query(follower, Some(query));
        self.wake.notify_one();
    }

    pub fn unfollow(&self, follower: &str) {
        self.set_query(follower, None);
    }

    /// It drops the cached state of a repository that has lost its last follower.
    fn set_query(&self, follower: &str, query: Option<ReleaseQuery>) {
        let now = self.now();
        let abandoned = self.state().follow(follower, query, now);
        if let Some(repo) = abandoned {
            self.forge.forget(&repo);
        }
    }

    /// Polls a repository now, if it has followers. A *hint* is a call of the operator's webhook
    /// that says that the repository has changed. Hints in quick succession share one later poll.
    pub fn hint(&self, repo: &RepoSlug) {
        // A cached first page may be reused without a request, which would hide the change.
        self.forge.forget_pages(repo);

        let now = self.now();
        if self.state().change(repo, |entry| entry.hint(now)) == Some(true) {
            self.wake.notify_one();
        }
    }

    /// Returns the result of a repository's last poll, if there was one.
    pub fn last_poll(&self, repo: &RepoSlug) -> Option<Arc<LastPoll>> {
        self.state().get(repo)?.last_poll.clone()
    }

    /// Returns the last poll of a repository that had no error, if there was one.
    pub fn last_read(&self, repo: &RepoSlug) -> Option<LastRead> {
        self.state().get(repo)?.last_read
    }

    pub fn totals(&self) -> PollTotals {
        self.state().totals
    }

    /// Polls until `stop` completes. Polls in flight are then cancelled.
    pub async fn run(&self, stop: impl Future<Output = ()>) {
        let mut stop = std::pin::pin!(stop);
        let mut running = FuturesUnordered::new();
        let concurrency = self.settings.concurrency.max(1);
        loop {
            let free_slots = concurrency.saturating_sub(running.len());
            let DuePolls { polls, next_due } = self.state().take_due(self.now(), free_slots);
            self.report_overdue();
            for query in polls {
                running.push(async move {
                    let result = self.forge.read(&query.repo, &query.wanted).await;
                    (query, result)
                });
            }

            // With all slots busy, only a finished poll needs to wake the loop.
            let wake_at = if running.len() < concurrency { next_due } else { None };
            tokio::select! {
                () = &mut stop => return,
                Some((query, result)) = running.next() => {
                    self.finish_poll(&query.repo, &query.wanted, result);
                }
                () = self.wait_for_wake_up(wake_at) => {}
            }
        }
    }

    /// Tells the followers of each repository whose poll is overdue because other polls hang. Its
    /// result becomes unknown, so that they do not take an old one for a current one.
    fn report_overdue(&self) {
        let now = self.now();
        let overdue = self.state().mark_overdue(now);
        for (repo, followers) in overdue {
            (self.on_change)(&repo, &followers);
        }
    }

    /// Waits for a new follower or a hint, or until `time`.
    async fn wait_for_wake_up(&self, time: Option<Timestamp>) {
        let wait = match time {
            Some(time) => between(self.now(), time).min(MAX_SLEEP),
            None => MAX_SLEEP,
        };
        // The caller does the same after a timeout as after a notification.
        let _ = tokio::time::timeout(wait, self.wake.notified()).await;
    }

    /// Stores the result of a poll, schedules the next one, and tells the followers for whom
    /// something has changed.
    fn finish_poll(&self, repo: &RepoSlug, wants: &WantedReleases, result: PollResult) {
        let now = self.now();
        let is_anonymous = self.forge.client().is_anonymous();
        let budget = self.forge.budget(repo);
        let is_quota_low = budget.is_low(now);

        let mut state = self.state();
        state.totals.add(&result);
        let pace = PollPace {
            interval: self.settings.interval,
            is_anonymous,
            repository_count: state.count_polled(is_anonymous),
            requests_per_poll: result.requests.total,
            quota: budget.quota(now),
        };
        let stored = state.change(repo, |entry| {
            let outcome = entry.record_poll(&result);
            let seed = jitter_seed(self.settings.seed, repo, entry.poll_count);
            let regular_poll = next_poll(now, outcome, &pace, seed);
            let next_due = entry.schedule(regular_poll, result.started_at, now);

            let new = Arc::new(LastPoll { result, next_due, is_quota_low });
            let old = entry.last_poll.replace(new.clone());
            let followers = entry.followers(|wants| {
                let Some(old) = &old else { return true };
                old.is_quota_low != is_quota_low || !old.result.has_same_content(&new.result, wants)
            });
            (next_due, followers)
        });
        drop(state);
        let Some((next_due, followers)) = stored else {
            // The last follower left during the poll, which put the repository back into the cache.
            return self.forge.forget(repo);
        };

        let changed = !followers.is_empty();
        tracing::debug!(%repo, next = %next_due, changed, ?wants, "polled a repository");
        if changed {
            (self.on_change)(repo, &followers);
        }
    }

    fn now(&self) -> Timestamp {
        self.forge.client().now()
    }

    fn state(&self) -> MutexGuard<'_, PollerState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Derives a seed for the jitter that differs between processes, repositories and polls.
fn jitter_seed(process_seed: u64, repo: &RepoSlug, poll_count: u64) -> u64 {
    /// 2^64 divided by the golden ratio. Its multiples are spread evenly over all 64 bits.
    const GOLDEN_RATIO: u64 = 0x9e37_79b9_7f4a_7c15;

    // This is the usual polynomial hash of a text. GitHub ignores the case of a name.
    let name_hash = repo.as_str().bytes().fold(process_seed, |hash, byte| {
        hash.wrapping_mul(31).wrapping_add(u64::from(byte.to_ascii_lowercase()))
    });
    name_hash.wrapping_add(poll_count.wrapping_mul(GOLDEN_RATIO))
}
