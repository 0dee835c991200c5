//! What the poller knows: who follows which repository, and when each is due.
//!
//! A *follower* is a target, by its namespace and name, and its *wants* are the releases that it
//! needs to know of. A *hint* is a call of the operator's webhook which says that a repository has
//! changed.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use jiff::Timestamp;

use super::{
    PollOutcome, PollResult, ReadFailure, ReleaseQuery, RepoSlug, RequestCounts, WantedReleases,
};
use crate::clock::{after, between};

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
    pub(super) followers: BTreeMap<String, ReleaseQuery>,
    pub(super) repositories: BTreeMap<RepoSlug, FollowedRepo>,
    pub(super) totals: PollTotals,
}

/// The polls to start now.
pub(super) struct DuePolls {
    pub(super) polls: Vec<ReleaseQuery>,
    /// When the first of the remaining repositories is due.
    pub(super) next_due: Option<Timestamp>,
}

impl PollerState {
    /// Returns the followers of a repository whose wants satisfy `is_affected`.
    pub(super) fn followers_of(
        &self,
        repo: &RepoSlug,
        is_affected: impl Fn(&WantedReleases) -> bool,
    ) -> Vec<String> {
        self.followers
            .iter()
            .filter(|(_, query)| query.repo == *repo && is_affected(&query.wanted))
            .map(|(follower, _)| follower.clone())
            .collect()
    }

    /// Counts the repositories that share the rate limit. Those in back-off send few requests, so
    /// they count only towards the small limit for anonymous requests.
    pub(super) fn count_polled(&self, is_anonymous: bool) -> u32 {
        let polled = self.repositories.values().filter(|entry| entry.failures == 0 || is_anonymous);
        u32::try_from(polled.count()).unwrap_or(u32::MAX)
    }

    /// Updates a repository's entry to what its followers want. Returns the repository if it has no
    /// followers left.
    pub(super) fn update_wants(&mut self, repo: RepoSlug, now: Timestamp) -> Option<RepoSlug> {
        let mut wants: Option<WantedReleases> = None;
        for query in self.followers.values().filter(|query| query.repo == repo) {
            wants.get_or_insert_default().merge(&query.wanted);
        }
        let Some(wants) = wants else {
            self.repositories.remove(&repo);
            return Some(repo);
        };

        let entry = self.repositories.entry(repo).or_insert_with(|| FollowedRepo::due_at(now));
        entry.set_wants(wants, now);
        None
    }

    /// Takes up to `limit` repositories that are due, the longest waiting first.
    pub(super) fn take_due(&mut self, now: Timestamp, limit: usize) -> DuePolls {
        let mut queue = Vec::new();
        for (repo, entry) in &mut self.repositories {
            entry.adjust_to_clock(now);
            if let Some(due) = entry.due {
                queue.push((due, repo, entry));
            }
        }
        queue.sort_by_key(|(due, ..)| *due);

        let mut polls = Vec::new();
        for (due, repo, entry) in queue {
            if due > now || polls.len() == limit {
                return DuePolls { polls, next_due: Some(due) };
            }
            entry.due = None;
            polls.push(ReleaseQuery { repo: repo.clone(), wanted: entry.wants.clone() });
        }
        DuePolls { polls, next_due: None }
    }

    /// Marks the result of a repository as unknown if its poll is overdue because other polls hang.
    /// Otherwise its followers would take an old result for a current one. Returns the repositories
    /// that it has marked.
    pub(super) fn mark_overdue(&mut self, now: Timestamp) -> Vec<RepoSlug> {
        let mut overdue = Vec::new();
        for (repo, entry) in &mut self.repositories {
            if entry.due.is_some_and(|due| between(due, now) > MAX_POLL_DELAY)
                && let Some(last_poll) = entry.last_poll.as_mut()
                && last_poll.result.first_failure().is_none()
            {
                let message = "GitHub is so slow that the poll is five minutes late".to_owned();
                let failure = ReadFailure::Failed { message, category: "deadline" };
                Arc::make_mut(last_poll).result = PollResult::unknown(now, &entry.wants, &failure);
                overdue.push(repo.clone());
            }
        }
        overdue
    }
}

/// What the poller knows about one repository.
#[derive(Default)]
pub(super) struct FollowedRepo {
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

    /// Replaces the wants. Anything that has not been read yet is polled as soon as possible. This
    /// cannot exceed a rate limit, because the client enforces that, and reports it in the result.
    fn set_wants(&mut self, wants: WantedReleases, now: Timestamp) {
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
            Some(ReadFailure::Hidden | ReadFailure::Denied { .. } | ReadFailure::Failed { .. }) => {
                self.failures = self.failures.saturating_add(1);
                PollOutcome::Failed { in_a_row: self.failures }
            }
        }
    }
}
