//! Polls each repository once for all the targets that follow it.
//!
//! Twenty workloads may follow the same repository, and a poll for each would use up GitHub's rate
//! limit. The poller reads everything that any follower wants in one poll, and tells each follower
//! only about changes in its own part.

use std::{
    collections::BTreeMap,
    fmt,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use futures::{StreamExt as _, stream::FuturesUnordered};
use jiff::Timestamp;
use tokio::sync::Notify;

use super::{
    Forge, Outcome, Pace, PollResult, ReleaseQuery, RepoSlug, Unknown, Wants, next_poll,
    reading::Requests,
};
use crate::clock::{after, between};

/// The maximum sleep, so that a forward jump of the clock is noticed.
const MAX_SLEEP: Duration = Duration::from_mins(1);

/// When a poll is this late, the result of the previous one no longer counts as current.
const OVERDUE: Duration = Duration::from_mins(5);

/// The minimum interval between two polls of a repository that hints trigger.
const MIN_HINT_INTERVAL: Duration = Duration::from_secs(5);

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

/// The result of a repository's last poll.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct View {
    pub reading: PollResult,
    /// When the next poll is due.
    pub next: Timestamp,
    /// Whether the credential's rate limit was nearly exhausted at the time.
    pub is_low: bool,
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

#[derive(Default)]
struct PollerState {
    followers: BTreeMap<String, ReleaseQuery>,
    repositories: BTreeMap<RepoSlug, Repository>,
    totals: Totals,
}

/// Counters since the start, for metrics.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Totals {
    pub readings: u64,
    /// Requests that were sent.
    pub requests: u64,
    /// Requests that got a 304.
    pub not_modified: u64,
    /// When a repository was last read without an error.
    pub last_success: Option<Timestamp>,
}

/// What the poller knows about one repository.
#[derive(Default)]
struct Repository {
    /// Everything that its followers want.
    wants: Wants,
    /// When the next poll is due. It is `None` while a poll is in flight.
    due: Option<Timestamp>,
    /// The followers want more than the poll in flight will return, so another must follow it.
    poll_again: bool,
    /// When the poll for the last hint is or was due.
    hint_due: Option<Timestamp>,
    /// The number of consecutive polls that failed.
    failures: u32,
    polls: u64,
    /// When it was last read without an error, and whether it was private.
    last_read: Option<(Timestamp, bool)>,
    view: Option<Arc<View>>,
}

impl Poller {
    /// `on_change` must not block.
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
    pub fn follow(&self, follower: &str, followed: ReleaseQuery) {
        let now = self.forge.client().now();
        let mut state = self.state();
        let previous = state.followers.insert(follower.to_owned(), followed.clone());
        let abandoned = match previous {
            Some(previous) if previous.repo != followed.repo => {
                state.update_wants(previous.repo, now)
            }
            _ => None,
        };
        state.update_wants(followed.repo, now);
        drop(state);

        self.forget(abandoned);
        self.wake.notify_one();
    }

    pub fn unfollow(&self, follower: &str) {
        let now = self.forge.client().now();
        let mut state = self.state();
        let previous = state.followers.remove(follower);
        let abandoned = previous.and_then(|previous| state.update_wants(previous.repo, now));
        drop(state);

        self.forget(abandoned);
    }

    /// Polls a repository now, if it has followers. Hints in quick succession share one later poll.
    pub fn hint(&self, repo: &RepoSlug) {
        self.forge.expire(repo);
        let now = self.forge.client().now();
        if let Some(entry) = self.state().repositories.get_mut(repo)
            && entry.hint_due.is_none_or(|due| due <= now)
        {
            let soon = entry.hint_due.map_or(now, |last| after(last, MIN_HINT_INTERVAL).max(now));
            entry.hint_due = Some(soon);
            entry.due = entry.due.map(|due| due.min(soon));
            self.wake.notify_one();
        }
    }

    /// Drops the cached state of a repository that has lost its last follower.
    fn forget(&self, abandoned: Option<RepoSlug>) {
        if let Some(repo) = abandoned {
            self.forge.forget(&repo);
        }
    }

    /// Returns the result of a repository's last poll, if there was one.
    pub fn view(&self, repo: &RepoSlug) -> Option<Arc<View>> {
        self.state().repositories.get(repo)?.view.clone()
    }

    /// Returns when a repository was last read without an error, and whether it was private.
    pub fn last_read(&self, repo: &RepoSlug) -> Option<(Timestamp, bool)> {
        self.state().repositories.get(repo)?.last_read
    }

    pub fn totals(&self) -> Totals {
        self.state().totals
    }

    /// Polls until `stop` completes. Polls in flight are then cancelled.
    pub async fn run(&self, stop: impl Future<Output = ()>) {
        let mut stop = std::pin::pin!(stop);
        let mut running = FuturesUnordered::new();
        let concurrency = self.settings.concurrency.max(1);
        loop {
            let free = concurrency.saturating_sub(running.len());
            let (due, next) = self.state().take_due(self.forge.client().now(), free);
            self.report_overdue();
            for (repo, wants) in due {
                running.push(async move {
                    let reading = self.forge.read(&repo, &wants).await;
                    (repo, wants, reading)
                });
            }

            // With all slots busy, only a finished poll needs to wake the loop.
            let wake_at = if running.len() < concurrency { next } else { None };
            tokio::select! {
                () = &mut stop => return,
                Some((repo, wants, reading)) = running.next() => {
                    self.record(&repo, &wants, reading);
                }
                () = self.wait_for_wake_up(wake_at) => {}
            }
        }
    }

    /// Marks the result of a repository as unknown if its poll is overdue because other polls hang.
    /// Otherwise its followers would take an old result for a current one.
    fn report_overdue(&self) {
        let now = self.forge.client().now();
        let mut state = self.state();

        let mut overdue = Vec::new();
        for (repo, entry) in &mut state.repositories {
            if entry.due.is_some_and(|due| between(due, now) > OVERDUE)
                && let Some(view) = entry.view.as_mut()
                && view.reading.problem().is_none()
            {
                let why = "GitHub is so slow that the poll is five minutes late".to_owned();
                let why = Unknown::Failed { why, category: "deadline" };
                Arc::make_mut(view).reading = PollResult::unknown(now, &entry.wants, &why);
                overdue.push(repo.clone());
            }
        }
        let overdue: Vec<_> =
            overdue.into_iter().map(|repo| (state.followers_of(&repo), repo)).collect();
        drop(state);

        for (followers, repo) in overdue {
            (self.on_change)(&repo, &followers);
        }
    }

    /// Waits for a new follower or a hint, or until `time`.
    async fn wait_for_wake_up(&self, time: Option<Timestamp>) {
        let now = self.forge.client().now();
        let wait = time.map_or(MAX_SLEEP, |time| between(now, time).min(MAX_SLEEP));
        let _ = tokio::time::timeout(wait, self.wake.notified()).await;
    }

    /// Stores the result of a poll, schedules the next one, and tells the followers for whom
    /// something has changed.
    fn record(&self, repo: &RepoSlug, wants: &Wants, reading: PollResult) {
        let now = self.forge.client().now();
        let client = self.forge.client();
        let budget = self.forge.budget(repo);
        let is_low = budget.is_low(now);

        let mut state = self.state();
        state.totals.add(&reading);
        let pace = Pace {
            interval: self.settings.interval,
            anonymous: client.is_anonymous(),
            repositories: state.polled_repositories(client.is_anonymous()),
            requests: reading.requests.all,
            quota: budget.quota(now),
        };
        let Some(entry) = state.repositories.get_mut(repo) else {
            // The last follower left during the poll, which put the repository back into the cache.
            drop(state);
            self.forge.forget(repo);
            return;
        };

        entry.polls += 1;
        if let Ok(identity) = &reading.identity
            && reading.problem().is_none()
        {
            entry.last_read = Some((reading.at, identity.private));
        }

        let outcome = entry.outcome(&reading);
        let seed = seed(self.settings.seed, repo, entry.polls);
        let next = next_poll(now, outcome, &pace, seed);
        let next = entry.schedule(next, reading.at, now);

        let new = Arc::new(View { reading, next, is_low });
        let old = entry.view.replace(new.clone());
        let has_changed = |wants| {
            old.as_ref().is_none_or(|old| {
                old.is_low != is_low || !old.reading.has_same_content(&new.reading, wants)
            })
        };
        let followers: Vec<_> = state
            .followers
            .iter()
            .filter(|(_, query)| query.repo == *repo && has_changed(&query.wants))
            .map(|(follower, _)| follower.clone())
            .collect();
        drop(state);

        let changed = !followers.is_empty();
        tracing::debug!(%repo, %next, changed, ?wants, "read a repository");
        if changed {
            (self.on_change)(repo, &followers);
        }
    }

    fn state(&self) -> MutexGuard<'_, PollerState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl fmt::Debug for Poller {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Poller").field("settings", &self.settings).finish_non_exhaustive()
    }
}

impl PollerState {
    fn followers_of(&self, repo: &RepoSlug) -> Vec<String> {
        let followers = self.followers.iter().filter(|(_, followed)| followed.repo == *repo);
        followers.map(|(follower, _)| follower.clone()).collect()
    }

    /// Counts the repositories that share the rate limit. Those in back-off send few requests, so
    /// they count only towards the small limit for anonymous requests.
    fn polled_repositories(&self, is_anonymous: bool) -> u32 {
        let polled = self.repositories.values().filter(|entry| entry.failures == 0 || is_anonymous);
        u32::try_from(polled.count()).unwrap_or(u32::MAX)
    }

    /// Updates a repository's entry to what its followers want. Returns the repository if it has no
    /// followers left.
    fn update_wants(&mut self, repo: RepoSlug, now: Timestamp) -> Option<RepoSlug> {
        let mut wants: Option<Wants> = None;
        for query in self.followers.values().filter(|query| query.repo == repo) {
            wants.get_or_insert_default().join(&query.wants);
        }
        let Some(wants) = wants else {
            self.repositories.remove(&repo);
            return Some(repo);
        };

        let entry = self
            .repositories
            .entry(repo)
            .or_insert_with(|| Repository { due: Some(now), ..Repository::default() });
        let mut joined = entry.wants.clone();
        joined.join(&wants);
        let wants_more = joined != entry.wants;
        entry.wants = wants;

        if wants_more {
            match &mut entry.due {
                // This cannot exceed a rate limit: the client enforces it, and reports it in the
                // result.
                Some(due) => *due = now,
                None => entry.poll_again = true,
            }
        }
        None
    }

    /// Takes up to `free` repositories that are due, and returns when the next one is due.
    fn take_due(
        &mut self,
        now: Timestamp,
        free: usize,
    ) -> (Vec<(RepoSlug, Wants)>, Option<Timestamp>) {
        for entry in self.repositories.values_mut() {
            // If the clock went back, the next poll would be delayed by as much.
            if entry.view.as_ref().is_some_and(|view| between(now, view.reading.at) > MAX_SLEEP) {
                entry.due = entry.due.map(|_| now);
                entry.hint_due = None;
            }
        }

        let mut order: Vec<_> = self
            .repositories
            .iter()
            .filter_map(|(repo, entry)| Some((entry.due?, repo.clone())))
            .collect();
        order.sort();
        let taken = order.iter().take_while(|(due, _)| *due <= now).take(free).count();
        let next = order.get(taken).map(|(due, _)| *due);

        let due = order.into_iter().take(taken).filter_map(|(_, repo)| {
            let entry = self.repositories.get_mut(&repo)?;
            entry.due = None;
            Some((repo, entry.wants.clone()))
        });
        (due.collect(), next)
    }
}

impl Totals {
    fn add(&mut self, reading: &PollResult) {
        let Requests { all, not_modified } = reading.requests;
        self.readings += 1;
        self.requests += u64::from(all);
        self.not_modified += u64::from(not_modified);
        if reading.problem().is_none() {
            self.last_success = self.last_success.max(Some(reading.at));
        }
    }
}

impl Repository {
    /// Sets and returns when the next poll is due. That is at `regular`, unless a follower or a
    /// hint asked for an earlier one after the last poll started at `polled_at`.
    fn schedule(&mut self, regular: Timestamp, polled_at: Timestamp, now: Timestamp) -> Timestamp {
        // Poll again even under a rate limit: the client sends nothing, and the follower learns
        // why.
        let mut next = if std::mem::take(&mut self.poll_again) { now } else { regular };
        if let Some(hint_due) = self.hint_due
            && hint_due > polled_at
        {
            next = next.min(hint_due);
        }
        self.due = Some(next);
        next
    }

    /// Classifies the result of a poll, and counts consecutive failures.
    fn outcome(&mut self, reading: &PollResult) -> Outcome {
        match reading.problem() {
            // After a 401 the client backs off by itself, and a new token should be tried at once.
            None | Some(Unknown::Denied { status: 401 }) => {
                self.failures = 0;
                Outcome::Read
            }
            Some(Unknown::Throttled { until }) => Outcome::Throttled { until: *until },
            Some(Unknown::Hidden | Unknown::Denied { .. } | Unknown::Failed { .. }) => {
                self.failures = self.failures.saturating_add(1);
                Outcome::Failed { in_a_row: self.failures }
            }
        }
    }
}

/// Derives a seed for the jitter that differs between processes, repositories and polls.
fn seed(process_seed: u64, repo: &RepoSlug, polls: u64) -> u64 {
    let name = repo.as_str().bytes().fold(process_seed, |seed, byte| {
        seed.wrapping_mul(31).wrapping_add(u64::from(byte.to_ascii_lowercase()))
    });
    name.wrapping_add(polls.wrapping_mul(0x9e37_79b9_7f4a_7c15))
}
