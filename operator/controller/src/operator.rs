//! The operator as one: what all passes share.

use std::sync::{Arc, Mutex, PoisonError};

use belay_adapters::{
    argocd::ArgoCd,
    cluster::{Events, Lead, LeaseObserver, PauseKeys, Scalers, ServerClock, Writer},
    forge::Poller,
};
use belay_engine::settings::Settings;

use crate::{
    calls::Calls,
    config::{Allow, AnalysisConfig},
    images::Images,
    memory::Memory,
    metrics::Metrics,
    namespaces::Namespaces,
    queue::Queue,
    slots::Slots,
    stores::Stores,
};

/// What all passes share.
pub(crate) struct Operator {
    pub(crate) settings: Settings,
    pub(crate) client: kube::Client,
    pub(crate) clock: ServerClock,
    pub(crate) stores: Arc<Stores>,
    pub(crate) memory: Memory,
    pub(crate) slots: Slots,
    pub(crate) queue: Queue,
    pub(crate) poller: Arc<Poller>,
    pub(crate) images: Images,
    pub(crate) writer: Writer,
    pub(crate) scalers: Scalers,
    pub(crate) pause: PauseKeys,
    pub(crate) events: Events,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) allow: Allow,
    pub(crate) analysis: Option<AnalysisConfig>,
    pub(crate) argocd: Option<ArgoCd>,
    pub(crate) calls: Calls,
    pub(crate) namespaces: Namespaces,
    pub(crate) lead: Lead,
    pub(crate) leases: LeaseObserver,
    /// Held from the facts to the decision, so that two targets never take the same place among the
    /// rollouts that may be under way.
    pub(crate) deciding: Mutex<()>,
    /// Work beside passes that ends with the operator: questions to registries, and looks at
    /// ScaledObjects.
    pub(crate) background: Mutex<tokio::task::JoinSet<()>>,
}

impl Operator {
    /// Starts work in the background, and lets go of what has ended.
    pub(crate) fn spawn(&self, work: impl Future<Output = ()> + Send + 'static) {
        let mut background = self.background.lock().unwrap_or_else(PoisonError::into_inner);
        while background.try_join_next().is_some() {}
        background.spawn(work);
    }
}
