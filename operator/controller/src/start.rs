//! Creates the operator's clients from its configuration, and starts it with its HTTP servers.

use std::{io::Write, net::SocketAddr, sync::Arc, time::Duration};

use anyhow::Context as _;
use belay_adapters::{
    cluster::{self, ServerClock},
    forge::{Forge, PollerSettings},
};
use futures::future::OptionFuture;
use tokio::{net::TcpListener, sync::watch};

use crate::{
    admin::{ConnectionLimits, serve_admin, serve_health, serve_webhook},
    cli::ReleasePauses,
    config::Config,
    listen::listen,
    metrics::Metrics,
    release_pauses,
    run::{OperatorHandle, OperatorParts, operate},
};

/// Runs the operator until `stop` completes, or until a fatal error.
pub async fn run(config: Config, stop: impl Future<Output = ()>) -> anyhow::Result<()> {
    let health = bind("--health-bind", config.health_bind).await?;
    let admin = bind("--admin-bind", config.admin_bind).await?;
    let webhook = match config.webhook.clone() {
        Some(webhook) => Some((bind("--webhook-bind", webhook.bind).await?, webhook.secret_file)),
        None => None,
    };
    tracing::info!(
        health = %health.local_addr()?, admin = %admin.local_addr()?,
        version = env!("CARGO_PKG_VERSION"), commit = belay_connect::build::commit(),
        "serving the health checks and the debug pages",
    );

    let metrics = Arc::new(Metrics::new());
    let handle = OperatorHandle::default();
    let sampled = handle.clone();
    metrics.set_sampler(move || sampled.sample());

    let admin_access = config.admin_access();
    let parts = build_parts(config, metrics.clone())?;

    // The servers stop when `running` is dropped, which happens once the operator has stopped.
    let (running, stopped) = watch::channel(());
    let webhook = OptionFuture::from(webhook.map(|(listener, secret_file)| {
        let handle = handle.clone();
        // A webhook only hints that a repository has changed, and the operator then polls it.
        let on_hint = move |hint| handle.hint(&hint);
        serve_webhook(listener, secret_file, on_hint, when_stopped(stopped.clone()))
    }));

    let inspect = Arc::new(handle.clone());
    let limits = ConnectionLimits::default();
    let health =
        serve_health(health, inspect.clone(), metrics, limits, when_stopped(stopped.clone()));
    let admin = serve_admin(admin, inspect, admin_access, limits, when_stopped(stopped));

    let operator = async move {
        let outcome = operate(parts, handle, stop).await;
        drop(running);
        outcome
    };
    let (outcome, ..) = tokio::join!(operator, health, admin, webhook);
    outcome
}

/// Completes when the channel's sender is dropped.
async fn when_stopped(mut stopped: watch::Receiver<()>) {
    // Nothing is ever sent, so this returns only with the error that the sender is gone.
    let _ = stopped.changed().await;
}

/// Connects to the cluster and runs [`crate::release_pauses`].
pub(crate) async fn release_pauses(
    arguments: &ReleasePauses,
    out: &mut (dyn Write + Send),
) -> anyhow::Result<()> {
    let clock = ServerClock::new();
    let client = connect(&clock)?;
    release_pauses::release_pauses(client, clock, arguments, out).await
}

fn connect(clock: &ServerClock) -> anyhow::Result<kube::Client> {
    let overrides = belay_connect::Overrides::default();
    let endpoint = belay_connect::resolve(&overrides, &belay_connect::read_environment())
        .context("find the API server in KUBECONFIG, or by this pod's ServiceAccount")?;
    cluster::build_client(&endpoint.config, clock).context("set up the client of the API server")
}

async fn bind(option: &str, address: SocketAddr) -> anyhow::Result<TcpListener> {
    let bound = listen(address).await;
    bound.with_context(|| format!("listen on {address}; another address is set with {option}"))
}

fn build_parts(config: Config, metrics: Arc<Metrics>) -> anyhow::Result<OperatorParts> {
    let clock = ServerClock::new();
    let client = connect(&clock)?;
    let forge = config.forge.build_client(clock.clock())?;
    let registry = config.options.registry.build_client(clock.clock())?;
    // This seeds only the jitter of the polls, so it need not be random.
    let seed = u64::from(std::process::id());

    Ok(OperatorParts {
        client,
        forge: Forge::new(forge),
        poller_settings: PollerSettings {
            interval: Duration::from_secs(config.forge.poll_interval.as_secs()),
            seed,
            ..PollerSettings::default()
        },
        registry,
        settings: config.engine,
        options: config.options,
        metrics,
        clock,
    })
}
