//! Tests the demo on its own cluster and on an existing cluster. On an existing cluster it must
//! ask first, refuse to run if it could do damage, and leave nothing behind.

use std::{
    io::{Read as _, Write as _},
    path::{Path, PathBuf},
    process::{Child, Command, ExitStatus, Output, Stdio},
    sync::{Mutex, PoisonError},
    time::Duration,
};

use anyhow::{Context as _, Result, ensure};
use belay_components::{Binary, Components};
use belay_testkit::{
    Cluster,
    cluster::{Options, attach::Place},
    programs::beside_test,
    terminal::Pair,
    wait,
};
use k8s_openapi::api::{apps::v1::Deployment, core::v1::Namespace};
use kube::{
    Api,
    api::{DeleteParams, PostParams},
};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tempfile::NamedTempFile;

/// The title and the last words of the instructions that `--keep` prints.
const KEEP_TITLE: &str = "It stays up until Ctrl-C";
const KEEP_END: &str = "--post-renderer belay\n\n";

/// How long a whole demo may take on a busy machine.
const DEMO_TIMEOUT: Duration = Duration::from_mins(10);

fn demo(kubeconfig: &Path, more: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_demo"));
    command.arg("--kubeconfig").arg(kubeconfig).args(more).stdin(Stdio::null());
    command
}

fn text(output: &Output) -> String {
    let both = [output.stdout.as_slice(), output.stderr.as_slice()].concat();
    String::from_utf8_lossy(&both).into_owned()
}

/// The names of all objects that the demo could leave behind.
async fn object_names(cluster: &Cluster) -> Result<String> {
    let kinds = "namespaces,crds,clusterroles,clusterrolebindings,apiservices,mutatingwebhookconfigurations,\
                 validatingwebhookconfigurations,validatingadmissionpolicies,validatingadmissionpolicybindings";
    Ok(cluster.tool(Binary::Kubectl)?.args(["get", kinds, "--output=name"]).ok().await?)
}

/// Waits until the cluster has the same objects as before. The API server removes a CRD's
/// APIService some time after the CRD.
async fn becomes(cluster: &Cluster, before: &str) -> Result<()> {
    wait::until("the cluster to be as before", wait::SOON, || async {
        let now = object_names(cluster).await?;
        ensure!(now == before, "{now} instead of {before}");
        Ok(())
    })
    .await?;
    Ok(())
}

/// A cluster from `cargo xtask cluster up`, which is stopped on drop.
struct DevCluster {
    name: String,
    kubeconfig: PathBuf,
}

impl DevCluster {
    fn up() -> Result<Self> {
        let name = format!("demo-{}", std::process::id());
        let mut dev_cluster = Self { name, kubeconfig: PathBuf::new() };
        let output = dev_cluster.testbed("up")?.output().context("start testbed")?;
        let exports = String::from_utf8_lossy(&output.stdout).into_owned();
        let export = exports.lines().find_map(|line| line.strip_prefix("export KUBECONFIG="));
        dev_cluster.kubeconfig = export.with_context(|| text(&output))?.trim_matches('"').into();
        Ok(dev_cluster)
    }

    fn testbed(&self, verb: &str) -> Result<Command> {
        let mut command = Command::new(beside_test("testbed")?);
        command.args(["cluster", verb, "--name", &self.name]).stdin(Stdio::null());
        Ok(command)
    }
}

impl Drop for DevCluster {
    fn drop(&mut self) {
        let _ = self.testbed("down").map(|mut command| command.output());
    }
}

/// A process that is killed if the test fails.
struct Running(Mutex<Child>);

impl Running {
    async fn ends(&self) -> Result<Option<i32>> {
        let status = wait::until("the demo to end", 2 * wait::SOON, || {
            std::future::ready(self.status().and_then(|status| status.context("it runs")))
        })
        .await?;
        Ok(status.code())
    }

    /// The exit status, if it has exited.
    fn status(&self) -> Result<Option<ExitStatus>> {
        Ok(self.0.lock().unwrap_or_else(PoisonError::into_inner).try_wait()?)
    }

    fn interrupt(&self) -> Result<()> {
        let id = self.0.lock().unwrap_or_else(PoisonError::into_inner).id();
        let id = Pid::from_raw(i32::try_from(id)?).context("a process id")?;
        Ok(kill_process(id, Signal::INT)?)
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let mut child = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let _ = child.kill();
        let _ = child.wait();
    }
}

/// A running demo and its output so far.
struct Shown {
    running: Running,
    file: NamedTempFile,
}

impl Shown {
    fn start(mut command: Command) -> Result<Self> {
        let file = NamedTempFile::new()?;
        command.stdout(file.reopen()?).stderr(file.reopen()?);
        Ok(Self { running: Running(Mutex::new(command.spawn()?)), file })
    }

    fn text(&self) -> Result<String> {
        Ok(std::fs::read_to_string(self.file.path())?)
    }

    /// Returns the output once the demo waits for Ctrl-C or exits.
    async fn until_it_stays(&self) -> Result<String> {
        let text = wait::until("the demo to stay up", DEMO_TIMEOUT, || {
            let check = || {
                let text = self.text()?;
                let is_there = text.contains(KEEP_TITLE) && text.ends_with(KEEP_END);
                ensure!(is_there || self.running.status()?.is_some(), "it goes on");
                Ok(text)
            };
            std::future::ready(check())
        });
        Ok(text.await?)
    }
}

#[test]
fn the_demo_on_its_own_cluster_matches_the_recording() -> Result<()> {
    let output = Command::new(env!("CARGO_BIN_EXE_demo")).args(["--record", "--check"]).output()?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}

#[tokio::test]
async fn the_demo_on_an_existing_cluster_shows_everything_and_leaves_nothing() -> Result<()> {
    let dev_cluster = DevCluster::up()?;
    let place = Place::read(&dev_cluster.kubeconfig)?;
    let cluster = Cluster::attach(&place, Components::from_env()?)?;
    let before = object_names(&cluster).await?;
    let demo = Shown::start(demo(&dev_cluster.kubeconfig, &["--yes", "--keep", "--keda"]))?;
    let text = demo.until_it_stays().await?;
    let unwrapped: String = text.split_whitespace().collect::<Vec<_>>().join(" ");
    let file = dev_cluster.kubeconfig.display();
    let named = format!("context testbed of {file}, {}.", place.access.server);
    ensure!(unwrapped.contains(&named), "{text}");
    ensure!(unwrapped.contains("namespaces shop, belay-system, keda,"), "{text}");
    ensure!(unwrapped.contains("✔ A person rolls back"), "{text}");
    let excerpt = include_str!("../../../../docs/demo.md").split("```text\n").nth(1);
    let (excerpt, _) = excerpt.and_then(|rest| rest.split_once("```")).context("no excerpt")?;
    ensure!(text.contains(excerpt), "docs/demo.md shows:\n{excerpt}\nbut it printed:\n{text}");

    // The commands that the demo suggests.
    let (_, typed) = text.split_once(KEEP_TITLE).with_context(|| text.clone())?;
    let (_, typed) = typed.split_once('\n').context("nothing after the title")?;
    let output = Command::new("bash").args(["-e", "-c", typed]).output()?;
    let printed = self::text(&output);
    ensure!(output.status.success() && printed.contains("has been upgraded"), "{typed}\n{printed}");

    demo.running.interrupt()?;
    assert_eq!(demo.running.ends().await?, Some(0), "{}", demo.text()?);
    becomes(&cluster, &before).await.with_context(|| demo.text().unwrap_or_default())
}

#[tokio::test]
async fn an_interrupted_demo_leaves_nothing_behind() -> Result<()> {
    let cluster = Cluster::start(Options::default()).await?;
    let before = object_names(&cluster).await?;
    let demo = Shown::start(demo(&cluster.admin_kubeconfig(), &["--yes"]))?;
    let deployments: Api<Deployment> = Api::namespaced(cluster.admin()?, "shop");
    wait::until("the web service to be there", 2 * wait::SOON, || async {
        deployments.get("web").await.map(drop)
    })
    .await?;
    demo.running.interrupt()?;
    assert_eq!(demo.running.ends().await?, Some(1));
    let shown = demo.text()?;
    ensure!(shown.contains("✔ nothing of the demo is left in the cluster"), "{shown}");
    becomes(&cluster, &before).await
}

#[tokio::test]
async fn the_demo_without_a_terminal_needs_the_yes_flag_and_changes_nothing() -> Result<()> {
    let cluster = Cluster::start(Options::server_alone()).await?;
    let before = object_names(&cluster).await?;
    let output = demo(&cluster.admin_kubeconfig(), &[]).output()?;
    let text = text(&output);
    assert_eq!(output.status.code(), Some(2), "{text}");
    ensure!(text.contains("without confirmation; pass --yes"), "{text}");
    assert_eq!(object_names(&cluster).await?, before);
    Ok(())
}

#[tokio::test]
async fn declining_the_demo_leaves_the_cluster_unchanged() -> Result<()> {
    let cluster = Cluster::start(Options::server_alone()).await?;
    let before = object_names(&cluster).await?;
    let mut pair = Pair::open(40, 120)?;
    let mut command = demo(&cluster.admin_kubeconfig(), &[]);
    command.stdin(pair.stream()?).stdout(pair.stream()?).stderr(pair.stream()?);
    let running = Running(Mutex::new(command.spawn()?));
    // Otherwise this process would keep the terminal open, and reading would never end.
    drop(command);
    pair.person.write_all(b"n\n")?;
    assert_eq!(running.ends().await?, Some(0));
    let mut shown = Vec::new();
    // Reading fails when the program exits.
    let _ = pair.person.read_to_end(&mut shown);
    let shown = String::from_utf8_lossy(&shown);
    ensure!(shown.contains("go on? [y/N]") && shown.contains("Nothing was changed."), "{shown}");
    assert_eq!(object_names(&cluster).await?, before);
    Ok(())
}

fn deployment(name: &str, mut metadata: Value) -> Result<Deployment> {
    metadata["name"] = name.into();
    let labels = json!({ "app": name });
    let object = json!({
        "metadata": metadata,
        "spec": { "selector": { "matchLabels": labels }, "template": {
            "metadata": { "labels": labels },
            "spec": { "containers": [{ "name": "app", "image": "registry.example/app:1" }] },
        }},
    });
    Ok(serde_json::from_value(object)?)
}

#[tokio::test]
async fn the_demo_refuses_to_start_where_it_could_do_damage() -> Result<()> {
    let cluster = Cluster::start(Options::server_alone()).await?;
    let refusal = || -> Result<String> {
        let output = demo(&cluster.admin_kubeconfig(), &["--yes"]).output()?;
        let text = text(&output);
        assert_eq!(output.status.code(), Some(1), "{text}");
        Ok(text)
    };
    let deployments = Api::namespaced(cluster.admin()?, "default");
    let params = PostParams::default();
    let follower = json!({ "annotations": { "belay.dev/repo": "acme/api" } });
    deployments.create(&params, &deployment("api", follower)?).await?;
    let text = refusal()?;
    ensure!(text.contains("Deployment default/api follows releases"), "{text}");

    let operator = json!({ "labels": { "app.kubernetes.io/name": "belay" } });
    deployments.delete("api", &DeleteParams::default()).await?;
    deployments.create(&params, &deployment("operator", operator)?).await?;
    let text = refusal()?;
    ensure!(text.contains("Deployment default/operator is Belay itself"), "{text}");

    let shop = serde_json::from_value(json!({ "metadata": { "name": "shop" } }))?;
    Api::<Namespace>::all(cluster.admin()?).create(&params, &shop).await?;
    let before = object_names(&cluster).await?;
    let text = refusal()?;
    ensure!(text.contains("namespace shop exists already"), "{text}");
    assert_eq!(object_names(&cluster).await?, before);
    Ok(())
}

#[test]
fn with_argo_rollouts_a_metric_rolls_a_release_back() -> Result<()> {
    let output =
        Command::new(env!("CARGO_BIN_EXE_demo")).args(["--fast", "--rollouts"]).output()?;
    let text = text(&output);
    ensure!(
        output.status.success() && text.contains(r#"Metric "error-rate" assessed Failed"#),
        "{text}"
    );
    Ok(())
}
