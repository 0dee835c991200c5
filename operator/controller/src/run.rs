//! Runs the operator: it checks the CRDs, takes the Lease, starts the watches and reconciles.

mod build;
mod lease;

use std::{sync::Arc, time::Duration};

use anyhow::anyhow;
use belay_adapters::cluster::{Election, Leadership, Role, check_crds};
use belay_connect::error_chain;
use belay_engine::settings::Settings;
use tokio::{sync::mpsc, task::JoinSet};

pub use self::build::OperatorParts;
use self::{build::build_operator, lease::lease_settings};
pub use crate::handle::OperatorHandle;
use crate::{admin::NotReady, key::Key, queue, stores::Stores, watch::Watches};

/// Poll interval while the CRDs do not match this version.
const SCHEMA_POLL_INTERVAL: Duration = Duration::from_secs(10);
/// How long the last notifications may take. Kubernetes kills the pod 30 seconds after SIGTERM, and
/// the running reconciles end first.
const TIME_FOR_NOTIFICATIONS: Duration = Duration::from_secs(15);

/// Follows all targets until `stop`; then finishes the running reconciles and releases the Lease.
///
/// Dropping the future ends everything at once, as a crash would.
///
/// # Errors
/// When another replica has taken the lead, or a task that must never end has ended.
pub async fn operate(
    parts: OperatorParts,
    handle: OperatorHandle,
    stop: impl Future<Output = ()>,
) -> anyhow::Result<()> {
    let mut stop = std::pin::pin!(stop);
    tokio::select! {
        () = &mut stop => return Ok(()),
        () = wait_for_crds(&parts.client, &parts.settings, &handle) => {}
    }

    let instance = parts.settings.instance.clone();
    let lease = lease_settings(&parts.settings, &parts.options, parts.poller_settings.interval);
    let election = Election::start(parts.client.clone(), parts.clock.clock(), lease);
    let leadership = election.leadership();
    handle.set_not_ready(NotReady::ReadingLease { name: instance.clone() });

    let work = async {
        tokio::select! {
            () = &mut stop => Ok(()),
            Some(_) = stand_by(&leadership, &handle) => {
                run_as_leader(parts, leadership.clone(), &handle, stop).await
            }
        }
    };
    let outcome = tokio::select! {
        outcome = work => outcome,
        error = wait_for_lost_leadership(&leadership, &instance) => Err(error),
    };

    handle.set_not_ready(NotReady::ShuttingDown);
    let operator = handle.operator();
    handle.set_operator(None);
    // The next leader announces only its own writes, so what still waits here would be lost.
    let last_notifications = async {
        if let Some(notifier) = operator.as_ref().and_then(|operator| operator.notifier.as_ref()) {
            notifier.finish(TIME_FOR_NOTIFICATIONS).await;
        }
    };
    let (released, ()) = tokio::join!(election.release(), last_notifications);
    if let Err(error) = released {
        tracing::warn!(
            error = error_chain(&error),
            "could not release the Lease; it will expire by itself"
        );
    }
    outcome
}

/// Waits until another replica has taken the Lease, and returns the error that ends this one.
async fn wait_for_lost_leadership(leadership: &Leadership, instance: &str) -> anyhow::Error {
    match leadership.wait_for(|role| matches!(role, Role::Replaced { .. })).await {
        Some(Role::Replaced { by }) => {
            anyhow!("{by} has taken the Lease {instance}; after a restart this replica stands by")
        }
        _ => anyhow!("the leader election ended, which it never should"),
    }
}

/// Waits until this replica leads. A standby watches and polls nothing, but reports that it is
/// ready, because otherwise a rolling update of the operator would never complete.
async fn stand_by(leadership: &Leadership, handle: &OperatorHandle) -> Option<Role> {
    let role = leadership.wait_for(|role| *role != Role::Unknown).await?;
    if role == Role::Standby {
        tracing::info!("another replica leads; standing by");
        handle.set_ready();
    }
    leadership.wait_for(|role| matches!(role, Role::Leader { .. })).await
}

/// Does the leader's work until `stop`: it builds the operator, starts the watches and the
/// pollers, and reconciles.
async fn run_as_leader(
    mut parts: OperatorParts,
    leadership: Leadership,
    handle: &OperatorHandle,
    mut stop: impl Future<Output = ()> + Unpin,
) -> anyhow::Result<()> {
    let namespace = parts.options.namespace.take();
    let concurrency = parts.options.concurrency;
    let (queue, requests) = queue::channel();
    // The operator holds only a weak reference to these tasks, so they end with this function.
    let background = Arc::default();

    let (operator, publish_events) =
        build_operator(parts, leadership, queue, Arc::downgrade(&background))?;
    handle.set_operator(Some(operator.clone()));

    let mut tasks = JoinSet::new();
    // Nothing is sent on these channels. Each closes when all watches have dropped its sender: the
    // first once they have read enough for reconciles to start, the second once their first lists
    // are complete.
    let (start_guard, mut may_start) = mpsc::channel(1);
    let (ready_guard, mut all_listed) = mpsc::channel(1);

    tasks.spawn(requeue_claims_hourly(operator.stores.clone(), operator.queue.clone()));
    let watches = Watches {
        client: operator.client.clone(),
        namespace,
        handle,
        stores: operator.stores.clone(),
        list_requests: &operator.list_requests,
        restores: operator.leadership.restores(),
        tasks: &mut tasks,
        start_guard,
        ready_guard,
    };
    watches.start_all(&operator);
    let poller = operator.github_poller.clone();
    // The poller needs no signal to stop, because dropping `tasks` aborts it.
    tasks.spawn(async move { poller.run(std::future::pending()).await });

    handle.set_not_ready(NotReady::ReadingCluster);
    let ready = async {
        all_listed.recv().await;
        handle.set_ready();
        tracing::info!(targets = operator.stores.workload_count(), "following the targets");
        std::future::pending::<()>().await;
    };
    let reconciles = async {
        tokio::select! {
            () = &mut stop => return,
            _ = may_start.recv() => {}
        }
        let priority = |key: &Key| operator.stores.queue_priority(key);
        let reconcile = |key| operator.clone().reconcile(key);
        queue::run(requests, concurrency, handle.heartbeat(), stop, priority, reconcile).await;
    };

    // Of these futures, only `reconciles` is meant to end.
    tokio::select! {
        biased;
        () = ready => Ok(()),
        () = reconciles => Ok(()),
        () = publish_events => Ok(()),
        () = operator.namespaces.poll() => Ok(()),
        Some(ended) = tasks.join_next() => {
            Err(anyhow!("a watch ended, which it never should: {ended:?}"))
        }
    }
}

/// Waits until the CRDs in the cluster are at least as new as this operator. Nothing is written
/// before that.
async fn wait_for_crds(client: &kube::Client, settings: &Settings, handle: &OperatorHandle) {
    let mut logged: Option<String> = None;
    let mut ticks = tokio::time::interval(SCHEMA_POLL_INTERVAL);
    loop {
        ticks.tick().await;
        let Err(problem) = check_crds(client, &settings.prefix).await else { return };

        let why = error_chain(&problem);
        if logged.as_ref() != Some(&why) {
            tracing::error!(problem = why, "the CRDs do not match; nothing is written");
        }
        handle.set_not_ready(NotReady::UnusableCrds { message: why.clone() });
        logged = Some(why);
    }
}

/// Once an hour, queues every key that has a claim, which is the record on a ScaledObject of who
/// has paused it and until when. The claim of an operator that is gone causes no watch event when
/// it expires.
async fn requeue_claims_hourly(stores: Arc<Stores>, queue: queue::Queue) {
    let mut ticks = tokio::time::interval(Duration::from_hours(1));
    loop {
        ticks.tick().await;
        for key in stores.keys_with_claims() {
            queue.enqueue(&key);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use tokio::{
        io::{AsyncReadExt as _, AsyncWriteExt as _},
        net::{TcpListener, TcpStream},
        sync::Semaphore,
        time,
    };

    use super::*;
    use crate::{
        admin::{ConnectionLimits, serve_health},
        key::TargetId,
        metrics::Metrics,
    };

    /// Runs `work` for six minutes of virtual time, and then asks for `/healthz`.
    async fn health_after(work: impl Future<Output = ()>, handle: &OperatorHandle) -> String {
        time::pause();
        time::timeout(Duration::from_mins(6), work).await.unwrap_err();
        time::resume();

        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let mut answer = String::new();
        let ask = async {
            client.write_all(b"GET /healthz HTTP/1.1\r\nhost: test\r\n\r\n").await.unwrap();
            client.read_to_string(&mut answer).await.unwrap();
        };
        let metrics = Arc::new(Metrics::new());
        serve_health(listener, Arc::new(handle.clone()), metrics, ConnectionLimits::default(), ask)
            .await;
        format!("{} {}", answer.split(' ').nth(1).unwrap(), answer.lines().last().unwrap())
    }

    #[tokio::test]
    async fn the_operator_is_alive_unless_its_work_hangs() {
        let handle = OperatorHandle::default();
        assert_eq!(health_after(pending(), &handle).await, "200 ok", "a standby has no loop");

        let (queue, requests) = queue::channel();
        let permits = Arc::new(Semaphore::new(0));
        let reconcile = |_| {
            let permits = permits.clone();
            async move { permits.acquire().await.unwrap().forget() }
        };
        let priority = |_: &Key| queue::Priority::Routine;
        let mut work =
            Box::pin(queue::run(requests, 2, handle.heartbeat(), pending(), priority, reconcile));
        assert_eq!(health_after(&mut work, &handle).await, "200 ok", "it is idle");

        queue.enqueue(&Key::Target(TargetId::new("shop", "web")));
        let health = health_after(&mut work, &handle).await;
        assert!(health.starts_with("503 the reconcile of target shop/web has hung"), "{health}");
        permits.add_permits(1);
        assert_eq!(health_after(&mut work, &handle).await, "200 ok");

        let health = health_after(pending(), &handle).await;
        assert!(health.starts_with("503 the work loop has hung"), "{health}");
    }
}
