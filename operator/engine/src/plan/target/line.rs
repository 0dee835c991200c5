//! The line of Releases that led to the running one.
//!
//! Digests have no order, and a version number does not show whether the target was rolled back from it.
//! So "back" is defined by what happened: an update adds a Release to the line, and a rollback cuts the
//! line off after its destination.

use belay_api::{Release, gates::Verdict, release::Activation};
use jiff::Timestamp;

use super::Target;
use crate::{
    block::Block,
    history::{
        Began, activations, began, changed_by, is_applied, is_same, is_update, name, tag,
        to_release, verdict,
    },
};

type Run<'a> = (&'a Release, &'a Activation);

impl<'a> Target<'a> {
    /// Oldest first. A Release of the bare tag is left out, because it does not identify a version.
    pub(crate) fn line(&self) -> Vec<&'a Release> {
        let mut runs: Vec<Run<'a>> = Vec::new();
        for release in self.releases().filter(|one| !self.floats(one)) {
            runs.extend(activations(release).iter().map(|activation| (release, activation)));
        }
        let times = |run: &Activation| {
            (run.start_time.0, run.end_time.as_ref().map_or(Timestamp::MAX, |end| end.0))
        };
        runs.sort_by(|one, other| {
            times(one.1).cmp(&times(other.1)).then_with(|| self.by_age(one.0, other.0))
        });
        let (mut line, mut previous) = (Vec::<&Release>::new(), None);
        // The Release that the previous run has added to the line, if another tool began that run.
        let mut newcomer: Option<&Release> = None;
        for run @ (release, activation) in runs {
            // What a repair or a restore replaces ran by accident, and is no way back.
            if newcomer.take_if(|added| !is_same(added, release)).is_some()
                && previous.is_some_and(|(left, ended): Run<'_>| {
                    ended.workload == activation.workload && changed_by(left, ended).is_none()
                })
                && matches!(began(release, activation), Began::Repair | Began::Restore)
            {
                line.pop();
            }
            let place = line.iter().position(|one| is_same(one, release));
            let left = previous.replace(run);
            let is_rollback = left.is_some_and(|left| self.is_rollback(left, run));
            match place {
                Some(place) if is_update(release, activation) => {
                    if left.is_some_and(|left| self.completes_rollback(left, release)) {
                        line.truncate(place);
                    } else {
                        line.remove(place);
                    }
                }
                Some(place) if is_rollback => line.truncate(place),
                // A restore passes over the versions that the group has left meanwhile.
                Some(place) if began(release, activation) == Began::Restore => {
                    line.truncate(place);
                }
                // Helm reverted the image, or Belay repaired it afterwards. Neither changes the line.
                Some(_) => continue,
                // A member has followed its group back to a version that it never ran itself.
                None if is_rollback && activation.ordinal == 1 => {
                    line.retain(|one| self.rank(one).is_below(&self.rank(release)));
                }
                None if !is_rollback && !is_applied(release, activation) => {
                    newcomer = Some(release);
                }
                None => {}
            }
            line.push(release);
        }
        line
    }

    /// Whether an update reached the destination of a rollback that had failed, on any member. That happens
    /// when the registry has dropped a digest, and the team pushes it again.
    fn completes_rollback(&self, (left, ended): Run<'_>, release: &Release) -> bool {
        let leads_here = |block: &Block| {
            block.from.tag == tag(left)
                && block.to.as_ref().is_some_and(|to| to.tag == tag(release))
        };
        let own = self.block(left).filter(|block| block.ordinal == ended.ordinal);
        let theirs = self.peers.iter().flat_map(|peer| &peer.blocks).map(|(_, block)| *block);
        own.into_iter().chain(theirs).any(leads_here)
    }

    /// Whether the second activation began with a Rollback, or with another field manager's write that
    /// Belay treated as a rollback.
    fn is_rollback(&self, (left, ended): Run<'_>, (release, began): Run<'_>) -> bool {
        let was_replaced = changed_by(left, ended).is_some() || ended.workload != began.workload;
        let has_only_failed = verdict(ended) == Some(Verdict::Failed) && began.ordinal == 1;
        // A later block of the same Release replaces the earlier one, and only counts it.
        let is_blocked = self.block(left).is_some_and(|block| {
            (block.ordinal == ended.ordinal && block.to.is_some())
                || (block.ordinal > ended.ordinal && block.count > 1 && !has_only_failed)
        });
        // The Release that the Rollback left may have been deleted, so that `left` is an earlier one.
        let is_requested = || {
            self.history.rollbacks.iter().any(|one| {
                to_release(one) == Some(name(release))
                    && began.initiator.as_ref() == Some(&one.spec.initiated_by.principal)
            })
        };
        let has_left = !is_same(left, release) && (!was_replaced || is_blocked);
        !is_applied(release, began) && (has_left || is_requested())
    }
}
