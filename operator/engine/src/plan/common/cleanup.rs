//! Deletes old Releases and Rollbacks, once a target has more of them than it may keep.

use std::cmp::Ordering;

use belay_api::{Release, Rollback};

use crate::{
    breaker::counts_towards_breaker_until,
    history::{History, from_release_name, has_ended, name, rollback_name, to_release_name},
    observed::ReleaseLimit,
    plan::{Precondition, Step},
};

/// How many Releases a target keeps, unless its namespace sets a limit.
pub(crate) const DEFAULT_RELEASES: usize = 30;
/// How many ended Rollbacks a target keeps.
const MAX_ENDED_ROLLBACKS: usize = 10;

pub(crate) fn parse_limit(text: &str) -> Option<usize> {
    text.parse().ok().filter(|limit| *limit > 0)
}

pub(crate) fn releases_to_keep(limit: &ReleaseLimit) -> usize {
    match limit {
        ReleaseLimit::Unset => DEFAULT_RELEASES,
        ReleaseLimit::Set(text) => parse_limit(text).unwrap_or(DEFAULT_RELEASES),
        // The namespace may allow more than the default, and a deletion cannot be undone.
        ReleaseLimit::Unknown { .. } => usize::MAX,
    }
}

impl History<'_> {
    /// Deletes one Release that is over the limit and not needed, or else one such Rollback. The
    /// Release that comes first in `deletion_order` goes first.
    pub(crate) fn delete_excess(
        &self,
        limit: &ReleaseLimit,
        is_needed: impl Fn(&Release) -> bool,
        deletion_order: impl Fn(&Release, &Release) -> Ordering,
    ) -> Option<Step> {
        // One that only waits for somebody's finalizer does not count.
        let staying = self
            .releases
            .iter()
            .copied()
            .filter(|release| release.metadata.deletion_timestamp.is_none());
        if staying.clone().count() > releases_to_keep(limit) {
            let unneeded = staying.filter(|release| {
                !self.is_active(release)
                    && !is_needed(release)
                    && !self.has_pending_rollback_for(release)
            });
            if let Some(first) = unneeded.min_by(|left, right| deletion_order(left, right)) {
                let precondition = Precondition::from_metadata(&first.metadata);
                return Some(Step::DeleteRelease { name: name(first).to_owned(), precondition });
            }
        }
        self.delete_excess_rollback()
    }

    /// Whether a pending Rollback needs this Release. Until it starts, only its spec names one.
    fn has_pending_rollback_for(&self, release: &Release) -> bool {
        self.pending_rollbacks().any(|rollback| {
            rollback.spec.to_release_ref.name == name(release) || involves(rollback, release)
        })
    }

    fn delete_excess_rollback(&self) -> Option<Step> {
        let mut ended = self.rollbacks.iter().filter(|rollback| {
            has_ended(rollback) && rollback.metadata.deletion_timestamp.is_none()
        });
        if ended.clone().count() <= MAX_ENDED_ROLLBACKS {
            return None;
        }

        // Keep the Rollbacks that count towards the limit on automatic rollbacks, and those from or
        // to the active Release.
        let oldest = ended.find(|rollback| {
            counts_towards_breaker_until(rollback, self.now).is_none()
                && !self.active.is_some_and(|active| involves(rollback, active))
        })?;
        let precondition = Precondition::from_metadata(&oldest.metadata);
        Some(Step::DeleteRollback { name: rollback_name(oldest).to_owned(), precondition })
    }
}

/// Whether a Rollback goes from or to a Release.
fn involves(rollback: &Rollback, release: &Release) -> bool {
    [from_release_name(rollback), to_release_name(rollback)].contains(&Some(name(release)))
}
