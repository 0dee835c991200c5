//! Tracks the API server's clock.
//!
//! Deadlines and bake times start at timestamps that the cluster wrote. If the operator compared
//! them with its own clock, a node that is five minutes ahead would end every bake time at once.

use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};

use belay_clock::{Clock, after, between};
use jiff::{SignedDuration, Timestamp};

/// How far a `Date` header may lag without meaning that the server's clock went back. The header is
/// truncated to whole seconds, and is written before the response is sent.
const MAX_DATE_LAG: Duration = Duration::from_secs(2);

/// A correction larger than this counts as a clock jump.
const JUMP_THRESHOLD: SignedDuration = SignedDuration::from_mins(1);
/// A jump is accepted after this long, even if rollouts are in progress the whole time.
const MAX_JUMP_DELAY: Duration = Duration::from_hours(1);

/// The API server's time, taken from the `Date` header of its responses and advanced by the local
/// monotonic clock. Use it, not the system clock, to compare with timestamps that the server wrote.
///
/// Until the first response it returns the system time. Clones share their state.
#[derive(Debug, Clone, Default)]
pub struct ServerClock(Arc<Mutex<ClockState>>);

#[derive(Debug, Default)]
struct ClockState {
    anchor: Option<Anchor>,
    /// When the server first reported a jump that is still being ignored.
    jump_seen_at: Option<Instant>,
    /// While a clone of this guard exists, jumps are ignored.
    jump_guard: JumpGuard,
}

/// A guard that makes the clock ignore jumps. A jump would end a deadline or a bake time early, or
/// delay it for a long time.
#[derive(Debug, Clone, Default)]
pub struct JumpGuard(Arc<()>);

impl JumpGuard {
    /// Whether a caller holds a clone of this guard, besides the one that the clock keeps.
    fn is_held(&self) -> bool {
        Arc::strong_count(&self.0) > 1
    }
}

/// The same instant on the local clock and on the server's.
#[derive(Debug, Clone, Copy)]
struct Anchor {
    local: Instant,
    server: Timestamp,
}

impl Anchor {
    fn server_time_at(self, local: Instant) -> Timestamp {
        after(self.server, local.saturating_duration_since(self.local))
    }

    /// Whether replacing this anchor with `new` would move the clock by more than a correction.
    fn is_jump_to(self, new: Self, now: Instant) -> bool {
        self.server_time_at(now).duration_since(new.server_time_at(now)).abs() > JUMP_THRESHOLD
    }

    /// Returns the anchor to use after a response that was requested at `sent_at` and arrived at
    /// `now`. The server's time is then between `date` and `date` plus one second plus the round
    /// trip.
    ///
    /// The clock moves forward at once, because the server has certainly reached `date`. It moves
    /// back only by more than truncation and latency can explain: a clock that steps back a little
    /// with every response would be worse than one that is slightly ahead.
    fn updated(last: Option<Self>, date: Timestamp, sent_at: Instant, now: Instant) -> Self {
        let fresh = Self { local: now, server: date };
        let Some(last) = last else { return fresh };

        let estimate = last.server_time_at(now);
        let round_trip = now.saturating_duration_since(sent_at);
        let slack = MAX_DATE_LAG.saturating_add(round_trip);
        let is_behind = estimate < date;
        let is_too_far_ahead = between(date, estimate) >= slack;
        if is_behind || is_too_far_ahead { fresh } else { last }
    }
}

impl ServerClock {
    pub fn new() -> Self {
        Self::default()
    }

    /// Records the `Date` of a response whose request was sent at `sent_at`.
    pub fn record_date(&self, date: Timestamp, sent_at: Instant) {
        let mut state = self.state();
        let now = Instant::now();
        let new = Anchor::updated(state.anchor, date, sent_at, now);

        if state.anchor.is_some_and(|old| old.is_jump_to(new, now)) {
            if state.jump_guard.is_held() {
                let jump_seen_at = state.jump_seen_at.get_or_insert(now);
                if jump_seen_at.elapsed() < MAX_JUMP_DELAY {
                    return;
                }
            }
            tracing::warn!(%date, "the API server's clock has jumped");
        }

        state.anchor = Some(new);
        state.jump_seen_at = None;
    }

    /// Keeps the clock from jumping until the guard is dropped. Hold it while judging a rollout.
    pub fn ignore_jumps(&self) -> JumpGuard {
        self.state().jump_guard.clone()
    }

    fn state(&self) -> MutexGuard<'_, ClockState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn now(&self) -> Timestamp {
        let anchor = self.state().anchor;
        match anchor {
            Some(anchor) => anchor.server_time_at(Instant::now()),
            None => Timestamp::now(),
        }
    }

    /// Returns a [`Clock`] that follows this one.
    pub fn clock(&self) -> Clock {
        let server_clock = self.clone();
        Clock::from_fn(move || server_clock.now())
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    fn time(text: &str) -> Timestamp {
        text.parse().unwrap()
    }

    /// The clock is anchored at 12:00:00. Ten seconds later a response arrives with the given
    /// `Date` and round-trip time.
    #[rstest]
    #[case::exactly("12:00:10", 0, "12:00:10")]
    #[case::whole_seconds("12:00:09", 0, "12:00:10")]
    #[case::ahead_by_a_second("12:00:11", 0, "12:00:11")]
    #[case::ahead_by_an_hour("13:00:10", 0, "13:00:10")]
    #[case::behind_by_two_seconds("12:00:08", 0, "12:00:08")]
    #[case::behind_by_an_hour("11:00:10", 0, "11:00:10")]
    #[case::slow_response("12:00:05", 4, "12:00:10")]
    #[case::behind_by_more_than_the_round_trip("12:00:03", 5, "12:00:03")]
    #[case::ahead_after_a_slow_response("12:00:12", 5, "12:00:12")]
    fn the_clock_moves_unless_truncation_and_latency_explain_the_date(
        #[case] date: &str,
        #[case] round_trip: u64,
        #[case] expected: &str,
    ) {
        let day = |clock: &str| time(&format!("2026-03-01T{clock}Z"));
        let start = Instant::now();
        let first = Anchor::updated(None, day("12:00:00"), start, start);
        let now = start + Duration::from_secs(10);
        let sent_at = now.checked_sub(Duration::from_secs(round_trip)).unwrap();

        let anchor = Anchor::updated(Some(first), day(date), sent_at, now);
        assert_eq!(anchor.server_time_at(now), day(expected));
        let later = now + Duration::from_millis(1500);
        assert_eq!(anchor.server_time_at(later), day(expected) + SignedDuration::from_millis(1500));
    }

    #[test]
    fn truncated_dates_never_turn_the_clock_back() {
        let start = Instant::now();
        let mut anchor = Anchor::updated(None, time("2026-03-01T12:00:00Z"), start, start);
        let mut last = anchor.server_time_at(start);
        // The first response arrives 0.9 s into a second of the server's clock.
        for step in 1..200_u32 {
            let now = start + Duration::from_millis(50) * step;
            let seconds = (900 + 50 * i64::from(step)) / 1000;
            let date = time("2026-03-01T12:00:00Z") + SignedDuration::from_secs(seconds);
            anchor = Anchor::updated(Some(anchor), date, now, now);
            let time = anchor.server_time_at(now);
            assert!(time > last && time >= date, "{time} after {last}, {date} noted");
            last = time;
        }
    }

    #[test]
    fn the_clock_uses_the_system_time_before_the_first_response() {
        let clock = ServerClock::new();
        let before = Timestamp::now();
        let now = clock.now();
        assert!(before <= now && now <= Timestamp::now());
    }

    #[test]
    fn clones_of_the_clock_share_its_time() {
        let clock = ServerClock::new();
        let other = clock.clone();
        let derived = clock.clock();
        let date = time("2031-01-01T00:00:00Z");
        other.record_date(date, Instant::now());
        assert!(clock.now() >= date);
        assert!(derived.now() >= date);
    }
}
