//! Reads the cluster for one open page, and keeps that page current.
//!
//! As in `status --watch`, an event of a watch only triggers a new read. After a failed read, the
//! page keeps what it had, but says that this is old.

#[cfg(test)]
mod tests;

use std::{sync::Arc, time::Duration};

use askama::Template;
use axum::response::sse::Event;
use belay_api::{Release, ReleaseTarget, Rollback, target::TargetStatus};
use belay_engine::plan::pipeline_label;
use belay_plugin_core::{
    Error, ErrorClass,
    facts::{
        failed_mount::may_wait_for_volume,
        snapshot::{Fact, ListedTarget, NamespacedName, Snapshot, UnknownReason},
    },
    read::{SnapshotParts, api::api_resource, fleet::Depth, group::SharedFleet},
    verbs::status::refresh::{
        Changes, Rate, Refresh, Signal, Tick, watch_changes, watch_fleet, watch_target,
    },
};
use futures::{StreamExt as _, stream::BoxStream};
use jiff::Timestamp;
use kube::runtime::watcher::Config;
use tokio::{
    sync::mpsc::Sender,
    time::{Instant, timeout},
};

use crate::{
    html::{Moment, render},
    overview::{Overview, OverviewData},
    permissions::Permissions,
    state::Dashboard,
    target_page::TargetPage,
};

const RATE: Rate = Rate { min_interval: Duration::from_millis(500), poll_seconds: 5 };

/// How long a page polls before it tries to watch again.
const WATCH_AGAIN_AFTER: Duration = Duration::from_secs(30);

/// A target's neighbours are not read more often, because that lists the whole namespace.
const NEIGHBOURS_AGE: Duration = Duration::from_secs(30);

/// How old the list's words about pods may get.
const PODS_AGE: Duration = Duration::from_secs(10);

/// After this long, the browser hears that a read has no answer yet. It must hear that before it
/// takes the silence for the end of this program.
const SLOW_READ: Duration = Duration::from_secs(4);

enum PageData {
    Overview(OverviewData),
    Target(Box<Snapshot>),
}

pub(super) struct LivePage {
    dashboard: Arc<Dashboard>,
    /// The target that the page shows, or `None` for the list of all targets.
    target: Option<NamespacedName>,
    /// The result of the last read that succeeded.
    data: Option<PageData>,
    /// When the data was last known to be current.
    confirmed_at: Timestamp,
    /// Why the last read failed.
    failure: Option<Error>,
    /// What the person may do to the target. It is read once.
    permissions: Option<Permissions>,
    /// The namespace's targets, if the target is in a group.
    fleet: SharedFleet,
    /// When the target's neighbours were last read.
    neighbours_read: Option<Instant>,
}

/// The part of a page that events replace.
#[derive(Template)]
#[template(path = "content.html")]
struct Content<'a> {
    failure: Option<&'a Error>,
    confirmed_at: Moment,
    overview: Option<Overview>,
    target: Option<TargetPage>,
}

/// What the watches of a page depend on. If it changes, they must be started again.
#[derive(Default, PartialEq, Eq)]
struct WatchKey {
    workload_uid: Option<String>,
    group: Option<String>,
}

/// The browser has closed the page.
pub(super) struct PageClosed;

impl LivePage {
    pub(super) async fn open(dashboard: Arc<Dashboard>, target: Option<NamespacedName>) -> Self {
        let mut page = Self {
            dashboard,
            target,
            data: None,
            confirmed_at: Timestamp::now(),
            failure: None,
            permissions: None,
            fleet: SharedFleet::new(),
            neighbours_read: None,
        };
        page.read(None).await;
        page
    }

    pub(super) fn render_html(&self) -> Result<String, Error> {
        let options = self.dashboard.display_options();
        let mut content = Content {
            failure: self.failure.as_ref(),
            confirmed_at: Moment::new(self.confirmed_at, &options),
            overview: None,
            target: None,
        };

        match &self.data {
            Some(PageData::Overview(data)) => {
                content.overview = Some(Overview::new(data, &options));
            }
            Some(PageData::Target(snapshot)) => {
                // After a failed read the page shows old data, so it offers no buttons.
                let permissions = if self.failure.is_none() { self.permissions } else { None };
                content.target = Some(TargetPage::new(snapshot, permissions, &options));
            }
            None => {}
        }
        render(&content)
    }

    /// Sends the event `content` whenever the HTML changes. The event `state` goes out each second,
    /// so that the browser notices when this program stops or hangs.
    pub(super) async fn follow(mut self, browser: &Sender<Event>) -> Result<(), PageClosed> {
        let mut refresh = Refresh::new(self.start_watches(), RATE);
        let mut watch_key = self.watch_key();
        let mut watching_since = Instant::now();
        let mut last_read = Instant::now();
        let mut last_html = String::new();
        let mut tick = Tick::Read;

        loop {
            if self.is_incomplete() {
                refresh.start_polling();
            }

            // Only the page of one target shows times in seconds, such as those of a rollout. The
            // list shows whole minutes, so it is not rendered again each second.
            if tick != Tick::UpdateAges || self.target.is_some() {
                // A page that cannot be rendered ends the stream, as if it had been closed.
                let html = self.render_html().map_err(|_| PageClosed)?;
                if html != last_html {
                    send_event(browser, "content", &html).await?;
                    last_html = html;
                }
            }

            // `live.js` shows a label for each of these words.
            let state = match &self.failure {
                Some(_) => "failing",
                None if refresh.is_polling() => "polling",
                None => "watching",
            };
            send_event(browser, "state", state).await?;

            tick = refresh.next().await;
            match tick {
                Tick::Read => {
                    let changes = refresh.throttle(last_read).await;
                    report_slow_read(browser, self.read(Some(&changes))).await?;
                    last_read = Instant::now();
                }
                Tick::ReadLease if self.quotes_pods() && last_read.elapsed() > PODS_AGE => {
                    report_slow_read(browser, self.read(Some(&Changes::default()))).await?;
                    last_read = Instant::now();
                }
                Tick::ReadLease => report_slow_read(browser, self.check_operators()).await?,
                Tick::UpdateAges | Tick::Timeout => {}
            }

            let should_retry = refresh.is_polling() && watching_since.elapsed() > WATCH_AGAIN_AFTER;
            if should_retry || watch_key != self.watch_key() {
                refresh = Refresh::new(self.start_watches(), RATE);
                watch_key = self.watch_key();
                watching_since = Instant::now();
            }
        }
    }

    async fn read(&mut self, changes: Option<&Changes>) {
        let started = Timestamp::now();
        // After a failure, changes may have gone unreported. Only a whole read ends the failure.
        let changes = if self.failure.is_some() { None } else { changes };
        let read = match (self.target.clone(), &self.data) {
            (Some(target), _) => self.read_target(&target, changes).await,
            (None, Some(PageData::Overview(data))) => {
                data.clone().read(&self.dashboard, changes).await.map(PageData::Overview)
            }
            (None, _) => {
                OverviewData::default().read(&self.dashboard, None).await.map(PageData::Overview)
            }
        };

        match read {
            Ok(data) => {
                if let PageData::Target(snapshot) = &data
                    && self.permissions.is_none()
                    && !self.dashboard.args.read_only
                {
                    self.permissions =
                        Some(Permissions::read(&self.dashboard.cluster, snapshot).await);
                }
                self.data = Some(data);
                self.confirmed_at = started;
                self.failure = None;
            }
            Err(error) => {
                // Old data is worth showing after most errors, but not for a target that is gone.
                if error.class == ErrorClass::NotFound {
                    self.data = None;
                }
                self.failure = Some(error);
            }
        }
    }

    async fn read_target(
        &mut self,
        target: &NamespacedName,
        changes: Option<&Changes>,
    ) -> Result<PageData, Error> {
        let Dashboard { cluster, global, .. } = &*self.dashboard;
        if let Some(Fact::Known(mut fleet)) = self.fleet.take()
            && let Some(mut changed) = changes.and_then(Changes::known_targets).cloned()
        {
            // The change may have been one of the target's own workload.
            changed.insert(target.clone());
            cluster.update_fleet(&mut fleet, &changed, None, Depth::Workload, None).await?;
            self.fleet = Fact::Known(fleet).into();
        }

        // Read what `status NAME` reads, so that both come to the same diagnosis.
        let neighbours = self.neighbours_read.is_none_or(|read| read.elapsed() > NEIGHBOURS_AGE);
        let parts = SnapshotParts { neighbours, ..SnapshotParts::ALL };
        let NamespacedName { namespace, name } = target;
        let mut snapshot = cluster.read_snapshot_among(namespace, name, parts, &self.fleet).await;
        if neighbours {
            self.neighbours_read = Some(Instant::now());
        } else if let Some(PageData::Target(earlier)) = &self.data {
            snapshot.left_behind.clone_from(&earlier.left_behind);
            snapshot.autoscaler_at_maximum.clone_from(&earlier.autoscaler_at_maximum);
        }

        if !snapshot.is_from_pipeline(global.annotation_prefix.as_ref()) {
            snapshot.required_target()?;
        }
        Ok(PageData::Target(Box::new(snapshot)))
    }

    /// Reads the operators' Leases, which run out without any event. That also shows whether the
    /// API server still answers, which a silent watch does not.
    async fn check_operators(&mut self) {
        let statuses: Vec<&TargetStatus> = match &self.data {
            Some(PageData::Overview(overview)) => {
                overview.fleet.targets.iter().filter_map(ListedTarget::status).collect()
            }
            Some(PageData::Target(snapshot)) => snapshot.status().into_iter().collect(),
            None => return,
        };
        if statuses.is_empty() {
            // There is no Lease to read. Read the whole page instead, to see whether the API server
            // still answers.
            return self.read(None).await;
        }
        let operators = self.dashboard.cluster.read_leases(statuses).await;
        if let Err(error) = operators.require_answers() {
            self.failure = Some(error);
            return;
        }

        if self.failure.is_none() {
            self.confirmed_at = Timestamp::now();
        }

        // The page shows outages itself, so it drops the notes that `update` returns for a
        // terminal.
        match &mut self.data {
            Some(PageData::Overview(overview)) => drop(overview.fleet.operators.update(operators)),
            Some(PageData::Target(snapshot)) => drop(snapshot.lease.update(operators)),
            None => {}
        }
    }

    /// Whether the last read has failed, or could not reach the API server for a part of the page.
    /// No watch reports when it would work again, so the page must poll.
    fn is_incomplete(&self) -> bool {
        let Some(PageData::Target(snapshot)) = &self.data else { return self.failure.is_some() };
        let reasons = [
            snapshot.workload.unknown_reason(),
            snapshot.releases.unknown_reason(),
            snapshot.rollbacks.unknown_reason(),
            snapshot.pods.unknown_reason(),
        ];
        self.failure.is_some()
            || reasons.iter().any(|reason| matches!(reason, Some(UnknownReason::Unreachable(_))))
    }

    /// Whether the page says something about pods that no watch keeps current. An Event about a
    /// volume changes nothing in its pod.
    fn quotes_pods(&self) -> bool {
        match &self.data {
            Some(PageData::Overview(overview)) => overview.quotes_pods(),
            Some(PageData::Target(snapshot)) => {
                snapshot.pods.items().iter().any(may_wait_for_volume)
            }
            None => false,
        }
    }

    fn watch_key(&self) -> WatchKey {
        let Some(PageData::Target(snapshot)) = &self.data else { return WatchKey::default() };
        WatchKey {
            workload_uid: snapshot.workload().and_then(|workload| workload.metadata.uid.clone()),
            group: snapshot.group.as_ref().map(|group| group.name.clone()),
        }
    }

    fn start_watches(&self) -> BoxStream<'static, Signal> {
        let cluster = &self.dashboard.cluster;
        let namespace = match &self.target {
            Some(target) => Some(target.namespace.as_str()),
            None => self.dashboard.scope(),
        };
        let targets = cluster.api(&api_resource::<ReleaseTarget>(), namespace);
        let releases = cluster.api(&api_resource::<Release>(), namespace);
        let rollbacks = cluster.api(&api_resource::<Rollback>(), namespace);

        // The list shows every target, and the Releases that pipelines have recorded.
        let Some(NamespacedName { namespace, name }) = &self.target else {
            let prefix = self.dashboard.global.annotation_prefix.clone().unwrap_or_default();
            let pipelines_only = Config::default().labels(&pipeline_label(&prefix));
            let streams = [
                watch_fleet(cluster, self.dashboard.scope()),
                watch_changes(releases, pipelines_only),
            ];
            return futures::stream::select_all(streams).boxed();
        };

        let no_snapshot = Snapshot::default();
        let snapshot = match &self.data {
            Some(PageData::Target(snapshot)) => snapshot,
            _ => &no_snapshot,
        };
        let mut streams = vec![
            watch_target(cluster, namespace, name, snapshot),
            watch_changes(releases, Config::default().fields(&format!("config.targetName={name}"))),
            watch_changes(
                rollbacks,
                Config::default().fields(&format!("spec.toReleaseRef.target={name}")),
            ),
        ];
        // The watch of one target does not report changes to the other members of its group.
        if snapshot.group.is_some() {
            streams.push(watch_changes(targets, Config::default()));
        }
        futures::stream::select_all(streams).boxed()
    }
}

/// Awaits a read, and keeps telling the browser while the API server has not answered.
pub(super) async fn report_slow_read<T>(
    browser: &Sender<Event>,
    read: impl Future<Output = T>,
) -> Result<T, PageClosed> {
    let mut read = Box::pin(read);
    loop {
        match timeout(SLOW_READ, &mut read).await {
            Ok(result) => return Ok(result),
            Err(_) => send_event(browser, "state", "waiting").await?,
        }
    }
}

async fn send_event(browser: &Sender<Event>, name: &str, data: &str) -> Result<(), PageClosed> {
    browser.send(Event::default().event(name).data(data)).await.map_err(|_| PageClosed)
}
