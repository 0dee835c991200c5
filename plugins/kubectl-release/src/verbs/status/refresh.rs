//! Schedules the reads of a watch: after each change, but no faster than a person can read. If the
//! API server rejects the watch, it polls instead.

use std::time::Duration;

use belay_api::ReleaseTarget;
use futures::{FutureExt as _, StreamExt as _, stream::BoxStream};
use k8s_openapi::api::core::v1::Pod;
use kube::{
    Api,
    api::DynamicObject,
    runtime::{WatchStreamExt as _, watcher},
};
use tokio::time::{Instant, Interval, MissedTickBehavior, interval, sleep_until};

use crate::{
    Cluster,
    read::{Snapshot, api::kind_of, collect::selector_of},
};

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
    pub(crate) min_interval: Duration,
    /// The seconds between two reads if watches fail.
    pub(crate) poll_seconds: u32,
}

pub(crate) struct Refresh {
    signals: BoxStream<'static, Signal>,
    rate: Rate,
    /// Whether to poll, because changes may go unreported.
    is_polling: bool,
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
        Self { signals, rate, is_polling: false, tick, ticks: 0, deadline }
    }

    /// Nothing turns polling off again.
    pub(crate) fn start_polling(&mut self) {
        self.is_polling = true;
    }

    pub(crate) fn is_polling(&self) -> bool {
        self.is_polling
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
                self.is_polling |= signal != Some(Signal::Changed);
                Tick::Read
            }
            _ = self.tick.tick() => {
                self.ticks = self.ticks.wrapping_add(1);
                let is_due = self.is_polling && self.ticks.is_multiple_of(self.rate.poll_seconds);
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

    /// Waits out the minimum interval since the last read began. Drains pending signals, because
    /// the next read covers them.
    pub(crate) async fn throttle(&mut self, last_read: Instant) {
        #[expect(clippy::disallowed_methods, reason = "the pace of what a terminal shows")]
        sleep_until(last_read + self.rate.min_interval).await;
        while let Some(Some(signal)) = self.signals.next().now_or_never() {
            self.is_polling |= signal != Signal::Changed;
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

/// Watches a target, its workload and its pods.
pub(crate) fn target_signals(
    cluster: &Cluster,
    namespace: &str,
    name: &str,
    snapshot: &Snapshot,
) -> BoxStream<'static, Signal> {
    let target = cluster.api(&kind_of::<ReleaseTarget>(), Some(namespace));
    let mut streams = vec![changes(target, by_name(name))];
    if let Some(workload) = snapshot.workload() {
        let types = workload.types.clone().unwrap_or_default();
        let kind = snapshot.resource.clone().filter(|kind| kind.kind == types.kind);
        if let (Some(kind), Some(name)) = (kind, &workload.metadata.name) {
            streams.push(changes(cluster.api(&kind, Some(namespace)), by_name(name)));
        }
        if let Ok(selector) = selector_of(workload) {
            let config = watcher::Config::default().labels(&selector.to_string());
            streams.push(changes(cluster.api(&kind_of::<Pod>(), Some(namespace)), config));
        }
    }
    futures::stream::select_all(streams).boxed()
}

fn by_name(name: &str) -> watcher::Config {
    watcher::Config::default().fields(&format!("metadata.name={name}"))
}
