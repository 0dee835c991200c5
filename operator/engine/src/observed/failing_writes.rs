//! The operator's memory of the writes of one target that keep failing.
//!
//! Every failure is remembered in the same way, and each part of the plan gets its own view of it.
//! A restart loses this memory, which costs one more try.

use std::mem;

use jiff::{SignedDuration, Timestamp};

use super::{FailedWrite, Observed, PauseRefused, RefusalCause, RefusedApply};
use crate::{
    intent::Intent, migration::RefusedJob, selection::MAX_FALLBACKS, settings::Timings,
    support::time,
};

/// The server's words may differ each time, and every write of the status causes another attempt.
/// So the status keeps the words that it quotes for this long.
const QUOTE_LIFETIME: SignedDuration = SignedDuration::from_mins(1);

/// Tells a write from others, whatever its precondition.
#[derive(Debug, Clone, PartialEq)]
pub enum Write {
    /// An apply of images, or its dry run.
    Apply(Box<Intent>),
    Pause {
        scaled_object: String,
        is_drop: bool,
    },
    /// A write to the migration's Job of this name that the API server has denied.
    Job(String),
    /// Any other step of a plan.
    Step {
        label: &'static str,
        object: String,
    },
    /// The ReleaseTarget's status.
    Status,
}

impl Write {
    fn is_same(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Apply(own), Self::Apply(other)) => {
                own.release == other.release
                    && own.attempt == other.attempt
                    && own.rollback_uid == other.rollback_uid
            }
            _ => self == other,
        }
    }
}

#[derive(Debug, Clone)]
struct Failure {
    write: Write,
    cause: RefusalCause,
    /// How many times in a row the write has failed with this kind of cause.
    times: u32,
    /// When the write began to fail, with any cause.
    since: Timestamp,
    at: Timestamp,
    /// The cause that the status quotes, and since when.
    quoted: (RefusalCause, Timestamp),
}

impl Failure {
    fn intent(&self) -> Option<&Intent> {
        if let Write::Apply(intent) = &self.write { Some(intent) } else { None }
    }

    /// The Release of an update that admission has denied.
    fn denied_update(&self) -> Option<&str> {
        let update = self.intent().filter(|intent| intent.attempt.is_none())?;
        matches!(self.cause, RefusalCause::Denied { .. }).then_some(&update.release)
    }

    /// Whether the memory needs this failure beside a later one of `write`. Of each kind of write,
    /// only the last failure counts. But the plan passes over all updates that admission has
    /// denied, to try lower versions.
    fn outlasts(&self, write: &Write) -> bool {
        match (write, self.denied_update()) {
            (Write::Apply(later), Some(release)) => later.release != release,
            _ => !is_same_kind(&self.write, write),
        }
    }

    fn to_refused_apply(&self) -> Option<RefusedApply> {
        let intent = self.intent()?;
        Some(RefusedApply {
            release: intent.release.clone(),
            attempt: intent.attempt,
            rollback_uid: intent.rollback_uid.clone(),
            is_dry_run: intent.is_dry_run(),
            times: self.times,
            generation: intent.generation,
            failing_since: Some(self.since),
            at: self.at,
            cause: self.cause.clone(),
        })
    }
}

fn is_same_kind<T>(left: &T, right: &T) -> bool {
    mem::discriminant(left) == mem::discriminant(right)
}

/// The writes that have failed and not succeeded since, latest first.
#[derive(Debug, Clone, Default)]
pub struct FailingWrites(Vec<Failure>);

impl FailingWrites {
    pub fn record(&mut self, write: Write, cause: RefusalCause, at: Timestamp) {
        let quoted = (cause.clone(), at);
        let mut new = Failure { write, cause, times: 1, since: at, at, quoted };
        if let Some(earlier) = self.find(&new.write) {
            new.since = earlier.since;
            if is_same_kind(&earlier.cause, &new.cause) {
                new.times = earlier.times.saturating_add(1);
            }
            if at < time::after_signed(earlier.quoted.1, QUOTE_LIFETIME) {
                new.quoted = earlier.quoted.clone();
            }
        }

        self.0.retain(|old| old.outlasts(&new.write));
        self.0.insert(0, new);

        // There is room for the chosen version and all its fallbacks.
        let mut denied_updates = 0;
        self.0.retain(|failure| {
            denied_updates += usize::from(failure.denied_update().is_some());
            failure.denied_update().is_none() || denied_updates <= MAX_FALLBACKS + 1
        });
    }

    /// Forgets the failures of the writes that have succeeded, or that no plan asks for any more.
    pub fn forget(&mut self, is_over: impl Fn(&Write) -> bool) {
        self.0.retain(|failure| !is_over(&failure.write));
        // Most targets have no failure, and should not keep the room for one.
        self.0.shrink_to_fit();
    }

    /// Forgets the failures that an accepted dry run of an update has disproved.
    pub fn forget_after_dry_run(&mut self, accepted: &Intent) {
        self.0.retain(|failure| {
            // A Rollback sends no dry run, so this one was about another image.
            let Some(update) = failure.intent().filter(|intent| intent.attempt.is_none()) else {
                return true;
            };
            match failure.cause {
                // The plan forces the apply only if it knows of the conflict.
                RefusalCause::Conflict { .. } => true,
                RefusalCause::Denied { .. } => update.release != accepted.release,
                // An API server that cannot store anything still accepts dry runs.
                RefusalCause::Failed { .. } => !update.is_dry_run(),
            }
        });
    }

    fn find(&self, write: &Write) -> Option<&Failure> {
        self.0.iter().find(|failure| failure.write.is_same(write))
    }

    pub fn contains(&self, write: &Write) -> bool {
        self.find(write).is_some()
    }

    /// Tells a plan which applies were refused.
    pub fn show_applies(&self, observed: &mut Observed) {
        observed.refused_apply = self.0.iter().find_map(Failure::to_refused_apply);
        let denied = self.0.iter().filter(|failure| failure.denied_update().is_some());
        observed.automation.denied_updates = denied.filter_map(Failure::to_refused_apply).collect();
    }

    pub fn refused_pause(&self) -> Option<PauseRefused> {
        self.0.iter().find_map(|Failure { write, cause, times, at, .. }| {
            let Write::Pause { scaled_object, is_drop } = write else { return None };
            Some(PauseRefused {
                scaled_object: scaled_object.clone(),
                is_drop: *is_drop,
                times: *times,
                at: *at,
                cause: cause.clone(),
            })
        })
    }

    pub fn refused_job(&self) -> Option<RefusedJob> {
        self.0.iter().find_map(|failure| match (&failure.write, &failure.cause) {
            (Write::Job(job), RefusalCause::Denied { message }) => {
                Some(RefusedJob { job: job.clone(), message: message.clone(), at: failure.at })
            }
            _ => None,
        })
    }

    /// What the status must say about a step. A single failure is not worth a write of the status.
    pub fn failed_step(&self, step: &Write, timings: &Timings) -> Option<FailedWrite> {
        let failure = self.find(step).filter(|failure| failure.at > failure.since)?;
        let (error, is_denied) = match &failure.quoted.0 {
            RefusalCause::Denied { message } => (message.clone(), true),
            RefusalCause::Failed { message } => (message.clone(), false),
            RefusalCause::Conflict { .. } => return None,
        };
        let is_overdue = failure.at >= time::after(failure.since, timings.write_timeout);
        Some(FailedWrite { error, is_denied, is_overdue })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_step_shows_at_its_second_failure_and_its_words_change_once_a_minute() {
        let mut writes = FailingWrites::default();
        let failures = [("a", 0), ("b", 30), ("b", 31), ("b", 90), ("b", 91), ("b", 150)];

        let shown = failures.map(|(object, second)| {
            let step = Write::Step { label: "create-release", object: object.to_owned() };
            let now = Timestamp::from_second(second).unwrap();
            let cause = RefusalCause::Denied { message: second.to_string() };
            writes.record(step.clone(), cause.clone(), now);
            // A failure of another kind of write does not displace it.
            writes.record(Write::Status, cause, now);

            let failed = writes.failed_step(&step, &Timings::default());
            failed.map(|failed| format!("{} {}", failed.error, failed.is_overdue))
        });
        assert_eq!(
            shown.map(Option::unwrap_or_default),
            ["", "", "30 false", "90 true", "90 true", "150 true"]
        );
    }
}
