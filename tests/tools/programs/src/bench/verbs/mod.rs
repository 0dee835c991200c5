//! What the plugin's verbs cost in one namespace with many targets, each with 30 Releases.
//!
//! One of the workloads still runs an earlier tag, as some do during any release.

mod relay;

use std::{
    collections::BTreeMap,
    fs,
    path::Path,
    process::Stdio,
    sync::{Mutex, PoisonError},
    time::Duration,
};

use anyhow::{Context as _, Result, anyhow, ensure};
use belay_api::{AnnotationPrefix, ReleaseTarget, crd};
use belay_components::Binary;
use belay_testkit::{Cluster, cluster::Options, wait};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use jiff::Timestamp;
use k8s_openapi::api::apps::v1::Deployment;
use kube::{
    Api,
    api::{Patch, PatchParams},
};
use serde_json::json;
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt as _, BufReader};

use self::relay::Relay;
use super::{
    meter::{Job, Usage},
    operator::history,
    plugin::{CONCURRENCY, create_target},
    programs::Programs,
};

const RUNS: usize = 3;
const NOTE: &str = "deployment/web-1 runs 0.28.0";

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verb {
    /// `status NAME` and `why NAME`, of which the costlier counts.
    OneTarget,
    History,
    List,
    /// `kubectl get deploy -A`, to compare with.
    Kubectl,
    /// `status -A -w`, for one change of one target.
    Watch,
    /// `doctor -A`, while no target is Ready.
    Doctor,
}

#[derive(Debug, Clone, Copy, Default)]
struct Cost {
    bytes: f64,
    cpu: Duration,
    peak: u64,
}

type Costs = BTreeMap<Verb, Vec<Cost>>;

pub fn bytes(verb: Verb, targets: usize) -> Result<Vec<f64>> {
    Ok(costs(verb, targets)?.iter().map(|cost| cost.bytes).collect())
}

pub fn cpu(verb: Verb, targets: usize) -> Result<Vec<Duration>> {
    Ok(costs(verb, targets)?.iter().map(|cost| cost.cpu).collect())
}

pub fn memory(verb: Verb, targets: usize) -> Result<Vec<f64>> {
    costs(verb, targets)?.iter().map(|cost| Ok(u32::try_from(cost.peak)?.into())).collect()
}

pub fn list_cpu_against_kubectl(targets: usize) -> Result<Vec<f64>> {
    let pairs = cpu(Verb::List, targets)?.into_iter().zip(cpu(Verb::Kubectl, targets)?);
    Ok(pairs.map(|(list, kubectl)| list.div_duration_f64(kubectl)).collect())
}

/// The bytes of `doctor -A` for this many targets, relative to those for a tenth of them.
pub fn doctor_growth(targets: usize) -> Result<Vec<f64>> {
    let pairs = bytes(Verb::Doctor, targets)?.into_iter().zip(bytes(Verb::Doctor, targets / 10)?);
    Ok(pairs.map(|(many, few)| many / few).collect())
}

/// All verbs are measured the first time that a figure needs a size, which takes minutes to set up.
fn costs(verb: Verb, targets: usize) -> Result<Vec<Cost>> {
    static BY_SIZE: Mutex<BTreeMap<usize, Result<Costs, String>>> = Mutex::new(BTreeMap::new());

    let mut by_size = BY_SIZE.lock().unwrap_or_else(PoisonError::into_inner);
    let measured = by_size
        .entry(targets)
        .or_insert_with(|| measure(targets).map_err(|error| format!("{error:#}")));
    let measured = measured.as_ref().map_err(|error| anyhow!("{error}"))?;
    measured.get(&verb).cloned().context("the verb was not measured")
}

fn measure(targets: usize) -> Result<Costs> {
    let bed = wait::block_on(Bed::start(targets, history::model()?))??;
    let plugin = &Programs::find()?.path("kubectl-release")?;
    let kubectl = &bed.cluster.components().binary(Binary::Kubectl)?;
    let namespace = &bed.namespace;
    let last = &format!("web-{} ", targets - 1);

    let mut costs = Costs::new();
    let mut add = |verb, cost| costs.entry(verb).or_default().push(cost);
    // This fills kubectl's discovery cache.
    bed.run(kubectl, "get deploy -A", last)?;
    // The test bed's etcd reads all Releases to list one target's, which takes half a minute.
    let options = format!("-n {namespace} --request-timeout=0");
    let status = bed.run(plugin, &format!("status web-0 {options}"), NOTE)?;
    let why = bed.run(plugin, &format!("why web-1 {options}"), NOTE)?;
    add(Verb::OneTarget, status.max(why));
    for _ in 0..RUNS {
        add(Verb::List, bed.run(plugin, "status -A", last)?);
        add(Verb::Kubectl, bed.run(kubectl, "get deploy -A", last)?);
    }
    add(Verb::History, bed.run(plugin, "history -A", last)?);
    add(Verb::Watch, wait::block_on(bed.watch_one_change(plugin))??);

    // With 1,000 targets, those slow lists would take hours.
    if targets <= 100 {
        wait::block_on(bed.set_all_progressing())??;
        add(
            Verb::Doctor,
            bed.run(plugin, "doctor -A --request-timeout=0", "has overwritten app.image")?,
        );
    }
    Ok(costs)
}

impl Cost {
    fn max(self, other: Self) -> Self {
        Self {
            bytes: self.bytes.max(other.bytes),
            cpu: self.cpu.max(other.cpu),
            peak: self.peak.max(other.peak),
        }
    }
}

struct Bed {
    targets: usize,
    cluster: Cluster,
    namespace: String,
    relay: Relay,
    /// The programs' home. It also holds their output.
    folder: TempDir,
}

impl Bed {
    async fn start(targets: usize, model: &str) -> Result<Self> {
        let cluster = Cluster::start(Options::server_alone()).await?;
        cluster.apply_crds(&crd::all(&AnnotationPrefix::default())).await?;
        let namespace = cluster.namespace("bench").await?;
        let client = &cluster.admin()?;

        let name = &namespace;
        stream::iter(0..targets)
            .map(|number| async move { create_target(client, name, &format!("web-{number}"), 1).await })
            .buffer_unordered(CONCURRENCY)
            .try_collect::<()>()
            .await?;
        let model = model.replace(&format!("{}/acme/web-0", history::REGISTRY), "ghcr.io/acme/web");
        history::fill_cluster(&cluster, &vec![name.as_str(); targets], &model, 1).await?;

        let containers = json!([{ "name": "app", "image": "ghcr.io/acme/web:0.28.0" }]);
        let behind = json!({ "spec": { "template": { "spec": { "containers": containers } } } });
        let deployments = Api::<Deployment>::namespaced(client.clone(), name);
        deployments.patch("web-1", &PatchParams::default(), &Patch::Strategic(behind)).await?;

        let relay = Relay::start(&cluster)?;
        Ok(Self { targets, cluster, namespace, relay, folder: TempDir::new()? })
    }

    /// Fails unless the output contains `expected`.
    fn run(&self, program: &Path, arguments: &str, expected: &str) -> Result<Cost> {
        let output = self.folder.path().join("output");
        let job =
            Job::new(&Programs::find()?.path("meter")?, program, "/dev/null".as_ref(), &output)
                .args(arguments.split(' '))
                .env("KUBECONFIG", &self.relay.kubeconfig)
                .env("HOME", self.folder.path());

        self.relay.take_bytes()?;
        let Usage { cpu, peak, .. } = job.run()?;
        let printed = fs::read_to_string(output)?;
        ensure!(printed.contains(expected), "`{arguments}` lacks {expected:?}: {printed:.2000}");
        Ok(Cost { bytes: self.relay.take_bytes()?, cpu, peak })
    }

    async fn watch_one_change(&self, plugin: &Path) -> Result<Cost> {
        let mut watch = tokio::process::Command::new(plugin)
            .args(["status", "-A", "-w", "--no-headers", "--timeout=2m"])
            .env_clear()
            .env("KUBECONFIG", &self.relay.kubeconfig)
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .kill_on_drop(true)
            .spawn()?;
        let mut rows = BufReader::new(watch.stdout.take().context("no standard output")?).lines();
        for _ in 0..self.targets {
            rows.next_line().await?.context("the list is too short")?;
        }

        // The first changes may arrive with the lists that start the watch.
        let mut bytes = 0.0;
        for number in 0..5 {
            self.relay.take_bytes()?;
            self.set_ready(number, "False", "Failed").await?;
            rows.next_line().await?.context("the watch has ended")?;
            bytes = self.relay.take_bytes()?;
        }
        Ok(Cost { bytes, ..Cost::default() })
    }

    async fn set_all_progressing(&self) -> Result<()> {
        stream::iter(0..self.targets)
            .map(|number| self.set_ready(number, "Unknown", "Progressing"))
            .buffer_unordered(CONCURRENCY)
            .try_collect()
            .await
    }

    async fn set_ready(&self, number: usize, status: &str, reason: &str) -> Result<()> {
        let patch = Patch::Merge(json!({ "status": { "conditions": [{
            "type": "Ready", "status": status, "reason": reason, "message": "",
            "lastTransitionTime": Timestamp::now(),
        }] } }));
        let targets = Api::<ReleaseTarget>::namespaced(self.cluster.admin()?, &self.namespace);
        targets.patch_status(&format!("web-{number}"), &PatchParams::default(), &patch).await?;
        Ok(())
    }
}
