//! Removing what is no longer kept.

use std::cmp::Ordering;

use belay_api::{Release, Rollback, limits::clip, reasons::Note};

use super::{
    Flow, Step,
    failure::is_counted,
    fields::{has_ended, is_same, name, rollback_name},
    history::History,
    planner::{Planner, precondition},
    resolve::was_healthy,
};
use crate::observed::ReleaseLimit;

const RELEASES: usize = 30;
const ROLLBACKS: usize = 10;

fn parse_limit(text: &str) -> Option<usize> {
    text.parse().ok().filter(|limit| *limit > 0)
}

impl Planner<'_> {
    pub(super) fn cull(&mut self) -> Flow {
        let limit = &self.neighbours.release_limit;
        if let ReleaseLimit::Set(text) = limit
            && parse_limit(text).is_none()
        {
            let message =
                format!("{:?} is not a valid release limit; {RELEASES} is used", clip(text, 100));
            self.draft.note(Note::ReleaseLimitInvalid, message);
        }
        let wanted = self.draft.wanted.as_ref().and_then(|(_, name)| name.as_deref());
        let is_needed =
            |release: &Release| wanted == Some(name(release)) || self.is_blocking(release);
        let step = self.history().cull(limit, is_needed, |one, other| self.by_age(one, other));
        self.draft.offer(step)
    }

    /// A block matters while its Release is not lower than the active one.
    fn is_blocking(&self, release: &Release) -> bool {
        let counts = self.block(release).is_some_and(|block| block.counts_at(self.now));
        counts && self.active.is_none_or(|active| !self.rank(release).is_below(&self.rank(active)))
    }
}

impl History<'_, '_> {
    /// Deletes the oldest Release or Rollback that is over its limit and not needed.
    pub(super) fn cull(
        &self,
        limit: &ReleaseLimit,
        is_needed: impl Fn(&Release) -> bool,
        by_age: impl Fn(&Release, &Release) -> Ordering,
    ) -> Option<Step> {
        let kept = match limit {
            ReleaseLimit::Unset => RELEASES,
            ReleaseLimit::Set(text) => parse_limit(text).unwrap_or(RELEASES),
            ReleaseLimit::Unknown { .. } => self.releases.len(),
        };
        if self.releases.len() > kept {
            let all = || self.releases.iter().copied();
            let newest_healthy = all().filter(|one| was_healthy(one)).max_by(|a, b| by_age(a, b));
            let is_kept = |release: &Release| {
                self.is_active(release)
                    || newest_healthy.is_some_and(|healthy| is_same(healthy, release))
                    || is_needed(release)
                    || self.pending().any(|one| {
                        one.spec.to_release_ref.name == name(release) || moves(one, release)
                    })
            };
            if let Some(oldest) = all().filter(|one| !is_kept(one)).min_by(|a, b| by_age(a, b)) {
                let from = precondition(&oldest.metadata);
                return Some(Step::DeleteRelease { name: name(oldest).to_owned(), from });
            }
        }
        let ended = || self.rollbacks.iter().filter(|one| has_ended(one));
        ended().nth(ROLLBACKS)?;
        // What the breaker counts stays, and what tells how the active Release came.
        let oldest = ended().find(|one| {
            !is_counted(one, self.now) && !self.active.is_some_and(|active| moves(one, active))
        })?;
        let from = precondition(&oldest.metadata);
        Some(Step::DeleteRollback { name: rollback_name(oldest).to_owned(), from })
    }
}

/// Whether a Rollback goes from or to a Release.
fn moves(rollback: &Rollback, release: &Release) -> bool {
    let ends = rollback
        .status
        .iter()
        .flat_map(|status| [&status.from_release_ref, &status.to_release_ref]);
    ends.flatten().any(|end| end.name == name(release))
}
