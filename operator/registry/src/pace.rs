//! Spaces the requests to a host that has refused one.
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

/// A smaller gap no longer slows anything down.
const MIN_GAP: Duration = Duration::from_millis(5);

/// How the gap between two requests changes.
#[derive(Debug, Clone, Copy)]
pub(super) struct Tempo {
    /// The gap after the first refusal.
    pub(super) first_gap: Duration,
    max_gap: Duration,
    /// The gap after a refusal and after a response, in percent of the one before.
    widened: u32,
    narrowed: u32,
}

impl Tempo {
    /// It starts carefully, because Quay permits five pages a second.
    pub(super) const OPERATOR: Self = Self {
        first_gap: Duration::from_millis(250),
        max_gap: Duration::from_secs(1),
        widened: 125,
        narrowed: 99,
    };
    /// It starts fast, so that a single refusal costs about a second altogether.
    pub(super) const PERSON: Self = Self {
        first_gap: Duration::from_millis(25),
        max_gap: Duration::from_millis(1500),
        widened: 150,
        narrowed: 97,
    };
}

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
    tempo: Tempo,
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
    /// When the gap was last widened.
    slowed_at: Option<Instant>,
    /// The first refusal since the last response.
    refusing_since: Option<Instant>,
}

/// When a request may be sent next.
struct Turn {
    time: Instant,
    /// If the turn is not reserved, the request must ask again at that time.
    is_reserved: bool,
}

impl HostPace {
    pub(super) fn new(tempo: Tempo) -> Self {
        let now = Instant::now();
        let state = PaceState {
            gap: Duration::ZERO,
            next_turn: now,
            paused_until: now,
            slowed_at: None,
            refusing_since: None,
        };
        Self { tempo, state: Mutex::new(state), list_queue: tokio::sync::Mutex::default() }
    }

    /// Whether the host has answered for long enough to be asked at full speed again.
    pub(super) fn is_over(&self) -> bool {
        let state = self.state();
        state.gap < MIN_GAP && state.paused_until <= Instant::now()
    }

    pub(super) fn is_paused(&self) -> bool {
        self.state().paused_until > Instant::now()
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

    /// Narrows the gap after a response.
    pub(super) fn speed_up(&self) {
        let mut state = self.state();
        state.gap = state.gap * self.tempo.narrowed / 100;
        state.refusing_since = None;
    }

    /// Widens the gap after the refusal of a request that was sent at this time. Requests that were
    /// under way together widen it only once, because they say nothing about the new gap.
    pub(super) fn slow_down(&self, sent: Instant) {
        let mut state = self.state();
        let now = Instant::now();
        state.refusing_since.get_or_insert(now);
        if state.slowed_at.is_some_and(|slowed_at| sent < slowed_at) {
            return;
        }

        let Tempo { first_gap, max_gap, widened, .. } = self.tempo;
        state.gap = (state.gap * widened / 100).clamp(first_gap, max_gap);
        state.slowed_at = Some(now);
    }

    /// Since when the host has refused every request.
    pub(super) fn refusing_since(&self) -> Instant {
        self.state().refusing_since.unwrap_or_else(Instant::now)
    }

    /// Lets all requests go on without a gap.
    pub(super) fn end(&self) {
        let mut state = self.state();
        state.gap = Duration::ZERO;
        state.refusing_since = None;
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
        let pace = HostPace::new(Tempo::OPERATOR);
        let order = Mutex::new(Vec::new());
        pace.slow_down(Instant::now());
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

    #[tokio::test(start_paused = true)]
    async fn one_burst_of_refusals_costs_a_person_about_a_second() {
        let pace = HostPace::new(Tempo::PERSON);
        let sent = Instant::now();
        tokio::time::advance(Duration::from_millis(100)).await;
        for _ in 0..32 {
            pace.slow_down(sent);
        }

        while !pace.is_over() {
            pace.wait_for_turn(Priority::List).await;
            pace.speed_up();
        }
        assert!(sent.elapsed() < Duration::from_secs(1), "{:?}", sent.elapsed());
    }

    /// The host is nginx with `rate=5r/s` and no burst.
    #[tokio::test(start_paused = true)]
    async fn thirty_pages_at_five_a_second_are_rarely_refused() {
        let pace = HostPace::new(Tempo::OPERATOR);
        let start = Instant::now();
        let mut accepts_from = start;
        let mut pages = 0;
        let mut refused = 0;
        while pages < 30 {
            pace.wait_for_turn(Priority::List).await;
            if Instant::now() < accepts_from {
                refused += 1;
                pace.slow_down(Instant::now());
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
