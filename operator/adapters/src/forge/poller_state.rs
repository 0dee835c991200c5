//! What the poller knows: who follows which repository, and when each is due.
//!
//! A *follower* is a target, by its namespace and name, and its *wants* are the releases that it
//! needs to know of. A *hint* is a call of the operator's webhook which says that a repository has
//! changed.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use belay_clock::{after, between};
use jiff::Timestamp;

use super::{
    PollOutcome, PollResult, ReadFailure, ReleaseQuery, RepoSlug, RequestCounts, WantedReleases,
};

/// If the last poll seems to lie this far in the future, the clock has been set back.
const MAX_CLOCK_SETBACK: Duration = Duration::from_mins(1);

/// When a poll is this late, the result of the previous one no longer counts as current.
const MAX_POLL_DELAY: Duration = Duration::from_mins(5);

/// The minimum interval between two polls of a repository that hints trigger.
const MIN_HINT_INTERVAL: Duration = Duration::from_secs(5);

/// The result of a repository's last poll.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LastPoll {
    pub result: PollResult,
    /// When the next poll is due.
    pub next_due: Timestamp,
    /// Whether the credential's rate limit was nearly exhausted at the time.
    pub is_quota_low: bool,
}

/// The last poll of a repository that had no error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LastRead {
    pub started_at: Timestamp,
    /// Whether the repository was private at that time.
    pub is_private: bool,
}

/// Counters since the start, for metrics.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct PollTotals {
    pub polls: u64,
    /// Requests that were sent.
    pub requests: u64,
    /// Requests that got a 304.
    pub not_modified: u64,
    /// When a repository was last read without an error.
    pub last_success: Option<Timestamp>,
}

impl PollTotals {
    pub(super) fn add(&mut self, result: &PollResult) {
        let RequestCounts { total, not_modified } = result.requests;
        self.polls += 1;
        self.requests += u64::from(total);
        self.not_modified += u64::from(not_modified);
        if result.first_failure().is_none() {
            self.last_success = self.last_success.max(Some(result.started_at));
        }
    }
}

#[derive(Default)]
pub(super) struct PollerState {
    /// The repository of each follower.
    followed: BTreeMap<String, RepoSlug>,
    repositories: BTreeMap<RepoSlug, FollowedRepo>,
    /// The repositories that wait for a poll, by when it is due.
    queue: BTreeSet<(Timestamp, RepoSlug)>,
    /// How many repositories are in back-off.
    failing: usize,
    /// The latest time that the clock has shown since it was last set back.
    latest_time: Timestamp,
    pub(super) totals: PollTotals,
}

/// The polls to start now.
pub(super) struct DuePolls {
    pub(super) polls: Vec<ReleaseQuery>,
    /// When the first of the remaining repositories is due.
    pub(super) next_due: Option<Timestamp>,
}

impl PollerState {
    pub(super) fn get(&self, repo: &RepoSlug) -> Option<&FollowedRepo> {
        self.repositories.get(repo)
    }

    /// Changes a repository's entry, if it has followers. It keeps the queue and the count of
    /// failures current, so that no poll has to look at all repositories.
    pub(super) fn change<T>(
        &mut self,
        repo: &RepoSlug,
        change: impl FnOnce(&mut FollowedRepo) -> T,
    ) -> Option<T> {
        let entry = self.repositories.get_mut(repo)?;
        if let Some(due) = entry.due {
            self.queue.remove(&(due, repo.clone()));
        }
        self.failing -= usize::from(entry.failures > 0);

        let result = change(entry);
        if entry.followers.is_empty() {
            self.repositories.remove(repo);
        } else {
            self.queue.extend(entry.due.map(|due| (due, repo.clone())));
            self.failing += usize::from(entry.failures > 0);
        }
        Some(result)
    }

    /// Counts the repositories that share the rate limit. Those in back-off send few requests, so
    /// they count only towards the small limit for anonymous requests.
    pub(super) fn count_polled(&self, is_anonymous: bool) -> u32 {
        let left_out = if is_anonymous { 0 } else { self.failing };
        u32::try_from(self.repositories.len() - left_out).unwrap_or(u32::MAX)
    }

    /// Replaces what a follower follows. Returns its previous repository if that has no followers
    /// left.
    pub(super) fn follow(
        &mut self,
        follower: &str,
        query: Option<ReleaseQuery>,
        now: Timestamp,
    ) -> Option<RepoSlug> {
        let mut previous = self.followed.remove(follower);
        if let Some(ReleaseQuery { repo, wanted }) = query {
            previous.take_if(|previous| *previous == repo);
            self.repositories.entry(repo.clone()).or_insert_with(|| FollowedRepo::due_at(now));
            self.change(&repo, |entry| entry.set_wants(follower, Some(wanted), now));
            self.followed.insert(follower.to_owned(), repo);
        }

        let previous = previous?;
        self.change(&previous, |entry| entry.set_wants(follower, None, now));
        if self.repositories.contains_key(&previous) { None } else { Some(previous) }
    }

    /// Takes up to `limit` repositories that are due, the longest waiting first.
    pub(super) fn take_due(&mut self, now: Timestamp, limit: usize) -> DuePolls {
        if between(now, self.latest_time) > MAX_CLOCK_SETBACK {
            self.latest_time = now;
            for repo in self.repositories.keys().cloned().collect::<Vec<_>>() {
                self.change(&repo, |entry| entry.adjust_to_clock(now));
            }
        }
        self.latest_time = self.latest_time.max(now);

        let mut polls = Vec::new();
        while let Some((due, repo)) = self.queue.first().cloned() {
            if due > now || polls.len() == limit {
                return DuePolls { polls, next_due: Some(due) };
            }
            let wanted = self.change(&repo, |entry| {
                entry.due = None;
                entry.wants.clone()
            });
            polls.push(ReleaseQuery { repo, wanted: wanted.unwrap_or_default() });
        }
        DuePolls { polls, next_due: None }
    }

    /// Marks the result of a repository as unknown if its poll is overdue because other polls hang.
    /// Otherwise its followers would take an old result for a current one. Returns the repositories
    /// that it has marked, with their followers.
    pub(super) fn mark_overdue(&mut self, now: Timestamp) -> Vec<(RepoSlug, Vec<String>)> {
        let mut overdue = Vec::new();
        for (_, repo) in
            self.queue.iter().take_while(|(due, _)| between(*due, now) > MAX_POLL_DELAY)
        {
            if let Some(entry) = self.repositories.get_mut(repo)
                && let Some(last_poll) = entry.last_poll.as_mut()
                && last_poll.result.first_failure().is_none()
            {
                let message = "GitHub is so slow that the poll is five minutes late".to_owned();
                let failure = ReadFailure::Failed { message, category: "deadline" };
                Arc::make_mut(last_poll).result = PollResult::unknown(now, &entry.wants, &failure);
                overdue.push((repo.clone(), entry.followers(|_| true)));
            }
        }
        overdue
    }
}

/// What the poller knows about one repository.
#[derive(Default)]
pub(super) struct FollowedRepo {
    /// Its followers, by what they want. Most want the same, so there are few wants to merge.
    followers: Vec<(WantedReleases, BTreeSet<String>)>,
    /// Everything that its followers want.
    wants: WantedReleases,
    /// When the next poll is due. It is `None` while a poll is in flight.
    due: Option<Timestamp>,
    /// The followers want more than the poll in flight will return, so another must follow it.
    poll_again: bool,
    /// When the poll for the last hint is or was due.
    hint_due: Option<Timestamp>,
    /// The number of consecutive polls that failed.
    failures: u32,
    pub(super) poll_count: u64,
    pub(super) last_read: Option<LastRead>,
    pub(super) last_poll: Option<Arc<LastPoll>>,
}

impl FollowedRepo {
    fn due_at(due: Timestamp) -> Self {
        Self { due: Some(due), ..Self::default() }
    }

    /// Returns the followers whose wants satisfy `is_affected`.
    pub(super) fn followers(&self, is_affected: impl Fn(&WantedReleases) -> bool) -> Vec<String> {
        let affected = self.followers.iter().filter(|(wanted, _)| is_affected(wanted));
        affected.flat_map(|(_, followers)| followers).cloned().collect()
    }

    /// Replaces a follower's wants, or removes the follower. Anything that has not been read yet is
    /// polled as soon as possible. This cannot exceed a rate limit, because the client enforces
    /// that, and reports it in the result.
    fn set_wants(&mut self, follower: &str, wanted: Option<WantedReleases>, now: Timestamp) {
        self.followers.retain_mut(|(_, followers)| {
            followers.remove(follower);
            !followers.is_empty()
        });
        if let Some(wanted) = wanted {
            match self.followers.iter_mut().find(|(others, _)| *others == wanted) {
                Some((_, followers)) => followers.extend([follower.to_owned()]),
                None => self.followers.push((wanted, [follower.to_owned()].into())),
            }
        }

        let mut wants = WantedReleases::default();
        for (wanted, _) in &self.followers {
            wants.merge(wanted);
        }
        let mut joined = self.wants.clone();
        joined.merge(&wants);
        let wants_more = joined != self.wants;
        self.wants = wants;

        if wants_more {
            match &mut self.due {
                Some(due) => *due = now,
                None => self.poll_again = true,
            }
        }
    }

    /// Brings the next poll forward. Returns `false` if an earlier hint has already done so.
    pub(super) fn hint(&mut self, now: Timestamp) -> bool {
        let hint_due = match self.hint_due {
            Some(pending) if pending > now => return false,
            Some(last) => after(last, MIN_HINT_INTERVAL).max(now),
            None => now,
        };
        self.hint_due = Some(hint_due);
        self.due = self.due.map(|due| due.min(hint_due));
        true
    }

    /// Polls at once if the clock has been set back, which would delay the next poll by as much.
    fn adjust_to_clock(&mut self, now: Timestamp) {
        let Some(last_poll) = &self.last_poll else { return };
        if between(now, last_poll.result.started_at) <= MAX_CLOCK_SETBACK {
            return;
        }

        self.hint_due = None;
        if let Some(due) = &mut self.due {
            *due = now;
        }
    }

    /// Sets and returns when the next poll is due. That is at `regular`, unless a follower or a
    /// hint asked for an earlier one after the last poll started at `polled_at`.
    pub(super) fn schedule(
        &mut self,
        regular: Timestamp,
        polled_at: Timestamp,
        now: Timestamp,
    ) -> Timestamp {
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

    /// Counts a finished poll, and classifies its result.
    pub(super) fn record_poll(&mut self, result: &PollResult) -> PollOutcome {
        self.poll_count += 1;
        if let Ok(identity) = &result.identity
            && result.first_failure().is_none()
        {
            self.last_read =
                Some(LastRead { started_at: result.started_at, is_private: identity.is_private });
        }

        match result.first_failure() {
            // After a 401 the client backs off by itself, and a new token should be tried at once.
            None | Some(ReadFailure::Denied { status: 401 }) => {
                self.failures = 0;
                PollOutcome::Read
            }
            Some(ReadFailure::Throttled { until }) => PollOutcome::Throttled { until: *until },
            Some(
                ReadFailure::Hidden
                | ReadFailure::Denied { .. }
                | ReadFailure::Failed { .. }
                | ReadFailure::ProxyRefusedPassword { .. },
            ) => {
                self.failures = self.failures.saturating_add(1);
                PollOutcome::Failed { in_a_row: self.failures }
            }
        }
    }
}
