//! The state and the clients that all reconciles share.

use std::{
    collections::HashSet,
    sync::{Arc, Mutex, PoisonError, Weak},
};

use belay_adapters::{
    argocd::ArgoCd,
    cluster::{
        Events, Leadership, LeaseObserver, PauseKeys, Reader, ScalerReader, ServerClock, Writer,
    },
    forge::Poller,
    notify::Notifier,
};
use belay_engine::settings::Settings;
use tokio::{sync::Semaphore, task::JoinSet};
use tracing::Instrument as _;

use crate::{
    config::{AllowRules, AnalysisConfig},
    images::ImageChecker,
    key::Key,
    list_requests::ListRequests,
    lookups::{Lookups, Ticket},
    memory::{KeyState, Memory},
    metrics::Metrics,
    namespaces::Namespaces,
    queue::Queue,
    slots::RolloutSlots,
    stores::Stores,
    tags::TagPoller,
    turns::BackupTurns,
};

/// What all reconciles share. The modules in `reconcile` add its methods.
pub(crate) struct Operator {
    pub(crate) settings: Settings,
    pub(crate) client: kube::Client,
    pub(crate) clock: ServerClock,
    pub(crate) stores: Arc<Stores>,
    pub(crate) list_requests: ListRequests,
    /// What each key has learned in earlier reconciles.
    pub(crate) memory: Memory,
    /// Which targets are starting a rollout, and which wait until they may.
    pub(crate) slots: RolloutSlots,
    /// Limits how many targets save backups of their status at a time.
    pub(crate) backup_turns: BackupTurns,
    pub(crate) queue: Queue,
    pub(crate) github_poller: Arc<Poller>,
    pub(crate) tag_poller: Arc<TagPoller>,
    pub(crate) image_checker: Arc<ImageChecker>,
    pub(crate) reader: Reader,
    pub(crate) writer: Writer,
    pub(crate) scaler_reader: ScalerReader,
    /// The keys of the annotations with which a ScaledObject is paused.
    pub(crate) pause_keys: PauseKeys,
    /// Sends Kubernetes events.
    pub(crate) events: Events,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) allow: AllowRules,
    pub(crate) analysis: Option<AnalysisConfig>,
    pub(crate) argocd: Option<ArgoCd>,
    pub(crate) notifier: Option<Notifier>,
    pub(crate) namespaces: Namespaces,
    pub(crate) leadership: Leadership,
    /// Reads the Leases of other installations of Belay.
    pub(crate) lease_observer: LeaseObserver,
    /// Held from observing to planning, so that two targets never take the same rollout slot.
    pub(crate) planning_lock: Mutex<()>,
    /// The targets that may start an update before all Releases are listed.
    pub(crate) early_starts: Mutex<HashSet<Key>>,
    /// Limits background lists, since each one takes a connection to the API server.
    pub(crate) list_permits: Semaphore,
    /// The tasks that run in the background. `run_as_leader` owns them, so they are aborted when it
    /// ends or is dropped.
    pub(crate) background: Weak<Mutex<JoinSet<()>>>,
}

impl Operator {
    /// Runs `read` in the background, unless `request` is already pending. `lookups` selects the
    /// field of the key's state in which the answer is stored. Its arrival queues the key.
    pub(crate) fn look_up<Request, Answer, Read>(
        self: &Arc<Self>,
        key: &Key,
        lookups: fn(&mut KeyState) -> &mut Lookups<Request, Answer>,
        request: Request,
        read: impl FnOnce(Arc<Self>, Ticket) -> Read + Send + 'static,
    ) where
        Request: PartialEq + 'static,
        Answer: 'static,
        Read: Future<Output = Answer> + Send,
    {
        let Some(ticket) = self.memory.with(key, |state| lookups(state).start(request)) else {
            return;
        };

        let operator = self.clone();
        let key = key.clone();
        let task = async move {
            let answer = read(operator.clone(), ticket).await;
            let is_stored =
                operator.memory.if_present(&key, |state| lookups(state).finish(ticket, answer));
            if is_stored == Some(true) {
                operator.queue.enqueue(&key);
            }
        };
        self.spawn(task.in_current_span());
    }

    /// Runs `work` in the background until it ends or the operator stops.
    pub(crate) fn spawn(&self, work: impl Future<Output = ()> + Send + 'static) {
        let Some(background) = self.background.upgrade() else { return };
        let mut background = background.lock().unwrap_or_else(PoisonError::into_inner);

        // Free the tasks that have ended.
        while background.try_join_next().is_some() {}
        background.spawn(work);
    }
}
