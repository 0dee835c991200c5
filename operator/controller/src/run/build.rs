//! Builds the [`Operator`] from its parts, once this replica leads.

use std::sync::{Arc, Mutex, Weak};

use anyhow::Context as _;
use belay_adapters::{
    cluster::{
        Events, Leadership, LeaseObserver, PauseKeys, Reader, ScalerReader, ServerClock, Writer,
        WriterSettings,
    },
    forge::{Forge, Poller, PollerSettings},
    notify::Notifier,
    registry::Registry,
};
use belay_engine::settings::Settings;
use tokio::{sync::Semaphore, task::JoinSet};

use crate::{
    config::OperatorOptions,
    images::ImageChecker,
    key::{Key, TargetId},
    list_requests::ListRequests,
    memory::Memory,
    metrics::Metrics,
    namespaces::Namespaces,
    operator::Operator,
    queue::Queue,
    slots::RolloutSlots,
    stores::Stores,
    tags::TagPoller,
    turns::BackupTurns,
};

/// How many lists may run in the background at a time.
const MAX_LISTS: usize = 8;

/// The operator's clients and configuration.
pub struct OperatorParts {
    pub client: kube::Client,
    /// The API server's time.
    pub clock: ServerClock,
    pub forge: Forge,
    pub poller_settings: PollerSettings,
    pub registry: Registry,
    /// The settings that decisions depend on.
    pub settings: Settings,
    pub options: OperatorOptions,
    pub metrics: Arc<Metrics>,
}

/// Builds the operator, and the future that sends its Kubernetes events. The caller must poll it.
pub(super) fn build_operator(
    parts: OperatorParts,
    leadership: Leadership,
    queue: Queue,
    background: Weak<Mutex<JoinSet<()>>>,
) -> anyhow::Result<(Arc<Operator>, impl Future<Output = ()>)> {
    let OperatorParts {
        client,
        clock,
        forge,
        poller_settings,
        registry,
        settings,
        options,
        metrics,
    } = parts;

    // Every write through this client fails once this replica has lost its Lease.
    let client = leadership.fence(client);
    let stores = build_stores(&settings, &queue);
    let pause_keys = PauseKeys::from_settings(&settings);

    let github_poller = Arc::new(build_github_poller(forge, poller_settings, queue.clone()));
    let writer =
        Writer::new(client.clone(), clock.clock(), WriterSettings::from_settings(&settings));
    let image_checker = Arc::new(ImageChecker {
        client: client.clone(),
        registry,
        config: options.registry,
        denied_identities: Mutex::default(),
        digest_locks: Mutex::default(),
        allow: options.allow.clone(),
    });
    let tag_poller = Arc::new(TagPoller::new(
        image_checker.clone(),
        clock.clone(),
        queue.clone(),
        poller_settings.interval,
    ));

    let notifier = options.notify.map(|settings| {
        let metrics = metrics.clone();
        Notifier::start(&settings, move |webhook, outcome, events| {
            metrics.record_notifications(webhook, outcome, events);
        })
    });
    let notifier = notifier.transpose().context("set up the client for notifications")?;

    let (events, publish_events) =
        Events::new(client.clone(), &settings.field_manager, &settings.instance);
    let namespaces =
        Namespaces::new(client.clone(), settings.prefix.clone(), stores.clone(), queue.clone());

    let operator = Arc::new(Operator {
        events,
        lease_observer: LeaseObserver::new(client.clone())
            .with_min_duration(options.takeover_delay),
        leadership,
        reader: Reader::new(client.clone(), clock.clock()),
        scaler_reader: ScalerReader::new(client.clone(), clock.clock(), pause_keys.clone()),
        pause_keys,
        settings,
        clock,
        list_requests: ListRequests::default(),
        memory: Memory::default(),
        slots: RolloutSlots::default(),
        backup_turns: BackupTurns::default(),
        github_poller,
        tag_poller,
        image_checker,
        writer,
        metrics,
        allow: options.allow,
        namespaces,
        analysis: options.analysis,
        argocd: options.argocd,
        notifier,
        list_permits: Semaphore::new(MAX_LISTS),
        planning_lock: Mutex::default(),
        early_starts: Mutex::default(),
        background,
        queue,
        stores,
        client,
    });
    wake_waiting_targets_after_rollouts(&operator);

    Ok((operator, publish_events))
}

/// Builds a poller that queues each target whose repository has changed.
fn build_github_poller(forge: Forge, settings: PollerSettings, queue: Queue) -> Poller {
    Poller::new(forge, settings, move |_, followers| {
        // The poller knows each target as the text `NAMESPACE/NAME`.
        for target in followers.iter().filter_map(|follower| TargetId::parse(follower)) {
            queue.enqueue(&Key::Target(target));
        }
    })
}

/// Makes the stores queue the targets that wait for others whenever a rollout ends.
fn wake_waiting_targets_after_rollouts(operator: &Arc<Operator>) {
    // The operator owns the stores, so a strong reference would keep both alive forever.
    let weak = Arc::downgrade(operator);
    let queue = operator.queue.clone();
    operator.stores.set_wake_waiting(move || {
        let Some(operator) = weak.upgrade() else { return };
        for target in operator.slots.targets_to_wake() {
            queue.enqueue(&Key::Target(target));
        }
    });
}

fn build_stores(settings: &Settings, queue: &Queue) -> Arc<Stores> {
    let queue = queue.clone();
    let enqueue = Box::new(move |key: &Key, delay| queue.enqueue_after(key, delay));
    Arc::new(Stores::new(settings.prefix.clone(), PauseKeys::from_settings(settings), enqueue))
}
