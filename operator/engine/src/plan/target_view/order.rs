//! Says which of two Releases is the earlier one.
//!
//! Usually their versions do. Tags such as commits have none, and so are ordered by when they were
//! deployed on this target.

use std::cmp::Ordering;

use belay_api::Release;
use jiff::Timestamp;

use super::Target;
use crate::history::{activations, created, end_time, is_update, name, previous_release, tag};

impl Target<'_> {
    /// Whether a Release has no version, because it is a commit or a digest.
    pub(crate) fn has_no_order(&self, release: &Release) -> bool {
        self.rank(release).has_no_order()
    }

    /// Whether `release` is the lower version, or else was deployed before `other`.
    pub(crate) fn comes_before(&self, release: &Release, other: &Release) -> bool {
        self.rank(release).is_below(&self.rank(other)) || self.is_earlier_commit(release, other)
    }

    /// Whether only the history orders the two, and `release` was deployed first. That is also so
    /// for tags that differ only in a commit, such as `1.4.2-4f1c9a2`. Digests have rules of their
    /// own, because the mutable tag can return to one.
    pub(crate) fn is_earlier_commit(&self, release: &Release, other: &Release) -> bool {
        let rank = self.rank(release);
        let other_rank = self.rank(other);
        let is_undecided =
            other_rank.has_no_order() || rank.compare(&other_rank) == Some(Ordering::Equal);
        let has_digest = rank.is_digest() || other_rank.is_digest();
        is_undecided && !has_digest && arrival(release) < arrival(other)
    }

    /// Whether going from the Release `from` to `to` is a step back, or may be one.
    pub(crate) fn is_step_back(&self, from: &Release, to: &Release) -> bool {
        self.rank(to).is_downgrade_from(&self.rank(from))
            || self.is_earlier_commit(to, from)
            || self.was_replaced_by_choice(to, from)
    }

    /// Whether a person has deployed `chosen` in place of `release`. `deploy` never goes down, so
    /// `release` is the earlier one even if its tag has a higher number, such as a ticket's.
    pub(super) fn was_replaced_by_choice(&self, release: &Release, chosen: &Release) -> bool {
        self.choice_of(tag(chosen)).is_some()
            && previous_release(chosen) == Some(name(release))
            && arrival(release) < arrival(chosen)
    }
}

/// When a Release was last deployed on purpose, which a rollback or a repair does not change. Times
/// are whole seconds, so the end of that update breaks a tie.
fn arrival(release: &Release) -> (Option<Timestamp>, Option<Timestamp>) {
    let runs = activations(release);
    if let Some(update) = runs.iter().rfind(|run| is_update(release, run)) {
        return (Some(update.start_time.0), Some(end_time(update).unwrap_or(Timestamp::MAX)));
    }

    // A Release that was restored from a backup is younger than its runs.
    let first_run = runs.first().map(|run| run.start_time.0);
    (first_run.into_iter().chain(created(&release.metadata)).min(), None)
}
