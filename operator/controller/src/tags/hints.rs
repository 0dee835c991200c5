//! Decides when a hint causes a poll of a repository. A *hint* is a call of the operator's webhook
//! which says that the repository has changed.
//!
//! A registry may send a webhook for Belay's own poll, in a format that Belay does not recognize as
//! a pull. To break that loop, the gap between polls doubles each time a hint follows a poll that
//! found nothing new, until only the regular polls are left.

use std::time::Duration;

use belay_engine::support::backoff;
use tokio::time::Instant;

/// The minimum time between two polls that hints cause. A hint that arrives later than this after a
/// poll is assumed not to be caused by that poll.
const MIN_GAP: Duration = Duration::from_secs(5);
/// This is longer than any sensible poll interval.
const MAX_GAP: Duration = Duration::from_hours(96);

#[derive(Default)]
pub(super) struct Hints {
    /// When the poll that a hint has asked for is due.
    pub(super) due: Option<Instant>,
    /// When the last such poll began.
    last_poll: Option<Instant>,
    /// How many such polls in a row have found nothing new.
    fruitless_polls: u32,
}

impl Hints {
    /// Schedules a poll for a hint. Hints in quick succession share one later poll.
    pub(super) fn receive(&mut self, now: Instant) {
        if self.due.is_some() {
            return;
        }

        match self.last_poll {
            Some(last) if now < last + MIN_GAP => {
                // The first poll that finds nothing new does not lengthen the gap yet.
                self.due = Some(last + backoff::delay(MIN_GAP, self.fruitless_polls, MAX_GAP));
            }
            _ => {
                self.fruitless_polls = 0;
                self.due = Some(now);
            }
        }
    }

    /// Whether a poll that begins now serves the pending hint, which is then cleared. A regular
    /// poll serves it even before it is due.
    pub(super) fn take(&mut self, now: Instant, is_regular: bool) -> bool {
        let is_hinted = self.due.take_if(|due| is_regular || *due <= now).is_some();
        if is_hinted {
            self.last_poll = Some(now);
            // The poll counts as one that finds nothing new, until `record_change` says otherwise.
            self.fruitless_polls = self.fruitless_polls.saturating_add(1);
        }
        is_hinted
    }

    /// Resets the gap, because a poll has found something new.
    pub(super) fn record_change(&mut self) {
        self.fruitless_polls = 0;
        if let (Some(due), Some(last)) = (self.due, self.last_poll) {
            self.due = Some(due.min(last + MIN_GAP));
        }
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    /// The seconds at which a repository is polled in five minutes, with a regular poll in each
    /// minute.
    #[rstest]
    #[case::at_rest(false, &[], &[], &[0, 60, 120, 180, 240])]
    #[case::echoes_die_down(true, &[], &[], &[0, 1, 6, 16, 36, 60, 120, 180, 240])]
    #[case::a_push_is_polled_at_once(
        false, &[10, 20, 30], &[], &[0, 10, 20, 30, 60, 120, 180, 240]
    )]
    #[case::a_quiet_time_ends_the_delay(
        false, &[1, 2, 7, 22], &[], &[0, 1, 6, 16, 22, 60, 120, 180, 240]
    )]
    #[case::pushes_keep_the_pace(
        false, &[1, 2, 7, 12], &[1, 6, 11], &[0, 1, 6, 11, 16, 60, 120, 180, 240]
    )]
    fn hints_cannot_keep_the_polls_going(
        #[case] echoes: bool,
        #[case] hints_at: &[u64],
        #[case] changes_at: &[u64],
        #[case] expected: &[u64],
    ) {
        let start = Instant::now();
        let mut hints = Hints::default();
        let mut polls = Vec::new();
        for second in 0..300 {
            let now = start + Duration::from_secs(second);
            let is_regular = second % 60 == 0;
            let is_echo = echoes && polls.last().is_some_and(|last: &u64| last + 1 == second);
            if is_echo || hints_at.contains(&second) {
                hints.receive(now);
            }
            if hints.take(now, is_regular) || is_regular {
                polls.push(second);
            }
            if changes_at.contains(&second) {
                hints.record_change();
            }
        }
        assert_eq!(polls, expected);
    }
}
