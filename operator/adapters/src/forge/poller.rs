//! Polls each repository once for all the targets that follow it.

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

/// When a poll has waited this long for its turn, the one before it is no longer recent.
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
    state: Mutex<State>,
    wake: Notify,
    on_change: OnChange,
}

#[derive(Default)]
struct State {
    followers: BTreeMap<String, ReleaseQuery>,
    repositories: BTreeMap<RepoSlug, Entry>,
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

#[derive(Default)]
struct Entry {
    wants: Wants,
    /// `None` while a poll is in flight.
    due: Option<Timestamp>,
    /// The followers want more than the poll in flight will return, so another must follow it.
    again: bool,
    /// When the poll for the last hint is or was due.
    hinted: Option<Timestamp>,
    failures: u32,
    readings: u64,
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
        let before = state.followers.insert(follower.to_owned(), followed.clone());
        let left = before.map(|before| before.repo).filter(|repo| *repo != followed.repo);
        let gone = state.settle(left, now);
        state.settle(Some(followed.repo), now);
        drop(state);
        self.leave(gone);
        self.wake.notify_one();
    }

    pub fn unfollow(&self, follower: &str) {
        let now = self.forge.client().now();
        let mut state = self.state();
        let before = state.followers.remove(follower);
        let gone = state.settle(before.map(|before| before.repo), now);
        drop(state);
        self.leave(gone);
    }

    /// Polls a repository now, if it has followers. Hints in quick succession share one later poll.
    pub fn hint(&self, repo: &RepoSlug) {
        self.forge.expire(repo);
        let now = self.forge.client().now();
        if let Some(entry) = self.state().repositories.get_mut(repo)
            && entry.hinted.is_none_or(|due| due <= now)
        {
            let soon = entry.hinted.map_or(now, |last| after(last, MIN_HINT_INTERVAL).max(now));
            (entry.hinted, entry.due) = (Some(soon), entry.due.map(|due| due.min(soon)));
            self.wake.notify_one();
        }
    }

    fn leave(&self, gone: Option<RepoSlug>) {
        if let Some(repo) = gone {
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
        loop {
            let free = self.settings.concurrency.max(1).saturating_sub(running.len());
            let (due, next) = self.state().take(self.forge.client().now(), free);
            self.report_overdue();
            for (repo, wants) in due {
                running.push(async move {
                    let reading = self.forge.read(&repo, &wants).await;
                    (repo, wants, reading)
                });
            }
            // With all slots busy, only a finished poll needs to wake the loop.
            let wake_at =
                if running.len() < self.settings.concurrency.max(1) { next } else { None };
            tokio::select! {
                () = &mut stop => return,
                Some((repo, wants, reading)) = running.next() => {
                    self.record(&repo, &wants, reading);
                }
                () = self.woken(wake_at) => {}
            }
        }
    }

    /// Withdraws the results of repositories that wait behind polls that hang.
    fn report_overdue(&self) {
        let now = self.forge.client().now();
        let mut state = self.state();
        let mut overdue = Vec::new();
        for (repo, entry) in &mut state.repositories {
            if entry.due.is_some_and(|due| between(due, now) > OVERDUE)
                && let Some(view) = entry.view.as_mut().filter(|it| it.reading.problem().is_none())
            {
                let why = "GitHub is so slow that the poll is five minutes late".to_owned();
                let why = Unknown::Failed { why, category: "deadline" };
                Arc::make_mut(view).reading = PollResult::unknown(now, &entry.wants, &why);
                overdue.push(repo.clone());
            }
        }
        let overdue: Vec<_> = overdue.into_iter().map(|it| (state.followers_of(&it), it)).collect();
        drop(state);
        for (followers, repo) in overdue {
            (self.on_change)(&repo, &followers);
        }
    }

    /// Waits for a new follower or a hint, or until `time`.
    async fn woken(&self, time: Option<Timestamp>) {
        let now = self.forge.client().now();
        let wait = time.map_or(MAX_SLEEP, |time| between(now, time).min(MAX_SLEEP));
        let _ = tokio::time::timeout(wait, self.wake.notified()).await;
    }

    fn record(&self, repo: &RepoSlug, wants: &Wants, reading: PollResult) {
        let now = self.forge.client().now();
        let client = self.forge.client();
        let budget = self.forge.budget(repo);
        // Repositories in back-off send few requests, so count them only for the anonymous limit.
        let counts = |entry: &&Entry| entry.failures == 0 || client.is_anonymous();
        let pace = |state: &State| Pace {
            interval: self.settings.interval,
            anonymous: client.is_anonymous(),
            repositories: u32::try_from(state.repositories.values().filter(counts).count())
                .unwrap_or(u32::MAX),
            requests: reading.requests.all,
            quota: budget.quota(now),
        };
        let is_low = budget.is_low(now);
        let mut state = self.state();
        state.totals.add(&reading);
        let pace = pace(&state);
        let Some(entry) = state.repositories.get_mut(repo) else {
            // The last follower left during the poll, which put the repository back into the cache.
            drop(state);
            self.forge.forget(repo);
            return;
        };
        entry.readings += 1;
        if let (Ok(identity), None) = (&reading.identity, reading.problem()) {
            entry.last_read = Some((reading.at, identity.private));
        }
        let outcome = entry.outcome(&reading);
        let seed = seed(self.settings.seed, repo, entry.readings);
        let next = next_poll(now, outcome, &pace, seed);
        // Poll again even under a rate limit: the client sends nothing, and the follower learns
        // why.
        let next = if std::mem::take(&mut entry.again) { now } else { next };
        let next = entry.hinted.filter(|due| *due > reading.at).map_or(next, |due| due.min(next));
        entry.due = Some(next);
        let new = Arc::new(View { reading, next, is_low });
        let old = entry.view.replace(new.clone()).filter(|old| old.is_low == is_low);
        let is_news = |wants| {
            old.as_ref().is_none_or(|old| !old.reading.has_same_content(&new.reading, wants))
        };
        let followers =
            state.followers.iter().filter(|(_, it)| it.repo == *repo && is_news(&it.wants));
        let followers: Vec<_> = followers.map(|(follower, _)| follower.clone()).collect();
        drop(state);
        let changed = !followers.is_empty();
        tracing::debug!(%repo, %next, changed, ?wants, "read a repository");
        if changed {
            (self.on_change)(repo, &followers);
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl fmt::Debug for Poller {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Poller").field("settings", &self.settings).finish_non_exhaustive()
    }
}

impl State {
    fn followers_of(&self, repo: &RepoSlug) -> Vec<String> {
        let followers = self.followers.iter().filter(|(_, followed)| followed.repo == *repo);
        followers.map(|(follower, _)| follower.clone()).collect()
    }

    /// Updates a repository's entry to what its followers want. Returns the repository if it has no
    /// followers left.
    fn settle(&mut self, repo: Option<RepoSlug>, now: Timestamp) -> Option<RepoSlug> {
        let repo = repo?;
        let followers = self.followers.values().filter(|followed| followed.repo == repo);
        let wants = followers.map(|followed| &followed.wants).fold(None, |all, wants| {
            let mut all: Wants = all.unwrap_or_default();
            all.join(wants);
            Some(all)
        });
        let Some(wants) = wants else {
            self.repositories.remove(&repo);
            return Some(repo);
        };
        let entry = self
            .repositories
            .entry(repo)
            .or_insert_with(|| Entry { due: Some(now), ..Entry::default() });
        let mut joined = entry.wants.clone();
        joined.join(&wants);
        let more = joined != entry.wants;
        entry.wants = wants;
        if more {
            match &mut entry.due {
                // This cannot exceed a rate limit: the client enforces it, and reports it in the
                // result.
                Some(due) => *due = now,
                None => entry.again = true,
            }
        }
        None
    }

    /// Takes up to `free` repositories that are due, and returns when the next one is due.
    fn take(&mut self, now: Timestamp, free: usize) -> (Vec<(RepoSlug, Wants)>, Option<Timestamp>) {
        for entry in self.repositories.values_mut() {
            // If the clock went back, the next poll would be delayed by as much.
            if entry.view.as_ref().is_some_and(|view| between(now, view.reading.at) > MAX_SLEEP) {
                (entry.due, entry.hinted) = (entry.due.map(|_| now), None);
            }
        }
        let mut order: Vec<_> = self
            .repositories
            .iter()
            .filter_map(|(repo, entry)| Some((entry.due?, repo.clone())))
            .collect();
        order.sort();
        let is_due = |(due, _): &&(Timestamp, RepoSlug)| *due <= now;
        let taken = order.iter().take_while(is_due).take(free).count();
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

impl Entry {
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

fn seed(own: u64, repo: &RepoSlug, readings: u64) -> u64 {
    let name = repo.as_str().bytes().fold(own, |seed, byte| {
        seed.wrapping_mul(31).wrapping_add(u64::from(byte.to_ascii_lowercase()))
    });
    name.wrapping_add(readings.wrapping_mul(0x9e37_79b9_7f4a_7c15))
}
