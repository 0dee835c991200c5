//! Sends notifications to webhooks, best effort.
//!
//! Each webhook has a bounded queue and a task of its own, so a slow receiver delays neither a
//! reconcile nor another webhook.

mod signature;
mod webhook;

use std::{
    collections::BTreeMap,
    path::PathBuf,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use belay_engine::notification::{
    Backlog, Chat, Event, GithubSite, NotificationBody, Subscription,
};
use data_encoding::HEXLOWER;
use rustls::pki_types::CertificateDer;
use serde_json::json;
use sha2::{Digest as _, Sha256};
use tokio::{
    sync::{Notify, watch},
    task::JoinSet,
    time::Instant,
};

use self::webhook::Webhook;
use crate::{
    egress::{Proxy, SetupError},
    registry::{DnsLookup, HostPolicy, checked_client_builder},
};

/// How many times a message is sent before it is dropped.
const MAX_ATTEMPTS: u32 = 5;
/// Each retry waits this many times as long as the one before.
const BACKOFF_FACTOR: u32 = 4;
/// No wait of Belay's own is longer once the operator stops. Slack accepts one message a second.
const LONGEST_FINAL_WAIT: Duration = Duration::from_secs(1);
/// How many bytes of a message's hash make up its id.
const ID_BYTES: usize = 16;

#[derive(Debug, Clone)]
pub struct NotifierSettings {
    /// One folder for each webhook, with the files `url` and `key`. Logs and metrics use its name.
    pub folders: Vec<PathBuf>,
    /// What each webhook gets, by its name. A webhook without an entry gets everything.
    pub subscriptions: BTreeMap<String, Subscription>,
    /// Tells apart the clusters that post to one channel.
    pub cluster: Option<String>,
    /// Where links to release notes lead.
    pub github: GithubSite,
    pub hosts: HostPolicy,
    pub ca: Vec<CertificateDer<'static>>,
    pub proxy: Option<Proxy>,
    pub lookup: DnsLookup,
    pub timing: Timing,
}

#[derive(Debug, Clone, Copy)]
pub struct Timing {
    /// The wait after a first event, so that a failure and its block arrive in one message.
    pub gather_delay: Duration,
    /// The least time between two messages to one webhook.
    pub min_interval: Duration,
    /// The wait before the first retry. Each further one waits four times as long.
    pub first_retry_delay: Duration,
    pub timeout: Duration,
}

impl Default for Timing {
    fn default() -> Self {
        Self {
            gather_delay: Duration::from_secs(1),
            min_interval: Duration::from_secs(30),
            first_retry_delay: Duration::from_secs(5),
            timeout: Duration::from_secs(15),
        }
    }
}

impl NotifierSettings {
    pub fn new(folders: Vec<PathBuf>, hosts: HostPolicy) -> Self {
        Self {
            folders,
            subscriptions: BTreeMap::new(),
            cluster: None,
            github: GithubSite::default(),
            hosts,
            ca: Vec::new(),
            proxy: None,
            lookup: DnsLookup::system(),
            timing: Timing::default(),
        }
    }

    /// Builds the HTTP client. Like the registry client, it ignores `HTTPS_PROXY` and connects only
    /// to addresses that were checked.
    fn build_client(&self, hosts: Arc<HostPolicy>) -> Result<reqwest::Client, SetupError> {
        let client =
            checked_client_builder(hosts, self.lookup.clone(), &self.ca, self.proxy.as_ref())?
                .timeout(self.timing.timeout)
                // Messages are rare, and an idle connection may have been closed by the next one.
                .pool_max_idle_per_host(0)
                .build()?;
        Ok(client)
    }
}

/// What became of an event.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DeliveryOutcome {
    Delivered,
    /// The queue was full, or the receiver did not accept the message.
    Dropped,
}

impl DeliveryOutcome {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Delivered => "delivered",
            Self::Dropped => "dropped",
        }
    }
}

/// Called with the name of a webhook, an outcome, and the number of events that had it.
type OnOutcome = dyn Fn(&str, DeliveryOutcome, usize) + Send + Sync;

/// Sends events to all webhooks. Dropping it stops all deliveries, so call [`Self::finish`] first.
pub struct Notifier {
    outboxes: Vec<Arc<Outbox>>,
    github: GithubSite,
    /// Turns true when the operator stops. Each task drops its receiver when it has sent all.
    is_finishing: watch::Sender<bool>,
    _tasks: JoinSet<()>,
}

impl Notifier {
    /// Starts a task for each webhook. `on_outcome` receives the name of a webhook, an outcome and
    /// a number of events.
    pub fn start(
        settings: &NotifierSettings,
        on_outcome: impl Fn(&str, DeliveryOutcome, usize) + Send + Sync + 'static,
    ) -> Result<Self, SetupError> {
        let hosts = Arc::new(settings.hosts.clone());
        let http = settings.build_client(hosts.clone())?;
        let on_outcome = Arc::new(on_outcome);

        let is_finishing = watch::Sender::new(false);
        let mut outboxes = Vec::new();
        let mut tasks = JoinSet::new();
        for folder in &settings.folders {
            // A message may be the only way to learn that the proxy refuses another host.
            let proxy = settings.proxy.as_ref().map(Proxy::with_own_refusals);
            let webhook = Webhook::new(folder.clone(), hosts.clone(), http.clone(), proxy);
            let subscription = settings.subscriptions.get(&webhook.name).cloned();
            let outbox = Arc::new(Outbox {
                subscription: subscription.unwrap_or_default(),
                webhook,
                cluster: settings.cluster.clone(),
                timing: settings.timing,
                backlog: Mutex::default(),
                started: Instant::now(),
                event_added: Notify::new(),
                on_outcome: on_outcome.clone(),
            });
            tasks.spawn(outbox.clone().run(Pace(is_finishing.subscribe())));
            outboxes.push(outbox);
        }
        Ok(Self { outboxes, github: settings.github.clone(), is_finishing, _tasks: tasks })
    }

    /// Returns where the links to release notes lead.
    pub fn github(&self) -> &GithubSite {
        &self.github
    }

    /// Queues an event for every webhook that wants it, and returns at once.
    pub fn send(&self, event: &Event) {
        for outbox in self.outboxes.iter().filter(|outbox| outbox.subscription.wants(event)) {
            outbox.push(event.clone());
        }
    }

    /// Sends all events that still wait, whether they are due or not. Gives up after `patience`.
    pub async fn finish(&self, patience: Duration) {
        self.is_finishing.send_replace(true);
        if tokio::time::timeout(patience, self.is_finishing.closed()).await.is_err() {
            tracing::warn!("notifications dropped: a webhook did not accept them before the stop");
        }
    }
}

/// The waits of one webhook's task, which get short when the operator stops.
struct Pace(watch::Receiver<bool>);

impl Pace {
    fn is_finishing(&self) -> bool {
        *self.0.borrow()
    }

    async fn until_finishing(&mut self) {
        // An error means that the notifier was dropped, which aborts this task.
        let _ = self.0.wait_for(|is_finishing| *is_finishing).await;
    }

    /// Waits for the longer of the two times. Only Belay's `own` is ever cut short.
    async fn wait(&mut self, own: Duration, asked_by_receiver: Duration) {
        let start = Instant::now();
        tokio::select! {
            () = wait_until(start + own) => {}
            () = self.until_finishing() => wait_until(start + own.min(LONGEST_FINAL_WAIT)).await,
        }
        wait_until(start + asked_by_receiver).await;
    }
}

/// The events that wait for one webhook, and the task that sends them.
struct Outbox {
    webhook: Webhook,
    subscription: Subscription,
    cluster: Option<String>,
    timing: Timing,
    backlog: Mutex<Backlog>,
    /// The backlog's times count from here.
    started: Instant,
    event_added: Notify,
    on_outcome: Arc<OnOutcome>,
}

/// How the delivery of one message ended.
struct Delivery {
    outcome: DeliveryOutcome,
    /// The wait that the receiver last asked for.
    retry_after: Duration,
}

impl Outbox {
    fn backlog(&self) -> MutexGuard<'_, Backlog> {
        self.backlog.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn push(&self, event: Event) {
        let webhook = &self.webhook.name;
        let due = self.started.elapsed() + self.subscription.format.delay_for(&event);
        let dropped = self.backlog().push(event, due);
        if let Some(Event { namespace, target, .. }) = dropped {
            tracing::warn!(webhook, namespace, target, "notification dropped: the queue is full");
            (self.on_outcome)(webhook, DeliveryOutcome::Dropped, 1);
        }
        self.event_added.notify_one();
    }

    async fn run(self: Arc<Self>, mut pace: Pace) {
        let webhook = &self.webhook.name;
        // The counters start at 0, because an alert on a counter's increase misses its first value.
        for outcome in [DeliveryOutcome::Delivered, DeliveryOutcome::Dropped] {
            (self.on_outcome)(webhook, outcome, 0);
        }
        if let Err(error) = self.webhook.read_secret().await {
            let error = error.to_string();
            tracing::warn!(webhook, error, "notifications cannot be sent until this is corrected");
        }

        let mut chat = Chat::default();
        while self.await_event(&mut pace).await {
            pace.wait(self.timing.gather_delay, Duration::ZERO).await;

            // No later event will join those that wait for one, once the operator stops.
            let now = if pace.is_finishing() { Duration::MAX } else { self.started.elapsed() };
            let events = self.backlog().take_batch(now);
            let format = self.subscription.format;
            let Some(body) =
                NotificationBody::new(format, self.cluster.as_deref(), &events, &mut chat)
            else {
                // No event is due yet, or the chat has heard all that these events say.
                (self.on_outcome)(webhook, DeliveryOutcome::Delivered, events.len());
                continue;
            };

            let Delivery { outcome, retry_after } = self.deliver(&body, &events, &mut pace).await;
            (self.on_outcome)(webhook, outcome, events.len());
            if pace.is_finishing() && self.backlog().is_empty() {
                return;
            }
            pace.wait(self.timing.min_interval, retry_after).await;
        }
    }

    /// Waits until the backlog has an event. Returns false if the operator stops without one.
    async fn await_event(&self, pace: &mut Pace) -> bool {
        while self.backlog().is_empty() {
            if pace.is_finishing() {
                return false;
            }
            tokio::select! {
                () = self.event_added.notified() => {}
                () = pace.until_finishing() => {}
            }
        }
        true
    }

    /// Sends one message, with retries.
    async fn deliver(
        &self,
        body: &NotificationBody<'_>,
        events: &[Event],
        pace: &mut Pace,
    ) -> Delivery {
        let webhook = &self.webhook.name;
        let body = json!(body).to_string();
        // The id lets a receiver recognise a retry. It is a hash of the events, in which two
        // messages differ at least in their times.
        let digest = Sha256::digest(json!([self.cluster, events]).to_string());
        let id = format!("msg_{}", HEXLOWER.encode(&digest[..ID_BYTES]));

        let mut attempt = 1;
        let mut backoff = self.timing.first_retry_delay;
        loop {
            let Err(failure) = self.webhook.post(&id, &body).await else {
                return Delivery {
                    outcome: DeliveryOutcome::Delivered,
                    retry_after: Duration::ZERO,
                };
            };

            let error = failure.cause;
            if failure.is_final || attempt == MAX_ATTEMPTS {
                tracing::error!(
                    webhook,
                    error,
                    attempt,
                    events = events.len(),
                    "notification dropped"
                );
                return Delivery {
                    outcome: DeliveryOutcome::Dropped,
                    retry_after: failure.retry_after,
                };
            }

            tracing::warn!(webhook, error, attempt, "notification failed; it will be retried");
            pace.wait(backoff, failure.retry_after).await;
            attempt += 1;
            backoff *= BACKOFF_FACTOR;
        }
    }
}

#[expect(clippy::disallowed_methods, reason = "the pace of messages and retries")]
async fn wait_until(time: Instant) {
    tokio::time::sleep_until(time).await;
}
