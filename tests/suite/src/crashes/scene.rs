//! One run: a namespace with its own GitHub, and an operator whose calls all go through a fault
//! plan. The operator is restarted when it crashes.

use std::{
    collections::BTreeSet,
    sync::{Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};

use anyhow::{Result, bail};
use belay_adapters::cluster::{self, ServerClock};
use belay_engine::settings::Settings;
use belay_operator::config::AllowRules;
use belay_testkit::{
    cluster::config,
    fault::{Call, FaultPlan, Outcome, Relay, Rule, Target},
    keda::Keda,
    objects::{ScaledObject, Workload},
    wait,
    webhook::Webhook,
};
use tokio::sync::{OnceCell, watch};
use tower::{Layer as _, ServiceExt as _};

use super::{
    crash_points::{CrashPoint, Writes},
    final_objects::FinalObjects,
    normalize::Names,
    rules::{RuleInputs, breaches},
    scenarios::Scenario,
    timeline::{Objects, Timeline},
};
use crate::{
    keda,
    operator::{Bed, Running, Wiring, World, describe},
};

/// GitHub's name in traces.
const GITHUB: &str = "github";
/// The registry's name in traces.
const REGISTRY: &str = "registry";
/// The namespace's name in traces.
const NAMESPACE: &str = "ns";

/// A run is over after this long without a write. Longer than the operator's own timers: the GitHub
/// poll interval, and a requeue at the next whole second.
const QUIET: Duration = Duration::from_millis(1500);
/// Like `QUIET`, for the end of the set-up.
const PAUSE: Duration = Duration::from_millis(500);
/// Longer than a run, because Lease renewals would add calls at unpredictable points.
const LEASE: Duration = Duration::from_mins(10);
/// The size limit for recorded bodies, which are needed to identify names and writes.
const MAX_BODY_BYTES: usize = 64 << 10;
/// Poll interval while the objects differ from the expected ones.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
const CONTAINER: &str = "app";

/// The Lease duration and the request timeout in a run with faults, where renewals are among the
/// calls.
const FAULT_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) enum Disturbance {
    Crash(CrashPoint),
    Fault(Rule),
}

pub(super) struct Scene {
    pub(super) bed: Bed,
    /// Records the operator's calls and injects faults.
    pub(super) plan: FaultPlan,
    settings: Settings,
    github: Relay,
    registry: Relay,
    config: kube::Config,
    timeline: &'static Timeline,
    names: Names,
    admission: Option<fn(&str) -> String>,
    _webhook: Option<Webhook>,
    disturbance: Option<Disturbance>,
    /// How many calls the set-up made.
    setup_calls: Mutex<usize>,
    /// Images written by anyone but the operator.
    foreign: Mutex<BTreeSet<String>>,
    started: watch::Sender<bool>,
}

impl Scene {
    /// Creates a run in its own namespace, with at most one disturbance.
    pub(super) async fn open(
        scenario: &Scenario,
        settings: &Settings,
        disturbance: Option<Disturbance>,
    ) -> Result<Self> {
        let timeline = Timeline::shared().await?;
        let bed = Bed::in_world(World::with_keda().await?, scenario.name).await?;
        timeline.open(&bed.namespace);

        let plan = FaultPlan::new();
        plan.keep_bodies(MAX_BODY_BYTES);
        let upstream = bed.github.base_url().trim_start_matches("http://").trim_end_matches('/');
        let github = Relay::start(&plan, upstream).await?;
        let registry = Relay::start(&plan, bed.world.registry.host()).await?;
        plan.alias(upstream, GITHUB);
        plan.alias(bed.world.registry.host(), REGISTRY);
        plan.alias(&bed.namespace, NAMESPACE);

        let names = Names(vec![
            (registry.host().to_owned(), REGISTRY),
            (github.host().to_owned(), GITHUB),
            (upstream.to_owned(), GITHUB),
            (bed.namespace.clone(), NAMESPACE),
        ]);

        let config = config(&bed.world.operator)?;
        let webhook = match scenario.admission {
            Some(rewrite) => {
                Some(Webhook::for_images(bed.world.cluster, &bed.namespace, rewrite).await?)
            }
            None => None,
        };
        Ok(Self {
            bed,
            plan,
            settings: settings.clone(),
            github,
            registry,
            config,
            timeline,
            names,
            admission: scenario.admission,
            _webhook: webhook,
            disturbance,
            setup_calls: Mutex::default(),
            foreign: Mutex::default(),
            started: watch::Sender::new(false),
        })
    }

    /// Runs `play`. Meanwhile runs the operator, from `start` on, and restarts it after each crash.
    pub(super) async fn run<T, E>(
        &self,
        play: impl Future<Output = Result<T, E>>,
        failed: impl FnOnce(anyhow::Error) -> E,
    ) -> Result<T, E> {
        tokio::select! {
            outcome = play => outcome,
            error = self.supervise() => Err(failed(error)),
        }
    }

    async fn supervise(&self) -> anyhow::Error {
        // Cannot fail, because `self` holds the sender.
        let _ = self.started.subscribe().wait_for(|started| *started).await;
        loop {
            let running = match self.operator() {
                Ok(running) => running,
                Err(error) => return error.context("start the operator"),
            };
            self.plan.crashed().await;
            running.kill().await;
            self.plan.restart();
        }
    }

    /// Starts an operator, which the fault plan counts as a new process.
    fn operator(&self) -> Result<Running> {
        let clock = ServerClock::new();
        let service = self.plan.kubernetes().layer(cluster::build_transport(&self.config)?);
        // A rewritten image is on a registry that no workload uses.
        let allow = match self.admission {
            Some(_) => AllowRules::new(false, Vec::new(), vec![self.registry.host().parse()?]),
            None => AllowRules::default(),
        };

        let has_faults = matches!(self.disturbance, Some(Disturbance::Fault(_)));
        let (lease, timeout) =
            if has_faults { (FAULT_TIMEOUT, FAULT_TIMEOUT) } else { (LEASE, wait::SOON) };
        // A hanging fault is injected above the connection, so this replaces the connection's own
        // timeout.
        let service = service
            .map_future(move |answer| async move { tokio::time::timeout(timeout, answer).await? });
        let client = cluster::build_client_with_transport(&self.config, &clock, service);

        Running::start(
            &self.bed,
            Wiring {
                settings: self.settings.clone(),
                lease,
                github_timeout: timeout,
                registry_timeout: timeout,
                client: Some(client),
                clock,
                github: Some(self.github.url()),
                registries: vec![self.registry.url()],
                allow,
                ..Wiring::default()
            },
        )
    }

    /// Lets `run` start the operator.
    pub(super) fn start(&self) {
        self.started.send_replace(true);
    }

    /// Ends the set-up. Later writes are crash points.
    pub(super) fn begin(&self) {
        *lock(&self.setup_calls) = self.plan.look(<[_]>::len);
        match &self.disturbance {
            Some(Disturbance::Crash(point)) => point.arm(&self.plan),
            Some(Disturbance::Fault(rule)) => {
                self.plan.inject(rule.calls.clone(), rule.nth, rule.fault.clone());
            }
            None => {}
        }
    }

    /// The calls since the set-up.
    pub(super) fn calls(&self) -> Vec<Call> {
        let setup_calls = *lock(&self.setup_calls);
        self.plan.look(|calls| calls[setup_calls..].to_vec())
    }

    /// Ends the run. Returns its objects and the rules that it broke.
    pub(super) async fn close(&self) -> Result<(FinalObjects, Vec<String>)> {
        let (objects, versions) = FinalObjects::of(self).await?;
        let history = self.timeline.close(&self.bed.namespace, &versions).await?;
        // Its pods would take capacity from other runs.
        self.bed.deployments().delete("web", &kube::api::DeleteParams::background()).await?;

        let inputs = RuleInputs { foreign: lock(&self.foreign).clone(), admission: self.admission };
        Ok((objects, breaches(&history, &inputs)))
    }

    /// The writes since the set-up.
    pub(super) fn writes(&self) -> Writes {
        Writes::of(&self.calls())
    }

    /// Whether the run reached its crash point or its fault.
    pub(super) fn was_disturbed(&self) -> bool {
        self.plan.look(|calls| calls.iter().any(|call| call.fault.is_some()))
    }

    /// An image of the run's repository, addressed through its relay.
    pub(super) fn image(&self, tag: &str) -> String {
        format!("{}/{}/web:{tag}", self.registry.host(), self.bed.namespace)
    }

    /// The Deployment `web` that runs `tag` and follows the repository.
    pub(super) fn web(&self, tag: &str) -> Workload {
        Workload::deployment("web")
            .replicas(1)
            .image(CONTAINER, &self.image(tag))
            .annotation("belay.dev/repo", "acme/web")
            .annotation("belay.dev/fail-fast", "true")
            .annotation("belay.dev/bake", "1s")
    }

    /// Installs a workload as Helm does.
    pub(super) async fn install(&self, workload: &Workload) -> Result<()> {
        let image = workload.json().pointer("/spec/template/spec/containers/0/image");
        self.allow(image.and_then(serde_json::Value::as_str).unwrap_or_default());
        self.bed.create(workload, "helm").await.map(drop)
    }

    /// Adds a ScaledObject, and waits until the HPA controller has observed its HPA.
    pub(super) async fn scale(&self) -> Result<()> {
        // All runs share one KEDA, which ends with the process.
        static KEDA: OnceCell<Keda> = OnceCell::const_new();
        KEDA.get_or_try_init(|| Keda::start(self.bed.world.cluster)).await?;
        keda::settle(&self.bed.client, &self.bed.namespace, &ScaledObject::of("web")).await
    }

    /// Sets the image as a user does.
    pub(super) async fn set_image(&self, image: &str) -> Result<()> {
        self.allow(image);
        self.bed.set_image("web", image, "kubectl-edit").await
    }

    /// Declares an image that someone other than the operator writes.
    fn allow(&self, image: &str) {
        let image = match self.admission {
            Some(rewrite) => rewrite(image),
            None => image.to_owned(),
        };
        lock(&self.foreign).insert(image);
    }

    /// The names that differ between runs, with their replacements in traces.
    pub(super) fn names(&self) -> &Names {
        &self.names
    }

    /// Waits until `check` accepts the objects. On timeout, the error includes what `check` last
    /// reported.
    pub(super) async fn until(
        &self,
        what: &str,
        mut check: impl FnMut(&Objects) -> Result<(), String>,
    ) -> Result<()> {
        let namespace = &self.bed.namespace;
        let waiting = wait::until(what, wait::SOON, || {
            std::future::ready(self.timeline.look(namespace, &mut check))
        });
        match waiting.await {
            Ok(()) => Ok(()),
            Err(error) => bail!("{error}\n{}", describe(&self.bed).await),
        }
    }

    /// Waits until the operator has finished its pending writes, before the scenario continues.
    pub(super) async fn pause(&self) -> Result<()> {
        self.rest_for(PAUSE, Duration::ZERO, || std::future::ready(Ok(()))).await
    }

    /// Waits until the current operator has read its source and stopped writing, and `check` holds.
    /// Gives up if `check` still fails after a further `timeout` without a write.
    pub(super) async fn rest_on<F>(&self, timeout: Duration, check: impl FnMut() -> F) -> Result<()>
    where
        F: Future<Output = Result<()>>,
    {
        self.rest_for(QUIET, timeout, check).await
    }

    async fn rest_for<F>(
        &self,
        span: Duration,
        timeout: Duration,
        mut check: impl FnMut() -> F,
    ) -> Result<()>
    where
        F: Future<Output = Result<()>>,
    {
        let begin = Instant::now();
        let mut timer = QuietTimer::default();
        let mut last_failure = None::<(Instant, String)>;
        loop {
            let quiet = wait::until("the operator to come to rest", wait::SOON, || {
                let quiet = timer.elapsed(&self.plan);
                let is_early =
                    last_failure.as_ref().is_some_and(|(at, _)| at.elapsed() < POLL_INTERVAL);
                std::future::ready(match quiet {
                    Some(quiet) if quiet >= span && !is_early => Ok(quiet),
                    _ => Err("it is at work"),
                })
            });
            let quiet = match quiet.await {
                Ok(quiet) => quiet,
                Err(error) => bail!("{error}; {:?}", last_failure.map(|(_, why)| why)),
            };

            match check().await {
                Ok(()) => return Ok(()),
                Err(error) if quiet >= span + timeout || begin.elapsed() >= wait::SOON => {
                    return Err(error);
                }
                Err(error) => last_failure = Some((Instant::now(), format!("{error:#}"))),
            }
        }
    }
}

/// Tracks the time since the last write.
#[derive(Default)]
struct QuietTimer {
    /// The progress that was last seen, and when it was first seen.
    since: Option<(Progress, Instant)>,
}

/// How far a run has come.
#[derive(PartialEq, Eq)]
struct Progress {
    /// The operator's current process.
    process: u64,
    /// The number of writes by all processes.
    writes: usize,
}

impl QuietTimer {
    /// How long the operator has not written. Returns `None` if it has crashed, is writing, or has
    /// not read its source yet.
    fn elapsed(&mut self, plan: &FaultPlan) -> Option<Duration> {
        let is_over = plan.has_crashed();
        let progress = plan.look(|calls| {
            let process = calls.last().map_or(0, |call| call.process);
            let mut own = calls.iter().filter(|call| call.process == process);
            let has_read =
                own.clone().any(|call| is_poll(call) && matches!(call.outcome, Outcome::Status(_)));
            let is_writing =
                own.any(|call| call.id.is_write() && call.outcome == Outcome::InFlight);
            let writes = calls.iter().filter(|call| call.id.is_write()).count();
            (has_read && !is_writing && !is_over).then_some(Progress { process, writes })
        });
        let Some(progress) = progress else {
            self.since = None;
            return None;
        };

        if let Some((before, since)) = &self.since
            && *before == progress
        {
            return Some(since.elapsed());
        }
        self.since = Some((progress, Instant::now()));
        Some(Duration::ZERO)
    }
}

fn is_poll(call: &Call) -> bool {
    let Target::Path { host: Some(host), path } = &call.id.target else { return false };
    host == GITHUB || path.ends_with("/manifests/main")
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
