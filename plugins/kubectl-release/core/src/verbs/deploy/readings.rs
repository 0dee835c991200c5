//! Reads a target and its group whenever they may have changed.

use std::time::Duration;

use jiff::Timestamp;
use tokio::time::Instant;

use crate::{
    Cluster, Error,
    facts::{plan::Members, snapshot::Snapshot},
    read::SnapshotParts,
    verbs::{
        status::refresh::{Rate, Refresh, Tick, watch_target},
        target::Target,
    },
};

const RATE: Rate = Rate { min_interval: Duration::from_millis(200), poll_seconds: 2 };

pub(super) struct Readings<'a> {
    cluster: &'a Cluster,
    first: &'a Snapshot,
    parts: SnapshotParts,
    refresh: Refresh,
    last_read: Option<Instant>,
    /// Why the last reading has failed, if it has. What has happened since is unknown then.
    pub(super) failure: Option<Error>,
}

impl<'a> Readings<'a> {
    /// `first` is an earlier snapshot of the target.
    pub(super) fn new(cluster: &'a Cluster, first: &'a Snapshot, timeout: Duration) -> Self {
        let changes = watch_target(cluster, &first.namespace, &first.name, first);
        let mut refresh = Refresh::new(changes, RATE).with_timeout(Some(timeout));
        // The watch covers neither the Releases nor the other members.
        refresh.start_polling();
        let parts = SnapshotParts::for_plan();
        Self { cluster, first, parts, refresh, last_read: None, failure: None }
    }

    /// Also reads the target's pods.
    pub(super) fn with_pods(mut self) -> Self {
        self.parts = SnapshotParts { pods: true, replica_sets: true, ..self.parts };
        self
    }

    /// Returns `None` at the timeout. It skips a reading in which a member is unknown.
    pub(super) async fn next(&mut self) -> Option<Snapshot> {
        loop {
            if let Some(last_read) = self.last_read {
                match self.refresh.next().await {
                    Tick::Timeout => return None,
                    Tick::Read => drop(self.refresh.throttle(last_read).await),
                    Tick::ReadLease | Tick::UpdateAges => continue,
                }
            }

            self.last_read = Some(Instant::now());
            let Snapshot { namespace, name, .. } = self.first;
            let snapshot = self.cluster.read_snapshot(namespace, name, self.parts).await;
            self.failure = check_members(&snapshot).err();
            if self.failure.is_none() {
                return Some(snapshot);
            }
        }
    }
}

/// The members in a snapshot of the target.
pub(super) fn members_of<'s>(
    snapshot: &'s Snapshot,
    target: &'s Target,
    now: Timestamp,
) -> Members<'s> {
    let is_frozen = target.snapshot.is_frozen;
    Members { all: &snapshot.members, is_frozen, prefix: &target.prefix, now }
}

fn check_members(snapshot: &Snapshot) -> Result<(), Error> {
    snapshot.required_target()?;
    for member in snapshot.require_members()? {
        if member.workload().is_none() || member.status().is_none() {
            let why = member.workload.unknown_reason().map_or("it is gone", |why| why.describe());
            return Err(Error::other(format!("read the workload of {}: {why}", member.name)));
        }
    }
    Ok(())
}
