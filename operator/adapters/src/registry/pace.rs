//! Spaces the requests to a host that has refused a page of tags.
//!
//! Each refusal widens the gap between two requests, and each answer narrows it a little, so the rate
//! stays near the host's limit. Image checks book their turn, and lists take the turns that are left.

use std::{
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use tokio::time::{Instant, sleep_until};

/// Quay permits five pages a second.
pub(super) const FIRST_GAP: Duration = Duration::from_millis(250);
const MAX_GAP: Duration = Duration::from_secs(1);
/// A smaller gap no longer slows anything down.
const MIN_GAP: Duration = Duration::from_millis(5);

#[derive(Debug)]
pub(super) struct Pace {
    state: Mutex<State>,
    /// Lists queue here, so that none starves.
    lists: tokio::sync::Mutex<()>,
}

#[derive(Debug)]
struct State {
    gap: Duration,
    /// The first turn that is not booked.
    next: Instant,
    /// The end of the delay after a refusal.
    opens: Instant,
}

impl Pace {
    pub(super) fn new() -> Self {
        let now = Instant::now();
        let state = State { gap: Duration::ZERO, next: now, opens: now };
        Self { state: Mutex::new(state), lists: tokio::sync::Mutex::default() }
    }

    /// Whether the host has answered for long enough to be asked at full speed again.
    pub(super) fn is_over(&self) -> bool {
        let state = self.state();
        state.gap < MIN_GAP && state.opens <= Instant::now()
    }

    /// Waits until a request may be sent.
    pub(super) async fn turn(&self, is_list: bool) {
        let _queue = if is_list { Some(self.lists.lock().await) } else { None };
        loop {
            let (turn, is_booked) = {
                let (mut state, now) = (self.state(), Instant::now());
                let turn = state.next.max(state.opens).max(now);
                let is_booked = !is_list || turn == now;
                if is_booked {
                    state.next = turn + state.gap;
                }
                (turn, is_booked)
            };
            #[expect(
                clippy::disallowed_methods,
                reason = "the pace of requests to a registry that throttles"
            )]
            sleep_until(turn).await;
            if is_booked && self.state().opens <= turn {
                return;
            }
        }
    }

    pub(super) fn answered(&self) {
        let mut state = self.state();
        state.gap = state.gap * 99 / 100;
    }

    pub(super) fn slow_down(&self) {
        let mut state = self.state();
        state.gap = (state.gap * 5 / 4).clamp(FIRST_GAP, MAX_GAP);
    }

    /// Lets no request start for a short time.
    pub(super) fn close_for(&self, delay: Duration) {
        let mut state = self.state();
        state.opens = state.opens.max(Instant::now() + delay);
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn image_checks_go_before_lists_that_already_wait() {
        let (pace, order) = (Pace::new(), Mutex::new(Vec::new()));
        pace.slow_down();
        pace.close_for(Duration::from_secs(1));
        let start = Instant::now();
        let ask = async |name, is_list| {
            for _ in 0..2 {
                pace.turn(is_list).await;
                order.lock().unwrap().push((name, start.elapsed().as_millis()));
            }
        };
        tokio::join!(ask("web", true), ask("api", true), ask("check", false));
        let (names, times): (Vec<_>, Vec<_>) = order.into_inner().unwrap().into_iter().unzip();
        assert_eq!(names, ["check", "check", "web", "api", "web", "api"]);
        assert_eq!(times, [1000, 1250, 1500, 1750, 2000, 2250]);
    }

    /// The host is nginx with `rate=5r/s` and no burst.
    #[tokio::test(start_paused = true)]
    async fn thirty_pages_at_five_a_second_are_rarely_refused() {
        let (pace, start) = (Pace::new(), Instant::now());
        let (mut free, mut pages, mut refused) = (start, 0, 0);
        while pages < 30 {
            pace.turn(true).await;
            if Instant::now() < free {
                refused += 1;
                pace.slow_down();
                pace.close_for(Duration::from_secs(1));
            } else {
                (free, pages) = (Instant::now() + Duration::from_millis(200), pages + 1);
                pace.answered();
            }
        }
        assert_eq!((refused, start.elapsed().as_secs()), (2, 8));
    }
}
