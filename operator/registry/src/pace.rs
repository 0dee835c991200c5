//! Spaces the requests to a host that has refused a page of tags.
//!
//! Some registries allow only a few requests a second, so a long list of tags would never finish at
//! full speed. Each refusal widens the gap between two requests, and each response narrows it a
//! little, so the rate stays near the host's limit. Image checks reserve their turn in advance.
//! Lists take only the turns that are left, so that they cannot delay an update.

use std::{
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use tokio::time::{Instant, sleep_until};

/// The gap after the first refusal. Quay permits five pages a second.
pub(super) const FIRST_GAP: Duration = Duration::from_millis(250);
const MAX_GAP: Duration = Duration::from_secs(1);
/// A smaller gap no longer slows anything down.
const MIN_GAP: Duration = Duration::from_millis(5);

/// Which requests go first.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Priority {
    /// Reserves the next turn, even if that lies in the future.
    ImageCheck,
    /// Takes a turn only if nobody has reserved it.
    List,
}

#[derive(Debug)]
pub(super) struct HostPace {
    state: Mutex<PaceState>,
    /// Lists queue here, so that none starves.
    list_queue: tokio::sync::Mutex<()>,
}

#[derive(Debug)]
struct PaceState {
    /// The time between two requests.
    gap: Duration,
    /// The first turn that is not reserved.
    next_turn: Instant,
    /// The end of the delay after a refusal.
    paused_until: Instant,
}

/// When a request may be sent next.
struct Turn {
    time: Instant,
    /// If the turn is not reserved, the request must ask again at that time.
    is_reserved: bool,
}

impl HostPace {
    pub(super) fn new() -> Self {
        let now = Instant::now();
        let state = PaceState { gap: Duration::ZERO, next_turn: now, paused_until: now };
        Self { state: Mutex::new(state), list_queue: tokio::sync::Mutex::default() }
    }

    /// Whether the host has answered for long enough to be asked at full speed again.
    pub(super) fn is_over(&self) -> bool {
        let state = self.state();
        state.gap < MIN_GAP && state.paused_until <= Instant::now()
    }

    /// Waits until a request may be sent.
    pub(super) async fn wait_for_turn(&self, priority: Priority) {
        let is_list = priority == Priority::List;
        let _place_in_queue = if is_list { Some(self.list_queue.lock().await) } else { None };
        loop {
            let turn = self.next_turn(priority);

            #[expect(
                clippy::disallowed_methods,
                reason = "the pace of requests to a registry that throttles"
            )]
            sleep_until(turn.time).await;
            // A refusal in the meantime may have paused the host beyond this turn.
            if turn.is_reserved && self.state().paused_until <= turn.time {
                return;
            }
        }
    }

    /// Returns the first free turn, and reserves it if the priority permits that.
    fn next_turn(&self, priority: Priority) -> Turn {
        let mut state = self.state();
        let now = Instant::now();
        let time = state.next_turn.max(state.paused_until).max(now);

        let is_reserved = priority == Priority::ImageCheck || time == now;
        if is_reserved {
            state.next_turn = time + state.gap;
        }
        Turn { time, is_reserved }
    }

    /// Narrows the gap by a hundredth after a response.
    pub(super) fn speed_up(&self) {
        let mut state = self.state();
        state.gap = state.gap * 99 / 100;
    }

    /// Widens the gap by a quarter after a refusal.
    pub(super) fn slow_down(&self) {
        let mut state = self.state();
        state.gap = (state.gap * 5 / 4).clamp(FIRST_GAP, MAX_GAP);
    }

    /// Lets no request start for a short time.
    pub(super) fn pause_for(&self, delay: Duration) {
        let mut state = self.state();
        state.paused_until = state.paused_until.max(Instant::now() + delay);
    }

    fn state(&self) -> MutexGuard<'_, PaceState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn image_checks_go_before_lists_that_already_wait() {
        let pace = HostPace::new();
        let order = Mutex::new(Vec::new());
        pace.slow_down();
        pace.pause_for(Duration::from_secs(1));
        let start = Instant::now();
        let ask = async |name, priority| {
            for _ in 0..2 {
                pace.wait_for_turn(priority).await;
                order.lock().unwrap().push((name, start.elapsed().as_millis()));
            }
        };

        tokio::join!(
            ask("web", Priority::List),
            ask("api", Priority::List),
            ask("check", Priority::ImageCheck),
        );
        let (names, times): (Vec<_>, Vec<_>) = order.into_inner().unwrap().into_iter().unzip();
        assert_eq!(names, ["check", "check", "web", "api", "web", "api"]);
        assert_eq!(times, [1000, 1250, 1500, 1750, 2000, 2250]);
    }

    /// The host is nginx with `rate=5r/s` and no burst.
    #[tokio::test(start_paused = true)]
    async fn thirty_pages_at_five_a_second_are_rarely_refused() {
        let pace = HostPace::new();
        let start = Instant::now();
        let mut accepts_from = start;
        let mut pages = 0;
        let mut refused = 0;
        while pages < 30 {
            pace.wait_for_turn(Priority::List).await;
            if Instant::now() < accepts_from {
                refused += 1;
                pace.slow_down();
                pace.pause_for(Duration::from_secs(1));
            } else {
                accepts_from = Instant::now() + Duration::from_millis(200);
                pages += 1;
                pace.speed_up();
            }
        }

        assert_eq!((refused, start.elapsed().as_secs()), (2, 8));
    }
}
