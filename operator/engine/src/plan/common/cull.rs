//! Deletes old Releases and Rollbacks.

use std::cmp::Ordering;

use belay_api::{Release, Rollback};

use super::rollback_status::counts_until;
use crate::{
    history::{History, from_release, has_ended, name, rollback_name, to_release},
    observed::ReleaseLimit,
    plan::{Precondition, Step},
};

pub(crate) const DEFAULT_RELEASES: usize = 30;
const ROLLBACKS: usize = 10;

pub(crate) fn parse_limit(text: &str) -> Option<usize> {
    text.parse().ok().filter(|limit| *limit > 0)
}

pub(crate) fn releases_to_keep(limit: &ReleaseLimit) -> usize {
    match limit {
        ReleaseLimit::Unset => DEFAULT_RELEASES,
        ReleaseLimit::Set(text) => parse_limit(text).unwrap_or(DEFAULT_RELEASES),
        ReleaseLimit::Unknown { .. } => usize::MAX,
    }
}

impl History<'_> {
    /// Deletes the oldest Release or Rollback that is over its limit and not needed.
    pub(crate) fn cull(
        &self,
        limit: &ReleaseLimit,
        is_needed: impl Fn(&Release) -> bool,
        by_age: impl Fn(&Release, &Release) -> Ordering,
    ) -> Option<Step> {
        if self.releases.len() > releases_to_keep(limit) {
            let all = || self.releases.iter().copied();
            let is_kept = |release: &Release| {
                self.is_active(release)
                    || is_needed(release)
                    || self.pending().any(|one| {
                        one.spec.to_release_ref.name == name(release) || moves(one, release)
                    })
            };
            if let Some(oldest) = all().filter(|one| !is_kept(one)).min_by(|a, b| by_age(a, b)) {
                let from = Precondition::of(&oldest.metadata);
                return Some(Step::DeleteRelease { name: name(oldest).to_owned(), from });
            }
        }
        let ended = || self.rollbacks.iter().filter(|one| has_ended(one));
        if ended().count() <= ROLLBACKS {
            return None;
        }
        // Keep the Rollbacks that count towards the breaker, and those from or to the active Release.
        let oldest = ended().find(|one| {
            counts_until(one, self.now).is_none()
                && !self.active.is_some_and(|active| moves(one, active))
        })?;
        let from = Precondition::of(&oldest.metadata);
        Some(Step::DeleteRollback { name: rollback_name(oldest).to_owned(), from })
    }
}

/// Whether a Rollback goes from or to a Release.
fn moves(rollback: &Rollback, release: &Release) -> bool {
    [from_release(rollback), to_release(rollback)].contains(&Some(name(release)))
}
