//! Finds the lineage: the Releases that led to the running one, and to which a rollback may go.
//!
//! Digests have no order, and a version number does not show whether the target was rolled back
//! from it. So "back" is defined by what happened. An update adds a Release to the lineage, and a
//! rollback removes everything after its destination.
//!
//! For example, after updates to A, B and C, a rollback to A and an update to D, the lineage is A,
//! D. A rollback from D then goes to A, and not to C.

use belay_api::{
    Release,
    release::{Activation, Verdict},
};
use jiff::Timestamp;

use super::Target;
use crate::{
    history::{activations, end_time, is_same, name, tag, to_release_name, verdict},
    stored::run_causes::Began,
};

/// One activation, with the Release that it belongs to.
#[derive(Clone, Copy)]
struct ReleaseRun<'a> {
    release: &'a Release,
    activation: &'a Activation,
}

impl ReleaseRun<'_> {
    fn start(&self) -> Timestamp {
        self.activation.start_time.0
    }

    /// The end, for sorting. A run that has not ended sorts last.
    fn end(&self) -> Timestamp {
        end_time(self.activation).unwrap_or(Timestamp::MAX)
    }

    /// Whether this is the first time that its Release has run.
    fn is_first(&self) -> bool {
        self.activation.ordinal == 1
    }
}

impl<'a> Target<'a> {
    /// The lineage, oldest first.
    pub(crate) fn lineage(&self) -> Vec<&'a Release> {
        let mut lineage: Vec<&Release> = Vec::new();
        let mut last_run = None;
        // The last Release of the lineage, if another tool has added it and no other has run since.
        let mut added_by_other: Option<&Release> = None;

        for run in self.runs_in_order() {
            let ReleaseRun { release, activation } = run;
            let previous = last_run.replace(run);
            let began = self.history.began(release, activation);

            // If a repair or a restore replaces such a Release, it has run by accident, and is
            // taken out again. It stays if somebody else had ended its run already, because it is
            // then not what Belay has replaced.
            let replaced_addition = added_by_other.take_if(|added| !is_same(added, release));
            if replaced_addition.is_some()
                && matches!(began, Began::Repair | Began::Restore)
                && previous.is_some_and(|previous| !self.was_ended_by_other(previous, run))
            {
                lineage.pop();
            }

            let is_rollback = previous.is_some_and(|previous| self.is_rollback(previous, run));
            // Each arm makes room for `release`, which is appended below.
            match lineage.iter().position(|earlier| is_same(earlier, release)) {
                // An update to a version that has run before moves it to the end of the lineage.
                Some(index) if began == Began::Update => {
                    if previous.is_some_and(|previous| self.completes_rollback(previous, release)) {
                        lineage.truncate(index);
                    } else {
                        lineage.remove(index);
                    }
                }
                // A restore also passes over the versions that the group has left meanwhile, and
                // undoing a Helm upgrade leaves the version that it has brought.
                Some(index) if is_rollback || matches!(began, Began::Restore | Began::Undone) => {
                    lineage.truncate(index);
                }
                // Helm reverted the image, or Belay repaired it afterwards. Neither changes the
                // lineage.
                Some(_) => continue,
                // A member has followed its group back to a version that it never ran itself, so
                // only the lower versions stay.
                None if is_rollback && run.is_first() => {
                    lineage.retain(|earlier| self.rank(earlier).is_below(&self.rank(release)));
                }
                None if !is_rollback && !self.history.is_begun_by_belay(release, activation) => {
                    added_by_other = Some(release);
                }
                None => {}
            }
            lineage.push(release);
        }
        lineage
    }

    /// All runs, oldest first. Those of a mutable tag without a digest are left out, because such
    /// an image identifies no version.
    fn runs_in_order(&self) -> Vec<ReleaseRun<'a>> {
        let mut runs = Vec::new();
        for release in self.releases().filter(|release| !self.has_bare_tag(release)) {
            runs.extend(
                activations(release).iter().map(|activation| ReleaseRun { release, activation }),
            );
        }

        runs.sort_by(|left, right| {
            left.start()
                .cmp(&right.start())
                .then_with(|| left.end().cmp(&right.end()))
                .then_with(|| self.by_age(left.release, right.release))
        });
        runs
    }

    /// Whether `previous` ended because somebody else changed the image or recreated the workload.
    fn was_ended_by_other(&self, previous: ReleaseRun<'_>, next: ReleaseRun<'_>) -> bool {
        self.history.changed_by(previous.release, previous.activation).is_some()
            || previous.activation.workload != next.activation.workload
    }

    /// Whether an update reached the destination of a rollback that had failed, on any member. That
    /// happens when the registry has dropped a digest, and the team pushes it again.
    fn completes_rollback(&self, previous: ReleaseRun<'_>, release: &Release) -> bool {
        let own_block = self.block_of_run(previous.release, previous.activation.ordinal);
        let peer_blocks = self.peers.iter().flat_map(|peer| &peer.blocks).map(|(_, block)| *block);
        own_block.into_iter().chain(peer_blocks).any(|block| {
            block.from.tag == tag(previous.release) && block.went_back_to(tag(release))
        })
    }

    /// Whether `run` began with a Rollback, or with another field manager's write that Belay
    /// treated as a rollback.
    fn is_rollback(&self, previous: ReleaseRun<'_>, run: ReleaseRun<'_>) -> bool {
        if self.history.is_begun_by_belay(run.release, run.activation) {
            return false;
        }

        // Apart from the applies above, Belay changes the image only for a Rollback. If somebody
        // else has changed it, the block shows whether Belay took that for a rollback.
        if !is_same(previous.release, run.release)
            && (!self.was_ended_by_other(previous, run) || self.was_blocked_after(previous, run))
        {
            return true;
        }

        // The Release that the Rollback left may have been deleted, so that `previous` is an
        // earlier run. The Rollback itself then shows what happened.
        let initiator = run.activation.initiator.as_ref();
        self.history.rollbacks.iter().any(|rollback| {
            to_release_name(rollback) == Some(name(run.release))
                && initiator == Some(&rollback.spec.initiated_by.principal)
        })
    }

    /// Whether the change from `previous` to `next` has blocked the version that it left.
    fn was_blocked_after(&self, previous: ReleaseRun<'_>, next: ReleaseRun<'_>) -> bool {
        let Some(block) = self.block(previous.release) else { return false };
        if block.ordinal == previous.activation.ordinal {
            // Only a block that says where the target went comes from a rollback.
            return block.to.is_some();
        }

        // A later block of the same Release replaces the earlier one, which then shows only in the
        // count. A failure that a new version has followed is counted too, but was not a rollback.
        let has_only_failed =
            verdict(previous.activation) == Some(Verdict::Failed) && next.is_first();
        block.ordinal > previous.activation.ordinal && block.count > 1 && !has_only_failed
    }
}
