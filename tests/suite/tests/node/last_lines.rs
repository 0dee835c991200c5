//! A version prints a stack trace and crashes. Belay deploys one such version, and the guide's CI
//! job another.

use std::{fs, os::unix::fs::symlink, process::Output};

use anyhow::{Context as _, Result, ensure};
use belay_components::Binary;
use belay_suite::{guide::workflow, helms, programs::beside_test};
use belay_testkit::{
    cluster::real_node::{REGISTRY, RealNode},
    github::NewRelease,
    wait,
};
use serde_json::json;
use tokio::process::Command;

use crate::{
    app::{self, App, TIMEOUT},
    images::{Images, SERVE},
};

pub(crate) const NAME: &str = "last-lines";

/// Prints more lines than Belay keeps. The last ones have a colour and a byte that is no UTF-8.
const CRASH: &str = r"frame=0
    while [ $frame -lt 230 ]; do frame=$((frame + 1)); printf '\tat frame %s\n' $frame; done
    printf '\033[31mpanic\377: no such table\n'; exit 1";

pub(crate) async fn play(node: &RealNode, images: &Images<'_>, home: &str) -> Result<()> {
    let (updated, committed) = tokio::try_join!(update(node, images), commit(node, images))?;
    let failures = [(updated, "v1.1.0"), (committed, "sha-72c1fa8")];
    for (namespace, version) in &failures {
        shows_the_trace(node, namespace, version).await?;
    }

    for words in [["rollout", "restart"], ["rollout", "status"]] {
        let kubectl = node.cluster.tool(Binary::Kubectl)?.args(words);
        kubectl.args(["deployment/belay-operator", "--namespace", home]).ok().await?;
    }
    for (namespace, version) in &failures {
        shows_the_trace(node, namespace, version).await?;
    }
    Ok(())
}

/// Belay deploys a release and rolls it back. Returns the namespace.
async fn update(node: &RealNode, images: &Images<'_>) -> Result<String> {
    let app = App::install(node, images, NAME, |_| {}).await?;
    for setting in ["belay.dev/bake=5m", "belay.dev/fail-fast=true"] {
        app.kubectl(&["annotate", "--overwrite", "deployment/web", setting], "").await?;
    }
    images.with_script(&app::repository(NAME), "1.1.0", CRASH).await?;
    node.github.publish(&app::repository(NAME), NewRelease::new("v1.1.0"))?;

    app.ready("RolledBack").await?;
    Ok(app.namespace)
}

/// The CI job deploys a commit with Helm, and undoes it. Returns the namespace.
async fn commit(node: &RealNode, images: &Images<'_>) -> Result<String> {
    let namespace = node.cluster.namespace("job").await?;
    let job = Job::prepare(node, &namespace)?;
    images.with_script("acme/job", "sha-d41f7b2", &format!(": > /tmp/ready; {SERVE}")).await?;
    images.with_script("acme/job", "sha-72c1fa8", CRASH).await?;

    let deployed = job.run("sha-d41f7b2", "5m").await?;
    ensure!(deployed.status.success(), "{deployed:?}");
    let failed = job.run("sha-72c1fa8", "90s").await?;
    let undone = format!("web is now set to {REGISTRY}/acme/job:sha-d41f7b2");
    ensure!(String::from_utf8_lossy(&failed.stdout).contains(&undone), "{failed:?}");
    Ok(namespace)
}

/// The step of the guide's job for commits that deploys, with a chart of one Deployment.
struct Job<'n> {
    node: &'n RealNode,
    namespace: &'n str,
    checkout: tempfile::TempDir,
    script: String,
}

impl<'n> Job<'n> {
    fn prepare(node: &'n RealNode, namespace: &'n str) -> Result<Self> {
        let example = workflow::read_example("github-commits")?;
        let steps = example["jobs"]["deploy"]["steps"].as_array().context("no steps")?;
        let deploy = steps.iter().find(|step| step["with"]["chart"].is_string());
        let script = workflow::script_of_steps(&json!([deploy]))?;

        let container = json!({
            "name": "app",
            "image": format!("{REGISTRY}/acme/job:{{{{ .Values.image.tag }}}}"),
            "readinessProbe": { "exec": { "command": ["/bin/sh", "-c", "test -e /tmp/ready"] } },
            "volumeMounts": [{ "name": "tmp", "mountPath": "/tmp" }],
        });
        let settings = json!({
            "belay.dev/repo": format!("oci://{REGISTRY}/acme/job"),
            "belay.dev/mode": "manual",
            "belay.dev/bake": "5s",
        });
        let deployment = json!({
            "apiVersion": "apps/v1", "kind": "Deployment",
            "metadata": { "name": "web", "annotations": settings },
            "spec": {
                "selector": { "matchLabels": { "app": "web" } },
                "template": {
                    "metadata": { "labels": { "app": "web" } },
                    "spec": { "containers": [container], "volumes": [{ "name": "tmp" }] },
                },
            },
        });

        let checkout = tempfile::tempdir()?;
        let file = |name: &str| checkout.path().join(name);
        fs::create_dir_all(file("chart/templates"))?;
        fs::write(file("chart/Chart.yaml"), "apiVersion: v2\nname: web\nversion: 1.0.0\n")?;
        fs::write(file("chart/templates/web.yaml"), serde_yaml::to_string(&deployment)?)?;
        symlink(node.cluster.components().binary(Binary::Helm4)?, file("helm"))?;
        symlink(node.cluster.components().binary(Binary::Kubectl)?, file("kubectl"))?;
        symlink(beside_test("kubectl-release")?, file("kubectl-release"))?;
        symlink(helms::belay()?, file("belay"))?;
        Ok(Self { node, namespace, checkout, script })
    }

    async fn run(&self, tag: &str, timeout: &str) -> Result<Output> {
        let checkout = self.checkout.path();
        let mut shell = Command::new("bash");
        shell.env_clear().current_dir(checkout).args(["-ec", &self.script]);
        shell.env("WITH_NAMESPACE", self.namespace);
        shell.env("WITH_HELM_ARGS", format!("--timeout={timeout}"));
        shell.env("GITHUB_RUN_ATTEMPT", "1").env("RUNNER_TEMP", checkout);
        shell.envs([("GITHUB_ENV", "/dev/null"), ("GITHUB_PATH", "/dev/null")]);
        shell.env("TAG", tag).env("HOME", checkout);
        shell.env("PATH", format!("{}:/usr/bin:/bin", checkout.display()));
        shell.env("HELM_PLUGINS", helms::plugins(&self.node.cluster).await?);
        Ok(shell.env("KUBECONFIG", self.node.cluster.admin_kubeconfig()).output().await?)
    }
}

/// Waits until the pods of the failed version are gone, and `why` shows the end of their log.
async fn shows_the_trace(node: &RealNode, namespace: &str, version: &str) -> Result<()> {
    let frames = (32..=230).map(|frame| format!("    at frame {frame}"));
    let expected: Vec<_> = frames.chain(["panic\u{fffd}: no such table".to_owned()]).collect();

    let look = || async {
        let kubectl = node.cluster.tool(Binary::Kubectl)?.args(["get", "pods", "-n", namespace]);
        let images = kubectl.arg("--output=jsonpath={..spec..image}").ok().await?;
        ensure!(!images.contains(version.trim_start_matches('v')), "pods are left: {images}");

        let (_, shown) = app::plugin(node, namespace, "why").await?;
        let lines = shown.lines().filter_map(|line| line.strip_prefix("  | "));
        ensure!(
            shown.contains(&format!("The log of {version} ")) && lines.eq(&expected),
            "{shown}"
        );
        Ok(())
    };
    Ok(wait::until(&format!("`why` to show the log of {version}"), TIMEOUT, look).await?)
}
