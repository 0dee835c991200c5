//! Reads the cluster for one open page, and keeps that page current.
//!
//! As in `status --watch`, an event of a watch only triggers a new read. After a failed read, the
//! page keeps what it had, but says that this is old.

use std::{sync::Arc, time::Duration};

use askama::Template;
use axum::response::sse::Event;
use belay_api::{Release, ReleaseTarget, Rollback, target::TargetStatus};
use belay_engine::plan::pipeline_label;
use futures::{StreamExt as _, stream::BoxStream};
use jiff::Timestamp;
use kube::runtime::watcher::Config;
use tokio::{sync::mpsc::Sender, time::Instant};

use super::{
    Dashboard,
    html::{Moment, render},
    links::TargetId,
    overview::{Overview, Targets},
    target::TargetPage,
};
use crate::{
    Class, Error,
    read::{Fact, Parts, Snapshot, Why, api::kind_of, fleet::Member},
    verbs::status::{
        PARTS,
        refresh::{Rate, Refresh, Signal, Tick, changes},
        watch::signals,
    },
};

const RATE: Rate = Rate { pace: Duration::from_millis(500), poll: 5 };

/// How long a page polls before it tries to watch again.
const WATCH_AGAIN_AFTER: Duration = Duration::from_secs(30);

/// What `status NAME` reads, so that both come to the same diagnosis.
const TARGET_PARTS: Parts = Parts {
    operator: true,
    rollbacks: true,
    policies: true,
    members: true,
    surroundings: true,
    ..PARTS
};

enum Data {
    All(Targets),
    One(Box<Snapshot>),
}

pub(super) struct View {
    dashboard: Arc<Dashboard>,
    /// `None` for the list.
    target: Option<TargetId>,
    /// The result of the last read that succeeded.
    data: Option<Data>,
    /// When the data was last known to be current.
    confirmed: Timestamp,
    /// Why the last read failed.
    failure: Option<Error>,
}

/// The part of a page that events replace.
#[derive(Template)]
#[template(path = "content.html")]
struct Content<'a> {
    failure: Option<&'a Error>,
    confirmed: Moment,
    overview: Option<Overview>,
    target: Option<TargetPage>,
}

/// The browser has closed the page.
pub(super) struct Closed;

impl View {
    pub(super) async fn open(dashboard: Arc<Dashboard>, target: Option<TargetId>) -> Self {
        let confirmed = Timestamp::now();
        let mut view = Self { dashboard, target, data: None, confirmed, failure: None };
        view.read().await;
        view
    }

    pub(super) fn html(&self) -> Result<String, Error> {
        let options = self.dashboard.options();
        let mut content = Content {
            failure: self.failure.as_ref(),
            confirmed: Moment::new(self.confirmed, &options),
            overview: None,
            target: None,
        };

        match &self.data {
            Some(Data::All(targets)) => content.overview = Some(Overview::new(targets, &options)),
            Some(Data::One(snapshot)) => {
                let can_act = !self.dashboard.args.read_only && self.failure.is_none();
                content.target = Some(TargetPage::new(snapshot, can_act, &options));
            }
            None => {}
        }
        render(&content)
    }

    /// Sends the event `content` whenever the HTML changes. The event `state` goes out each second,
    /// so that the browser notices when this program stops or hangs.
    pub(super) async fn follow(mut self, browser: &Sender<Event>) -> Result<(), Closed> {
        let mut refresh = Refresh::new(self.signals(), RATE, None);
        let mut watched = self.watched();
        let mut watching_since = Instant::now();
        let mut last_read = Instant::now();
        let mut sent = String::new();
        let mut tick = Tick::Read;

        loop {
            refresh.poll_if(self.is_incomplete());

            // Only the page of one target counts seconds.
            if tick != Tick::Interval || self.target.is_some() {
                let html = self.html().map_err(|_| Closed)?;
                if html != sent {
                    send(browser, "content", &html).await?;
                    sent = html;
                }
            }
            let state = match &self.failure {
                Some(_) => "failing",
                None if refresh.is_polling() => "polling",
                None => "watching",
            };
            send(browser, "state", state).await?;

            tick = refresh.next().await;
            match tick {
                Tick::Read => {
                    refresh.throttle(last_read).await;
                    self.read().await;
                    last_read = Instant::now();
                }
                Tick::Lease => self.check_operators().await,
                Tick::Interval | Tick::Timeout => {}
            }

            let should_retry = refresh.is_polling() && watching_since.elapsed() > WATCH_AGAIN_AFTER;
            if should_retry || watched != self.watched() {
                refresh = Refresh::new(self.signals(), RATE, None);
                watched = self.watched();
                watching_since = Instant::now();
            }
        }
    }

    async fn read(&mut self) {
        let started = Timestamp::now();
        let read = match &self.target {
            None => Targets::read(&self.dashboard).await.map(Data::All),
            Some(target) => self.read_target(target).await,
        };

        match read {
            Ok(data) => {
                self.data = Some(data);
                self.confirmed = started;
                self.failure = None;
            }
            Err(error) => {
                if error.class == Class::NotFound {
                    self.data = None;
                }
                self.failure = Some(error);
            }
        }
    }

    async fn read_target(&self, target: &TargetId) -> Result<Data, Error> {
        let Dashboard { cluster, global, .. } = &*self.dashboard;
        let snapshot = cluster.snapshot(&target.namespace, &target.name, TARGET_PARTS).await;
        if !snapshot.is_from_pipeline(global.annotation_prefix.as_ref()) {
            snapshot.required_target()?;
        }
        Ok(Data::One(Box::new(snapshot)))
    }

    /// A Lease runs out without any event. Reading it also shows whether the API server still
    /// answers, which a silent watch does not.
    async fn check_operators(&mut self) {
        let statuses: Vec<&TargetStatus> = match &self.data {
            Some(Data::All(all)) => all.fleet.members.iter().filter_map(Member::status).collect(),
            Some(Data::One(snapshot)) => snapshot.status().into_iter().collect(),
            None => return,
        };
        if statuses.is_empty() {
            // There is no Lease to read, so only reading the page again can show that.
            return self.read().await;
        }
        let operators = self.dashboard.cluster.operators_of(statuses.iter().copied()).await;

        for status in statuses {
            if let Some(Why::Unreachable(error)) = operators.of(Some(status)).and_then(Fact::why) {
                self.failure = Some(error.clone());
                return;
            }
        }

        if self.failure.is_none() {
            self.confirmed = Timestamp::now();
        }
        match &mut self.data {
            Some(Data::All(all)) => drop(all.fleet.operators.update(operators)),
            Some(Data::One(snapshot)) => drop(snapshot.lease.update(operators)),
            None => {}
        }
    }

    /// Whether a read has failed. No watch reports when it would work again, so the page must poll.
    fn is_incomplete(&self) -> bool {
        let Some(Data::One(snapshot)) = &self.data else { return self.failure.is_some() };
        let whys = [
            snapshot.workload.why(),
            snapshot.releases.why(),
            snapshot.rollbacks.why(),
            snapshot.pods.why(),
        ];
        self.failure.is_some() || whys.iter().any(|why| matches!(why, Some(Why::Unreachable(_))))
    }

    /// What the watches depend on: the workload's UID, and the name of its group.
    fn watched(&self) -> [Option<String>; 2] {
        let Some(Data::One(snapshot)) = &self.data else { return [None, None] };
        [
            snapshot.workload().and_then(|workload| workload.metadata.uid.clone()),
            snapshot.group.as_ref().map(|group| group.name.clone()),
        ]
    }

    fn signals(&self) -> BoxStream<'static, Signal> {
        let cluster = &self.dashboard.cluster;
        let namespace = match &self.target {
            Some(target) => Some(target.namespace.as_str()),
            None => self.dashboard.scope(),
        };
        let targets = cluster.api(&kind_of::<ReleaseTarget>(), namespace);
        let releases = cluster.api(&kind_of::<Release>(), namespace);
        let rollbacks = cluster.api(&kind_of::<Rollback>(), namespace);

        let Some(TargetId { namespace, name }) = &self.target else {
            let prefix = self.dashboard.global.annotation_prefix.clone().unwrap_or_default();
            let of_pipelines = Config::default().labels(&pipeline_label(&prefix));
            let both = [changes(targets, Config::default()), changes(releases, of_pipelines)];
            return futures::stream::select_all(both).boxed();
        };

        let no_snapshot = Snapshot::default();
        let snapshot = match &self.data {
            Some(Data::One(snapshot)) => snapshot,
            _ => &no_snapshot,
        };
        let own = |field: &str| Config::default().fields(&format!("{field}={name}"));
        let mut all = vec![
            signals(cluster, namespace, name, snapshot),
            changes(releases, own("config.targetName")),
            changes(rollbacks, own("spec.toReleaseRef.target")),
        ];
        if snapshot.group.is_some() {
            all.push(changes(targets, Config::default()));
        }
        futures::stream::select_all(all).boxed()
    }
}

async fn send(browser: &Sender<Event>, name: &str, data: &str) -> Result<(), Closed> {
    browser.send(Event::default().event(name).data(data)).await.map_err(|_| Closed)
}
