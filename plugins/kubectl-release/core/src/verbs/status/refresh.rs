//! Schedules the reads of a watch: after each change, but no faster than a person can read. If the
//! API server rejects the watch, it polls instead.

use std::{collections::BTreeSet, future::ready, mem, time::Duration};

use belay_api::{NamedValue as _, ReleaseTarget, annotations::AnnotationKey};
use belay_engine::workload::WorkloadKind;
use futures::{FutureExt as _, StreamExt as _, stream::BoxStream};
use k8s_openapi::api::core::v1::Pod;
use kube::{
    Api, ResourceExt as _,
    api::DynamicObject,
    runtime::{WatchStreamExt as _, watcher, watcher::Event},
};
use tokio::time::{Instant, Interval, MissedTickBehavior, interval, sleep_until};

use crate::{
    Cluster,
    facts::snapshot::{Fleet, NamespacedName, Snapshot, selector_of},
    read::api::{api_resource, workload_resource},
};

/// How often ages are updated. [`Rate::poll_seconds`] is counted in these ticks.
const TICK_INTERVAL: Duration = Duration::from_secs(1);

/// How many ticks pass between two reads of a Lease.
const TICKS_PER_LEASE_READ: u32 = 3;

/// Beyond this many changed targets, one list costs less than reading each of them.
const MAX_CHANGED_TARGETS: usize = 50;

/// What a watch reports.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Signal {
    TargetChanged(NamespacedName),
    /// A followed workload has changed, and perhaps its counts with it.
    WorkloadChanged(NamespacedName),
    /// Another kind of object has changed.
    Changed,
    /// The watch has begun or begun again, so it may have missed changes.
    Listed,
    WatchFailed,
}

/// What the watches have reported since the last read.
#[derive(Debug, Default)]
pub struct Changes {
    targets: BTreeSet<NamespacedName>,
    workloads: BTreeSet<NamespacedName>,
    pub has_others: bool,
    is_unknown: bool,
}

impl Changes {
    /// Like [`Self::known_targets`], with those of the fleet whose workloads have changed.
    pub fn known_targets_in(&self, fleet: &Fleet) -> Option<BTreeSet<NamespacedName>> {
        let mut targets = self.known_targets()?.clone();
        targets.extend(fleet.targets_of(&self.workloads));
        Some(targets)
    }

    /// The targets that have changed, or `None` if everything must be read again.
    pub fn known_targets(&self) -> Option<&BTreeSet<NamespacedName>> {
        if self.is_unknown { None } else { Some(&self.targets) }
    }
}

/// What the watch should do next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Tick {
    /// Stop, because the timeout has expired.
    Timeout,
    /// Read again.
    Read,
    /// Read only the operator's Lease, which runs out without any event.
    ReadLease,
    /// Update the ages.
    UpdateAges,
}

/// How often a watch reads.
#[derive(Debug, Clone, Copy)]
pub struct Rate {
    /// The shortest time between two reads, however many changes there are.
    pub min_interval: Duration,
    /// The seconds between two reads if watches fail.
    pub poll_seconds: u32,
}

/// Tells a watch when to read the cluster again.
pub struct Refresh {
    signals: BoxStream<'static, Signal>,
    rate: Rate,
    /// Whether to poll, because changes may go unreported.
    is_polling: bool,
    changes: Changes,
    timer: Interval,
    tick_count: u32,
    deadline: Option<Instant>,
}

impl Refresh {
    pub fn new(signals: BoxStream<'static, Signal>, rate: Rate) -> Self {
        let mut timer = interval(TICK_INTERVAL);
        timer.set_missed_tick_behavior(MissedTickBehavior::Delay);
        // A new interval would tick at once.
        timer.reset();
        let changes = Changes::default();
        Self { signals, rate, is_polling: false, changes, timer, tick_count: 0, deadline: None }
    }

    /// Makes [`Self::next`] return [`Tick::Timeout`] once `timeout` has passed, if there is one.
    pub(crate) fn with_timeout(mut self, timeout: Option<Duration>) -> Self {
        self.deadline = timeout.map(|timeout| Instant::now() + timeout);
        self
    }

    /// Starts to poll, in addition to watching. Nothing turns polling off again.
    pub fn start_polling(&mut self) {
        self.is_polling = true;
    }

    pub fn is_polling(&self) -> bool {
        self.is_polling
    }

    pub async fn next(&mut self) -> Tick {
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
                self.record(signal.unwrap_or(Signal::WatchFailed));
                Tick::Read
            }
            _ = self.timer.tick() => {
                self.tick_count = self.tick_count.wrapping_add(1);
                let is_due = self.is_polling && self.tick_count.is_multiple_of(self.rate.poll_seconds);
                if is_due {
                    Tick::Read
                } else if self.tick_count.is_multiple_of(TICKS_PER_LEASE_READ) {
                    Tick::ReadLease
                } else {
                    Tick::UpdateAges
                }
            }
        }
    }

    /// Waits out the minimum interval since the last read began, and returns what the next read
    /// must cover.
    pub async fn throttle(&mut self, last_read: Instant) -> Changes {
        #[expect(clippy::disallowed_methods, reason = "the pace of what a terminal shows")]
        sleep_until(last_read + self.rate.min_interval).await;

        // The outer `Option` is `None` if no signal is ready, and the inner one if none can come.
        while let Some(Some(signal)) = self.signals.next().now_or_never() {
            self.record(signal);
        }
        self.changes.is_unknown |= self.is_polling
            || self.changes.targets.len().max(self.changes.workloads.len()) > MAX_CHANGED_TARGETS;
        mem::take(&mut self.changes)
    }

    fn record(&mut self, signal: Signal) {
        match signal {
            Signal::TargetChanged(target) => self.changes.targets.extend([target]),
            Signal::WorkloadChanged(workload) => self.changes.workloads.extend([workload]),
            Signal::Changed => self.changes.has_others = true,
            Signal::Listed => self.changes.is_unknown = true,
            // Changes may go unreported from now on.
            Signal::WatchFailed => self.is_polling = true,
        }
    }
}

/// Returns a signal for every event or error of a watch.
pub fn watch_changes(
    api: Api<DynamicObject>,
    config: watcher::Config,
) -> BoxStream<'static, Signal> {
    let has_targets = api.resource_url().ends_with("/releasetargets");
    watcher(api, config)
        .default_backoff()
        .map(move |event| match event {
            Ok(Event::Apply(target) | Event::Delete(target)) if has_targets => {
                Signal::TargetChanged(NamespacedName::from_object(&target))
            }
            Ok(Event::Apply(_) | Event::Delete(_)) => Signal::Changed,
            Ok(_) => Signal::Listed,
            Err(_) => Signal::WatchFailed,
        })
        .boxed()
}

/// Watches all that a list shows. The operator reports missing pods only after a minute, so that
/// includes the workloads.
pub fn watch_fleet(cluster: &Cluster, namespace: Option<&str>) -> BoxStream<'static, Signal> {
    let targets = cluster.api(&api_resource::<ReleaseTarget>(), namespace);
    let mut streams = vec![watch_changes(targets, watcher::Config::default())];

    for kind in [WorkloadKind::Deployment, WorkloadKind::StatefulSet] {
        let api = cluster.api(&workload_resource(kind), namespace);
        let events = watcher(api, watcher::Config::default()).default_backoff();
        let signals = events.filter_map(|event| {
            ready(match event {
                Ok(Event::Apply(workload) | Event::Delete(workload)) => is_followed(&workload)
                    .then(|| Signal::WorkloadChanged(NamespacedName::from_object(&workload))),
                Ok(Event::InitDone) => Some(Signal::Listed),
                Ok(_) => None,
                Err(_) => Some(Signal::WatchFailed),
            })
        });
        streams.push(signals.boxed());
    }
    futures::stream::select_all(streams).boxed()
}

/// Whether a workload has the annotation `repo`, under any operator's prefix.
fn is_followed(workload: &DynamicObject) -> bool {
    let mut names = workload.annotations().keys().filter_map(|key| key.rsplit('/').next());
    names.any(|name| name == AnnotationKey::Repo.as_str())
}

/// Watches a target, its workload and its pods.
pub fn watch_target(
    cluster: &Cluster,
    namespace: &str,
    name: &str,
    snapshot: &Snapshot,
) -> BoxStream<'static, Signal> {
    let target = cluster.api(&api_resource::<ReleaseTarget>(), Some(namespace));
    let mut streams = vec![watch_changes(target, by_name(name))];
    if let Some(workload) = snapshot.workload() {
        let types = workload.types.clone().unwrap_or_default();
        let kind = snapshot.workload_resource.clone().filter(|kind| kind.kind == types.kind);
        if let (Some(kind), Some(name)) = (kind, &workload.metadata.name) {
            streams.push(watch_changes(cluster.api(&kind, Some(namespace)), by_name(name)));
        }
        if let Ok(selector) = selector_of(workload) {
            let config = watcher::Config::default().labels(&selector.to_string());
            streams
                .push(watch_changes(cluster.api(&api_resource::<Pod>(), Some(namespace)), config));
        }
    }
    futures::stream::select_all(streams).boxed()
}

fn by_name(name: &str) -> watcher::Config {
    watcher::Config::default().fields(&format!("metadata.name={name}"))
}
