//! Benchmarks of `kubectl release`: time to first output, and time to list many targets.

use std::{
    io::Read as _,
    path::{Path, PathBuf},
    process::{Command, Stdio},
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result, ensure};
use belay_api::{
    AnnotationPrefix, Release, ReleaseTarget, crd,
    release::{ReleaseConfig, Revision},
};
use belay_components::Binary;
use belay_testkit::{Cluster, cluster::Options, objects::Workload, wait};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use jiff::Timestamp;
use k8s_openapi::api::apps::v1::Deployment;
use kube::{
    Api, Client, Resource,
    api::{ApiResource, DynamicObject, Patch, PatchParams, PostParams},
};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, BufReader};

use super::stats::{MIN_PAIRS, Ratio, interleaved};
use crate::bench::programs::Programs;

/// Pairs of runs for one target. Each takes a few hundred milliseconds.
const PAIRS: usize = 2 * MIN_PAIRS;
/// The size of the long list: targets, and the namespaces that they are spread over.
const TARGETS: usize = 1_000;
const NAMESPACES: usize = 10;
/// Measured runs of the long list.
const LISTS: usize = 21;
/// Unmeasured runs that fill kubectl's discovery cache.
const WARM_UP: usize = 3;
/// Limit on the benchmark's own concurrent requests.
pub(super) const CONCURRENCY: usize = 16;

const TAG: &str = "1.9.2";

/// Time to the first byte of `kubectl-release status NAME`, relative to a complete `kubectl get` of
/// the same ReleaseTarget.
pub fn status_first_byte_ratio() -> Result<Ratio> {
    let bed = Bed::start(Options::default(), 1)?;
    wait::block_on(async {
        let namespace = &bed.namespaces[0];
        let client = bed.cluster.admin()?;
        create_target(&client, namespace, "web", 3).await?;
        let api: Api<Deployment> = Api::namespaced(client, namespace);
        wait::until("the Deployment to be complete", wait::SOON, || async {
            let deployment = api.get("web").await.map_err(|error| error.to_string())?;
            let available = deployment.status.and_then(|status| status.available_replicas);
            if available == Some(3) { Ok(()) } else { Err(format!("{available:?} available")) }
        })
        .await?;
        anyhow::Ok(())
    })??;

    let names = ["web", "-n", &bed.namespaces[0]];
    let plugin = Programs::find()?.path("kubectl-release")?;
    let plugin = bed.run(&plugin, &["status"], &names, "Target:");
    let kubectl = bed.cluster.components().binary(Binary::Kubectl)?;
    let kubectl = bed.run(&kubectl, &["get", "releasetargets.belay.dev"], &names, "NAME ");

    for _ in 0..WARM_UP {
        plugin.time()?;
        kubectl.time()?;
    }
    interleaved(|| Ok(plugin.time()?.first_byte), || Ok(kubectl.time()?.whole), PAIRS)
}

/// Total time of `kubectl-release status -A` with 1,000 targets. Fails if a row is missing.
pub fn list_of_1000() -> Result<Vec<Duration>> {
    let bed = bed_of_1000()?;
    let plugin = Programs::find()?.path("kubectl-release")?;
    let list = bed.run(&plugin, &["status", "-A"], &[], "NAMESPACE ");

    let mut samples = Vec::new();
    for number in 0..WARM_UP + LISTS {
        let took = list.time()?;
        ensure!(took.lines == TARGETS + 1, "the list has {} lines", took.lines);
        if number >= WARM_UP {
            samples.push(took.whole);
        }
    }
    Ok(samples)
}

/// Time from the start of `kubectl-release dashboard -A` until the whole page with 1,000 targets
/// has arrived. Fails if a row is missing.
pub fn dashboard_of_1000() -> Result<Vec<Duration>> {
    let bed = bed_of_1000()?;
    let plugin = Programs::find()?.path("kubectl-release")?;
    let client = reqwest::Client::builder().no_proxy().build()?;

    let mut samples = Vec::new();
    for number in 0..WARM_UP + LISTS {
        let took = wait::block_on(time_dashboard(&plugin, &bed.kubeconfig, &client))??;
        if number >= WARM_UP {
            samples.push(took);
        }
    }
    Ok(samples)
}

async fn time_dashboard(
    plugin: &Path,
    kubeconfig: &Path,
    client: &reqwest::Client,
) -> Result<Duration> {
    let begun = Instant::now();
    let mut dashboard = tokio::process::Command::new(plugin)
        .args(["dashboard", "-A"])
        .env_clear()
        .env("KUBECONFIG", kubeconfig)
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .kill_on_drop(true)
        .spawn()
        .context("start the dashboard")?;
    let stdout = dashboard.stdout.take().context("a program without standard output")?;
    let address = BufReader::new(stdout).lines().next_line().await?;
    let address = address.context("the dashboard printed no address")?;
    let page = client.get(address).send().await?.text().await?;
    let took = begun.elapsed();

    dashboard.kill().await.context("stop the dashboard")?;
    let rows = page.matches(r#"<li class="target">"#).count();
    ensure!(rows == TARGETS, "the page has {rows} rows");
    Ok(took)
}

fn bed_of_1000() -> Result<Bed> {
    let bed = Bed::start(Options::server_alone(), NAMESPACES)?;
    wait::block_on(async {
        let client = &bed.cluster.admin()?;
        stream::iter(0..TARGETS)
            .map(|number| {
                let namespace = &bed.namespaces[number % NAMESPACES];
                let name = format!("web-{number}");
                async move { create_target(client, namespace, &name, 0).await }
            })
            .buffer_unordered(CONCURRENCY)
            .try_collect::<()>()
            .await
    })??;
    Ok(bed)
}

/// A control plane with namespaces and targets, in the state that the operator would leave them in.
struct Bed {
    cluster: Cluster,
    namespaces: Vec<String>,
    kubeconfig: PathBuf,
    home: tempfile::TempDir,
}

impl Bed {
    fn start(options: Options, namespaces: usize) -> Result<Self> {
        let home = tempfile::tempdir().context("make a home for the programs")?;
        let (cluster, namespaces) = wait::block_on(async {
            let cluster = Cluster::start(options).await?;
            cluster.apply_crds(&crd::all(&AnnotationPrefix::default())).await?;
            let mut names = Vec::new();
            for _ in 0..namespaces {
                names.push(cluster.namespace("bench").await?);
            }
            anyhow::Ok((cluster, names))
        })??;
        let kubeconfig = cluster.admin_kubeconfig();
        Ok(Self { cluster, namespaces, kubeconfig, home })
    }

    fn run(&self, program: &Path, verb: &[&str], names: &[&str], begins: &'static str) -> Run {
        Run {
            program: program.to_owned(),
            arguments: verb.iter().chain(names).map(ToString::to_string).collect(),
            kubeconfig: self.kubeconfig.clone(),
            home: self.home.path().to_owned(),
            begins,
        }
    }
}

/// Creates a Deployment as if Helm had installed it and the operator had updated it, with its
/// ReleaseTarget and Release.
pub(super) async fn create_target(
    client: &Client,
    namespace: &str,
    name: &str,
    replicas: u32,
) -> Result<()> {
    let image = |tag: &str| format!("ghcr.io/acme/web:{tag}");
    let workload = Workload::deployment(name)
        .replicas(replicas)
        .image("app", &image("1.0.0"))
        .annotation("belay.dev/repo", "acme/web")
        .annotation("belay.dev/range", "^1.9");
    let deployment: Deployment = serde_json::from_value(workload.json().clone())?;
    let api: Api<Deployment> = Api::namespaced(client.clone(), namespace);
    let helm = PostParams { field_manager: Some("helm".to_owned()), ..PostParams::default() };
    api.create(&helm, &deployment).await?;

    let config = ReleaseConfig {
        target_name: name.to_owned(),
        revisions: vec![Revision {
            name: "application".to_owned(),
            id: format!("v{TAG}"),
            source: Some("acme/web".to_owned()),
            type_: Some("github".to_owned()),
            metadata: None,
        }],
        workload_ref: None,
    };
    let signature = config.signature();
    let release = format!("{name}-{}", signature.as_str().get(..7).unwrap_or_default());

    let applied = json!({
        "apiVersion": "apps/v1", "kind": "Deployment",
        "metadata": {"name": name, "annotations": {"belay.dev/release": release}},
        "spec": {"template": {"spec": {"containers": [{"name": "app", "image": image(TAG)}]}}},
    });
    let operator = PatchParams::apply("belay-operator").force();
    let live = api.patch(name, &operator, &Patch::Apply(&applied)).await?;

    let now = Timestamp::now().to_string();
    let condition = |kind: &str, status: &str, reason: &str| {
        json!({"type": kind, "status": status, "reason": reason, "message": "",
            "lastTransitionTime": now})
    };
    let status = json!({
        "images": [{"container": "app", "asked": image(TAG), "stored": image(TAG)}],
        "activations": [{"ordinal": 1, "startTime": now, "initiator": format!("GitHub v{TAG}")}],
        "conditions": [condition("Active", "True", "Applied")],
    });
    put::<Release>(client, namespace, &release, json!({"config": config}), status).await?;

    let status = json!({
        "workload": {"apiVersion": "apps/v1", "kind": "Deployment", "name": name,
            "uid": live.metadata.uid},
        "containers": ["app"],
        "current": {"image": image(TAG), "tag": TAG},
        "wanted": {"image": image(TAG), "tag": TAG},
        "active": release,
        "conditions": [
            condition("Ready", "True", "Ready"), condition("Progressing", "False", "Idle"),
        ],
    });
    put::<ReleaseTarget>(client, namespace, name, json!({}), status).await
}

/// Creates an object and sets its status.
async fn put<K: Resource<DynamicType = ()>>(
    client: &Client,
    namespace: &str,
    name: &str,
    mut body: Value,
    status: Value,
) -> Result<()> {
    let kind = ApiResource::erase::<K>(&());
    body["apiVersion"] = json!(kind.api_version);
    body["kind"] = json!(kind.kind);
    body["metadata"] = json!({"name": name});

    let api: Api<DynamicObject> = Api::namespaced_with(client.clone(), namespace, &kind);
    let object: DynamicObject = serde_json::from_value(body)?;
    api.create(&PostParams::default(), &object).await?;
    let patch = json!({"status": status});
    api.patch_status(name, &PatchParams::default(), &Patch::Merge(&patch)).await?;
    Ok(())
}

/// A command that is run repeatedly.
struct Run {
    program: PathBuf,
    arguments: Vec<String>,
    kubeconfig: PathBuf,
    home: PathBuf,
    /// The output must start with this.
    begins: &'static str,
}

struct Timing {
    first_byte: Duration,
    whole: Duration,
    lines: usize,
}

impl Run {
    fn time(&self) -> Result<Timing> {
        let name = self.program.file_name().unwrap_or_default().display();
        let begun = Instant::now();
        let mut child = Command::new(&self.program)
            .args(&self.arguments)
            .env_clear()
            .env("KUBECONFIG", &self.kubeconfig)
            .env("HOME", &self.home)
            .env("LANG", "C.UTF-8")
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .spawn()
            .with_context(|| format!("start {}", self.program.display()))?;

        let mut stdout = child.stdout.take().context("a program without standard output")?;
        let mut text = vec![0; 1];
        let count = stdout.read(&mut text).with_context(|| format!("read from {name}"))?;
        let first_byte = begun.elapsed();
        text.truncate(count);
        stdout.read_to_end(&mut text).with_context(|| format!("read from {name}"))?;
        let status = child.wait().with_context(|| format!("wait for {name}"))?;
        let whole = begun.elapsed();

        ensure!(status.success(), "{name} ended with {status}");
        let text = String::from_utf8(text).with_context(|| format!("read from {name}"))?;
        ensure!(text.starts_with(self.begins), "{name} said {text}");
        Ok(Timing { first_byte, whole, lines: text.lines().count() })
    }
}
