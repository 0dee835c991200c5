//! Decides what `deploy` does about an earlier request, because CI jobs may overlap.
//!
//! A workload carries only one request. Writing a second one at the wrong moment would make the
//! first job fail, or leave a migration without its update.

use belay_engine::{
    history::tag,
    plan::Choice,
    stored::{
        deploy::{Acceptance, DeployRequest},
        migration::{MigrationOutcome, MigrationRecord},
    },
};
use jiff::SignedDuration;

use super::{Members, running_version};
use crate::facts::{snapshot::Snapshot, summary::TargetSummary};

/// No command still waits for the answer to a request of this age, even if the clocks differ.
const MAX_UNANSWERED_AGE: SignedDuration = SignedDuration::from_mins(5);

/// What a command asks for.
#[derive(Clone, Copy)]
pub struct Wish<'a> {
    pub choice: &'a Choice,
    pub is_forced: bool,
    pub holds: bool,
}

#[derive(Debug, PartialEq, Eq)]
pub enum Turn {
    /// The command makes its own request, which replaces any earlier one.
    Ask,
    /// This request asks for the same, so the command takes its result.
    Share(Box<DeployRequest>),
    /// Another command is about to get its answer.
    AwaitAnswer,
    /// The update to this version has begun, and has yet to reach every member.
    AwaitUpdate(String),
}

impl Members<'_> {
    pub fn turn(self, wish: Wish<'_>) -> Turn {
        let Some(earlier) = self.first().and_then(|first| self.request_on(first)) else {
            return Turn::Ask;
        };

        let copies = self.all.iter().filter_map(|member| self.request_on(member));
        let mut copies = copies.filter(|copy| copy.id == earlier.id);
        let is_recent = self.now.duration_since(earlier.time) < MAX_UNANSWERED_AGE;
        // A command takes a refused request back, and the one before it returns.
        if is_recent && copies.any(|copy| copy.acceptance().is_none()) {
            return Turn::AwaitAnswer;
        }

        let Some(accepted) = earlier.acceptance() else { return Turn::Ask };
        let foresight = self.foresight();
        let behind: Vec<_> = self
            .all
            .iter()
            .filter(|member| foresight.why_closed(member, &earlier.id).is_none())
            .collect();
        if behind.is_empty() {
            Turn::Ask
        } else if serves(&earlier, accepted, wish) {
            Turn::Share(Box::new(earlier))
        } else if self.must_finish(accepted, &behind) {
            Turn::AwaitUpdate(accepted.version.to_string())
        } else {
            Turn::Ask
        }
    }

    /// Whether an update has begun, and will soon reach the members that are `behind`. A CronJob
    /// does not count, because it moves only after the bake, and a fix must not wait for that.
    fn must_finish(self, accepted: &Acceptance, behind: &[&Snapshot]) -> bool {
        let has_begun = |member: &Snapshot| {
            let mut releases = member.releases.values();
            let release = releases.find(|release| tag(release) == accepted.version);
            let record =
                release.and_then(|release| MigrationRecord::from_release(release, self.prefix));
            let is_migrating = record.and_then(Result::ok).is_some_and(|record| {
                record.since >= accepted.time
                    && matches!(
                        record.outcome,
                        MigrationOutcome::Running | MigrationOutcome::Succeeded
                    )
            });
            is_migrating || running_version(member) == accepted.version
        };
        let has_pods =
            |member: &&Snapshot| self.live(member).is_some_and(|live| live.has_replicas());
        let is_stopped = |member: &Snapshot| {
            let is_held = self.live(member).is_some_and(|live| live.is_held(self.prefix));
            let summary = TargetSummary::from_status(member.status());
            (is_held && accepted.hold.is_none())
                || (summary.stalled.is_some() && !summary.has_failing_write())
        };

        behind.iter().any(has_pods)
            && self.all.iter().any(has_begun)
            && !self.all.iter().any(is_stopped)
    }
}

/// Whether the earlier request does all that the wish asks for.
fn serves(earlier: &DeployRequest, accepted: &Acceptance, wish: Wish<'_>) -> bool {
    let Wish { choice, is_forced, holds } = wish;
    let is_same_version = accepted.version == choice.candidate.tag
        || accepted.image_tag == choice.candidate.image_tag;
    let adds_force = is_forced && !earlier.force && !choice.needs_force.is_empty();
    is_same_version && !adds_force && (earlier.hold || !holds)
}
