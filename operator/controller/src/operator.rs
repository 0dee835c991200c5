//! The state and the clients that all reconciles share.

use std::{
    collections::HashSet,
    sync::{Arc, Mutex, PoisonError, Weak},
};

use belay_adapters::{
    argocd::ArgoCd,
    cluster::{Events, Leadership, LeaseObserver, PauseKeys, Reader, Scalers, ServerClock, Writer},
    forge::Poller,
    notify::Notifier,
};
use belay_engine::settings::Settings;
use tokio::{sync::Semaphore, task::JoinSet};
use tracing::Instrument as _;

use crate::{
    config::{Allow, AnalysisConfig},
    images::Images,
    key::Key,
    lookups::{Lookups, Ticket},
    memory::{KeyState, Memory},
    metrics::Metrics,
    namespaces::Namespaces,
    queue::Queue,
    slots::Slots,
    stores::Stores,
    tags::TagLists,
    turns::Turns,
};

/// What all reconciles share. The modules in `reconcile` add its methods.
pub(crate) struct Operator {
    pub(crate) settings: Settings,
    pub(crate) client: kube::Client,
    pub(crate) clock: ServerClock,
    pub(crate) stores: Arc<Stores>,
    pub(crate) memory: Memory,
    pub(crate) slots: Slots,
    pub(crate) backups: Turns,
    pub(crate) queue: Queue,
    pub(crate) poller: Arc<Poller>,
    pub(crate) tags: Arc<TagLists>,
    pub(crate) images: Arc<Images>,
    pub(crate) reader: Reader,
    pub(crate) writer: Writer,
    pub(crate) scalers: Scalers,
    pub(crate) pause: PauseKeys,
    pub(crate) events: Events,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) allow: Allow,
    pub(crate) analysis: Option<AnalysisConfig>,
    pub(crate) argocd: Option<ArgoCd>,
    pub(crate) notifier: Option<Notifier>,
    pub(crate) namespaces: Namespaces,
    pub(crate) lead: Leadership,
    pub(crate) leases: LeaseObserver,
    /// Held from observing to planning, so that two targets never take the same rollout slot.
    pub(crate) deciding: Mutex<()>,
    /// The targets that may start an update before all Releases are listed.
    pub(crate) early_starts: Mutex<HashSet<Key>>,
    /// Limits background lists, since each one takes a connection to the API server.
    pub(crate) lists: Semaphore,
    /// The running lookups. `run` owns them, so they are aborted when it ends or is dropped.
    pub(crate) background: Weak<Mutex<JoinSet<()>>>,
}

impl Operator {
    /// Runs `read` in the background, unless `request` is already pending in the chosen `lookups`.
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
        let Some(ticket) = self.memory.of(key, |state| lookups(state).start(request)) else {
            return;
        };

        let this = self.clone();
        let key = key.clone();
        let task = async move {
            let answer = read(this.clone(), ticket).await;
            let is_stored = this.memory.with(&key, |state| lookups(state).finish(ticket, answer));
            if is_stored == Some(true) {
                this.queue.enqueue(&key);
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
