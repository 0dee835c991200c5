//! An operator that runs inside the test process.

use std::{sync::Arc, time::Duration};

use anyhow::Result;
use belay_adapters::{
    argocd::ArgoCd,
    cluster::{self, ServerClock},
    forge::{Forge, ForgeClient, ForgeCredential, ForgeSettings, PollerSettings},
    registry::{HostPolicy, Registry, RegistrySettings},
};
use belay_engine::settings::{Settings, Timings};
use belay_operator::{
    admin::Inspect as _,
    config::{AllowRules, AnalysisConfig, OperatorOptions, RegistryConfig},
    metrics::Metrics,
    run::{OperatorHandle, OperatorParts, operate},
};
use belay_testkit::wait;
use tokio::sync::oneshot;

use super::Bed;

/// The configuration of a test's operator.
pub struct Wiring {
    pub settings: Settings,
    /// The GitHub poll interval.
    pub interval: Duration,
    /// The Lease duration. The operator renews the Lease after a third of it.
    pub lease: Duration,
    /// The API client. The default has all permissions, subject to the chart's policies.
    pub client: Option<kube::Client>,
    /// The API server's time, as this client observes it.
    pub clock: ServerClock,
    /// GitHub's URL; by default the bed's.
    pub github: Option<String>,
    /// Allowed registries besides the bed's, as `http://HOST:PORT`.
    pub registries: Vec<String>,
    /// What tenants may make the operator contact.
    pub allow: AllowRules,
    /// Absent while analysis is switched off.
    pub analysis: Option<AnalysisConfig>,
    /// The server of the driver `argocd`.
    pub argocd: Option<ArgoCd>,
    pub notify: Option<belay_adapters::notify::NotifierSettings>,
    /// The watched namespace; by default the bed's, `Some(None)` for all.
    pub only: Option<Option<String>>,
    /// The timeout of one GitHub request.
    pub github_timeout: Duration,
    /// The timeout of all registry requests for one image.
    pub registry_timeout: Duration,
    /// How many workloads are reconciled concurrently.
    pub concurrency: usize,
    pub metrics: Arc<Metrics>,
}

impl Default for Wiring {
    fn default() -> Self {
        let seconds = belay_api::Duration::from_secs;
        Self {
            settings: Settings {
                timings: Timings {
                    early_failure_after: seconds(1),
                    reapply_delay: seconds(1),
                    attempt_delay: seconds(1),
                    missing_image_delay: seconds(1),
                    image_recheck_interval: None,
                    ..Timings::default()
                },
                ..Settings::default()
            },
            interval: Duration::from_millis(500),
            lease: Duration::from_secs(30),
            client: None,
            clock: ServerClock::new(),
            github: None,
            registries: Vec::new(),
            allow: AllowRules::default(),
            analysis: None,
            argocd: None,
            notify: None,
            only: None,
            github_timeout: Duration::from_secs(30),
            registry_timeout: Duration::from_secs(30),
            concurrency: 8,
            metrics: Arc::new(Metrics::new()),
        }
    }
}

/// A running operator. Dropping it simulates a crash.
pub struct Running {
    task: Option<tokio::task::JoinHandle<Result<()>>>,
    stop: Option<oneshot::Sender<()>>,
    /// Exposes the operator's readiness and state.
    pub handle: OperatorHandle,
}

impl Running {
    pub fn start(bed: &Bed, wiring: Wiring) -> Result<Self> {
        let parts = parts(bed, wiring)?;
        let (stop, stopped) = oneshot::channel::<()>();
        let handle = OperatorHandle::default();
        let running = operate(parts, handle.clone(), async {
            // An operator whose `Running` is gone is aborted anyway.
            let _ = stopped.await;
        });
        Ok(Self { task: Some(tokio::spawn(running)), stop: Some(stop), handle })
    }

    /// Waits until the operator is ready.
    pub async fn ready(&self) -> Result<()> {
        wait::until("the operator to be ready", wait::SOON, || async { self.handle.check_ready() })
            .await?;
        Ok(())
    }

    /// Shuts the operator down gracefully, and returns its result.
    pub async fn stop(mut self) -> Result<()> {
        if let Some(stop) = self.stop.take() {
            let _ = stop.send(());
        }
        match self.task.take() {
            Some(task) => task.await?,
            None => Ok(()),
        }
    }

    /// Aborts the operator, and waits until it has ended.
    pub async fn kill(mut self) {
        if let Some(task) = self.task.take() {
            task.abort();
            let _ = task.await;
        }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        if let Some(task) = &self.task {
            task.abort();
        }
    }
}

fn parts(bed: &Bed, wiring: Wiring) -> Result<OperatorParts> {
    let Wiring {
        mut settings,
        interval,
        lease,
        client,
        clock,
        github,
        registries,
        allow,
        analysis,
        argocd,
        notify,
        only,
        github_timeout,
        registry_timeout,
        concurrency,
        metrics,
    } = wiring;
    if settings.instance == Settings::default().instance {
        settings.instance = format!("{}/belay-operator", bed.namespace);
    }
    let client = if let Some(client) = client {
        client
    } else {
        let config = belay_testkit::cluster::config(&bed.world.operator)?;
        cluster::build_client(&config, &clock)?
    };

    let base = github.unwrap_or_else(|| bed.github.base_url().to_owned());
    let token = ForgeCredential::TokenFile(bed.token.path().to_owned());
    let forge = ForgeClient::new(ForgeSettings {
        timeout: github_timeout,
        clock: clock.clock(),
        ..ForgeSettings::new(
            base.parse()?,
            token,
            belay_adapters::egress::builder(&[], None)?.build()?,
        )
    })?;

    let bed_registry = format!("http://{}", bed.world.registry.host());
    let hosts = std::iter::once(bed_registry).chain(registries).map(|host| host.parse());
    let hosts = HostPolicy::new(hosts.collect::<Result<Vec<_>, _>>()?);

    Ok(OperatorParts {
        client,
        clock,
        forge: Forge::new(forge),
        poller_settings: PollerSettings { interval, ..PollerSettings::default() },
        registry: Registry::new(RegistrySettings {
            timeout: registry_timeout,
            ..RegistrySettings::new(hosts.clone())
        })?,
        settings,
        options: OperatorOptions {
            namespace: only.unwrap_or_else(|| Some(bed.namespace.clone())),
            registry: RegistryConfig {
                read_pull_secrets: true,
                check_platforms: true,
                hosts,
                ..RegistryConfig::default()
            },
            allow,
            analysis,
            argocd,
            notify,
            lease_holder: "belay-operator-test".to_owned(),
            lease_duration: lease,
            takeover_delay: Duration::ZERO,
            concurrency,
        },
        metrics,
    })
}
