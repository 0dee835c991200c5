//! Schedules the reads of a watch: after each change, but no faster than a person can read. If the
//! API server rejects the watch, it polls instead.

use std::time::Duration;

use futures::{FutureExt as _, StreamExt as _, stream::BoxStream};
use kube::{
    Api,
    api::DynamicObject,
    runtime::{WatchStreamExt as _, watcher},
};
use tokio::time::{Instant, Interval, MissedTickBehavior, interval, sleep_until};

/// How often ages are updated.
const TICK: Duration = Duration::from_secs(1);

/// How many ticks pass between two reads of a Lease.
const LEASE_TICKS: u32 = 3;

/// An object changed, or a watch failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Signal {
    Changed,
    Refused,
}

/// What the watch should do next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Tick {
    /// Stop, because the timeout has expired.
    Timeout,
    /// Read again.
    Read,
    /// Read only the operator's Lease, which runs out without any event.
    Lease,
    /// Update the ages.
    Interval,
}

/// How often a watch reads.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Rate {
    /// The minimum interval between reads.
    pub(crate) pace: Duration,
    /// The poll interval in seconds, for when watches fail.
    pub(crate) poll: u32,
}

pub(crate) struct Refresh {
    signals: BoxStream<'static, Signal>,
    rate: Rate,
    /// Whether to poll, because changes may go unreported.
    polls: bool,
    tick: Interval,
    ticks: u32,
    deadline: Option<Instant>,
}

impl Refresh {
    /// Follows `signals` until `timeout` expires.
    pub(crate) fn new(
        signals: BoxStream<'static, Signal>,
        rate: Rate,
        timeout: Option<Duration>,
    ) -> Self {
        let mut tick = interval(TICK);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        tick.reset();
        let deadline = timeout.map(|timeout| Instant::now() + timeout);
        Self { signals, rate, polls: false, tick, ticks: 0, deadline }
    }

    /// Turns polling on if `is_needed`. Nothing turns it off again.
    pub(crate) fn poll_if(&mut self, is_needed: bool) {
        self.polls |= is_needed;
    }

    pub(crate) fn is_polling(&self) -> bool {
        self.polls
    }

    pub(crate) async fn next(&mut self) -> Tick {
        let deadline = self.deadline;
        let timeout = async {
            match deadline {
                #[expect(clippy::disallowed_methods, reason = "the pace of what a terminal shows")]
                Some(deadline) => sleep_until(deadline).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            biased;
            () = timeout => Tick::Timeout,
            signal = self.signals.next() => {
                self.polls |= signal != Some(Signal::Changed);
                Tick::Read
            }
            _ = self.tick.tick() => {
                self.ticks = self.ticks.wrapping_add(1);
                let is_due = self.polls && self.ticks.is_multiple_of(self.rate.poll);
                if is_due {
                    Tick::Read
                } else if self.ticks.is_multiple_of(LEASE_TICKS) {
                    Tick::Lease
                } else {
                    Tick::Interval
                }
            }
        }
    }

    /// Like `next`, for output that has no ages to update.
    pub(crate) async fn next_for_lease(&mut self) -> Tick {
        loop {
            match self.next().await {
                Tick::Interval => {}
                tick => return tick,
            }
        }
    }

    /// Waits out the minimum interval after the read that started at `read`. Drains pending
    /// signals, because the next read covers them.
    pub(crate) async fn throttle(&mut self, read: Instant) {
        #[expect(clippy::disallowed_methods, reason = "the pace of what a terminal shows")]
        sleep_until(read + self.rate.pace).await;
        while let Some(Some(signal)) = self.signals.next().now_or_never() {
            self.polls |= signal != Signal::Changed;
        }
    }
}

/// Returns a signal for every event or error of a watch.
pub(crate) fn changes(
    api: Api<DynamicObject>,
    config: watcher::Config,
) -> BoxStream<'static, Signal> {
    watcher(api, config)
        .default_backoff()
        .map(|event| match event {
            Ok(_) => Signal::Changed,
            Err(_) => Signal::Refused,
        })
        .boxed()
}
