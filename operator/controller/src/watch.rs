//! The watches that fill the stores.

use std::{fmt::Debug, sync::Arc, time::Duration};

use belay_adapters::cluster::{
    AnalysisRun, Restores, ScaledObject, SlimRelease, SlimTarget,
    watch::{Cache, Recovery, Seen, Unreadable, http_status, watch},
};
use belay_api::{AutomatedRollbackPolicy, Rollback};
use belay_connect::error_chain;
use belay_engine::{analysis::activation_label, slim::Node, workload::WorkloadKind};
use k8s_openapi::{
    NamespaceResourceScope,
    api::{
        apps::v1::{Deployment, StatefulSet},
        batch::v1::CronJob,
    },
};
use kube::{Api, api::ListParams, runtime::watcher::Error};
use serde::de::DeserializeOwned;
use tokio::{sync::mpsc, task::JoinSet, time::Instant};

use crate::{
    handle::OperatorHandle,
    key::NamespacedName,
    list_requests::{ListListener, ListRequests},
    operator::Operator,
    stores::{CachedKind, Stores, Watched, WatchedWorkload},
    watch_health::WatchHealth,
};

/// Retry delay for an optional kind that is missing or forbidden.
const RETRY_DELAY: Duration = Duration::from_secs(30);
/// After so many failures the operator starts without the first list of an optional kind.
const MAX_FAILURES: u32 = 3;

/// What is needed to start the watches.
pub(crate) struct Watches<'a> {
    pub(crate) client: kube::Client,
    /// The only namespace that is followed, or `None` for all.
    pub(crate) namespace: Option<String>,
    pub(crate) handle: &'a OperatorHandle,
    pub(crate) stores: Arc<Stores>,
    pub(crate) list_requests: &'a ListRequests,
    pub(crate) restores: Restores,
    pub(crate) tasks: &'a mut JoinSet<()>,
    /// Each watch holds a clone of this sender until it has read enough for reconciles to start.
    /// The channel closes when the last clone is dropped.
    pub(crate) start_guard: mpsc::Sender<()>,
    /// Like `start_guard`, but each watch holds its clone until its first list is complete.
    pub(crate) ready_guard: mpsc::Sender<()>,
}

impl Watches<'_> {
    /// Spawns a watch for each kind that the operator needs. This consumes the guards, so that only
    /// the watches keep their channels open.
    pub(crate) fn start_all(mut self, operator: &Operator) {
        self.start(self.api::<AutomatedRollbackPolicy>());
        self.start(self.api::<ScaledObject>());
        self.start(self.api::<SlimRelease>());
        self.start(self.api::<Rollback>());
        self.start(self.api::<SlimTarget>());

        for kind in &operator.settings.kinds {
            match kind {
                WorkloadKind::Deployment => self.start(self.api::<WatchedWorkload<Deployment>>()),
                WorkloadKind::StatefulSet => self.start(self.api::<WatchedWorkload<StatefulSet>>()),
                WorkloadKind::CronJob => self.start(self.api::<WatchedWorkload<CronJob>>()),
                // `--kinds` refuses it.
                WorkloadKind::DaemonSet => {}
            }
        }

        if operator.analysis.is_some() {
            // Only the AnalysisRuns that Belay has created have this label.
            let label = activation_label(&operator.settings.prefix);
            self.start_with_selector(self.api::<AnalysisRun>(), Some(label));
        }
        if operator.image_checker.config.check_platforms {
            self.start(Api::<Node>::all(self.client.clone()));
        }
    }

    /// Returns the API of a kind in the namespaces that are followed.
    fn api<K: CachedKind<Scope = NamespaceResourceScope>>(&self) -> Api<K> {
        match &self.namespace {
            Some(namespace) => Api::namespaced(self.client.clone(), namespace),
            None => Api::all(self.client.clone()),
        }
    }

    /// Spawns a watch of all objects of a kind.
    fn start<K: CachedKind + Clone + DeserializeOwned + Debug + Send + 'static>(
        &mut self,
        api: Api<K>,
    ) {
        self.start_with_selector(api, None);
    }

    /// Spawns a watch of the objects that match a label selector, or of all for `None`.
    fn start_with_selector<K: CachedKind + Clone + DeserializeOwned + Debug + Send + 'static>(
        &mut self,
        api: Api<K>,
        label_selector: Option<String>,
    ) {
        let is_required = K::EFFECT_IF_MISSING.is_none();
        let feeder = StoreFeeder {
            health: is_required.then(|| WatchHealth::new(K::KIND, self.handle.clone())),
            stores: self.stores.clone(),
            start_guard: Some(self.start_guard.clone()),
            ready_guard: Some(self.ready_guard.clone()),
            list_requests: self.list_requests.listener(K::KIND),
            restores: self.restores.clone(),
            received_objects: 0,
            failures: 0,
            logged_status: None,
        };
        let params = ListParams { label_selector, ..ListParams::default().limit(K::PAGE_SIZE) };
        self.tasks.spawn(watch(api, params, feeder));
    }
}

/// Feeds the events of one kind into the stores.
struct StoreFeeder {
    /// `None` for an optional kind, which has no say in whether the operator stays ready.
    health: Option<WatchHealth>,
    stores: Arc<Stores>,
    start_guard: Option<mpsc::Sender<()>>,
    ready_guard: Option<mpsc::Sender<()>>,
    list_requests: ListListener,
    /// After a restore, a watch would wait in silence for a resourceVersion that lies ahead.
    restores: Restores,
    received_objects: u32,
    failures: u32,
    /// The HTTP status of the last refusal that was logged.
    logged_status: Option<u16>,
}

impl StoreFeeder {
    /// Lets reconciles start and the operator become ready, as far as this kind is concerned.
    fn stop_delaying_startup(&mut self) {
        self.start_guard = None;
        self.ready_guard = None;
    }

    /// Handles an optional kind that is forbidden (403) or missing (404). The log says once what
    /// `effect` that has.
    fn continue_without<K: CachedKind>(&mut self, code: u16, effect: &str) {
        if self.logged_status != Some(code) {
            let resource = format!("{}.{}", K::plural(&()), K::group(&()));
            if code == 404 {
                tracing::info!("the cluster has no {resource}: {effect}");
            } else {
                tracing::warn!("{effect}: grant list and watch of {resource}, as the chart does");
            }
        }

        // After a 403 the objects may still exist, so the store keeps those that it has.
        if code == 404 {
            // Its objects went with its CRD, so treat this as an empty list.
            self.stores.follow(K::KIND, Watched::ListRequested);
            self.stores.follow(K::KIND, Watched::ListEnded(""));
        }

        self.stop_delaying_startup();
        self.logged_status = Some(code);
    }
}

impl<K: CachedKind> Cache<K> for StoreFeeder {
    fn list_requested(&mut self) {
        self.stores.follow(K::KIND, Watched::ListRequested);
    }

    fn listed(&mut self, object: K, list_version: &str) {
        self.stores.follow(K::KIND, Watched::Listed(object.into(), list_version));

        self.received_objects = self.received_objects.saturating_add(1);
        // Let reconciles start early only once a full page has arrived. A shorter list is about to
        // end anyway.
        if K::ALLOWS_EARLY_START && self.received_objects >= K::PAGE_SIZE {
            self.start_guard = None;
        }
    }

    fn list_ended(&mut self, list_version: &str) {
        self.stores.follow(K::KIND, Watched::ListEnded(list_version));

        self.stop_delaying_startup();
        self.logged_status = None;
    }

    fn changed(&mut self, object: K) {
        self.stores.follow(K::KIND, Watched::Changed(object.into()));
    }

    fn deleted(&mut self, object: &K) {
        self.stores.follow(K::KIND, Watched::Deleted(object.meta()));
    }

    fn unreadable(&mut self, object: Unreadable, seen: Seen) -> serde_json::Result<()> {
        let watched = match seen {
            Seen::Listed => Watched::ListedUnreadable(&object),
            Seen::Changed => Watched::BecameUnreadable(&object),
            Seen::Deleted => Watched::Deleted(&object.metadata),
        };
        self.stores.follow(K::KIND, watched);

        if seen != Seen::Deleted {
            tracing::warn!(
                kind = %K::KIND,
                object = %NamespacedName::from_metadata(&object.metadata),
                error = object.describe(),
                "an object cannot be read; Belay does nothing for its target until it is corrected"
            );
        }
        Ok(())
    }

    fn watch_works(&mut self) {
        if let Some(health) = &mut self.health {
            health.record_success();
        }
    }

    async fn wants_list(&mut self) {
        tokio::select! {
            () = self.list_requests.next() => {}
            () = self.restores.next() => {}
        }
    }

    async fn failed(&mut self, error: Error) -> Recovery {
        if let Some(effect) = K::EFFECT_IF_MISSING
            && let Some(code @ (403 | 404)) = http_status(&error)
        {
            self.continue_without::<K>(code, effect);

            #[expect(
                clippy::disallowed_methods,
                reason = "the wait for a kind that the cluster does not have"
            )]
            tokio::time::sleep(RETRY_DELAY).await;
            return Recovery::Relist;
        }

        let error = error_chain(&error);
        tracing::warn!(kind = %K::kind(&()), error, "a watch failed; will try again");
        if let Some(health) = &mut self.health {
            health.record_failure(&error, Instant::now());
        }

        self.failures = self.failures.saturating_add(1);
        if K::EFFECT_IF_MISSING.is_some() && self.failures >= MAX_FAILURES {
            self.stop_delaying_startup();
        }
        Recovery::Resume
    }
}
