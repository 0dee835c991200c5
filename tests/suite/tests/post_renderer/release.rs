//! A Helm release whose chart a test rewrites between upgrades.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    future::pending,
};

use anyhow::{Result, ensure};
use belay_components::Binary;
use belay_ownership::{FieldPath, Ownership};
use belay_suite::helms::{Major, OPERATOR, WEB};
use belay_testkit::{
    Cluster,
    cluster::Options,
    tool::{Finished, Tool},
};
use belay_workload::ContainerName;
use k8s_openapi::api::apps::v1::Deployment;
use kube::{
    Api, ResourceExt as _,
    api::{Patch, PatchParams},
};
use serde_json::json;
use tempfile::TempDir;
use tokio::sync::OnceCell;

use crate::runs::Helm;

/// The `apiVersion` of `Pool`, a custom resource without a schema.
pub(crate) const POOLS: &str = "fields.example/v1";

/// A hook that no node runs, so Helm waits until the test ends it.
pub(crate) const HOOK: &str = "apiVersion: v1
kind: Pod
metadata: {name: hook, annotations: {helm.sh/hook: pre-upgrade, helm.sh/hook-delete-policy: hook-succeeded}}
spec: {schedulerName: none, restartPolicy: Never, containers: [{name: app, image: 'tools:1'}]}
";

/// The lines that `belay` wrote to Helm's standard error.
pub(crate) fn alerts(ended: &Finished) -> Vec<&str> {
    ended.stderr.lines().filter(|line| line.starts_with("belay:")).collect()
}

/// How Helm applies.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mode {
    Helm3,
    ClientSide,
    ServerSide,
    /// Installed by Helm 3 and upgraded by Helm 4, which keeps to client-side apply.
    Helm3ThenHelm4,
    /// Installed with client-side apply, and moved to server-side apply by its first upgrade.
    Migrated,
}

pub(crate) struct Release {
    pub(crate) cluster: &'static Cluster,
    pub(crate) helm: Helm,
    pub(crate) namespace: String,
    pub(crate) name: &'static str,
    pub(crate) mode: Mode,
    pub(crate) driver: &'static str,
    pub(crate) chart: TempDir,
}

impl Release {
    /// An empty namespace and an empty chart.
    pub(crate) async fn new(mode: Mode) -> Result<Self> {
        static CRD: OnceCell<()> = OnceCell::const_new();
        let cluster = Cluster::shared().await?;
        CRD.get_or_try_init(|| define_pools(cluster)).await?;
        Self::on(cluster, mode).await
    }

    /// The same on an API server where only the test and Helm write.
    pub(crate) async fn without_controllers(mode: Mode) -> Result<Self> {
        static BARE: OnceCell<Cluster> = OnceCell::const_new();
        let start = async || {
            let cluster = Cluster::start(Options::server_alone()).await?;
            define_pools(&cluster).await.map(|()| cluster)
        };
        let release = Self::on(BARE.get_or_try_init(start).await?, mode).await?;
        // The pod of `HOOK` needs it.
        release.cluster.service_account(&release.namespace, "default").await?;
        Ok(release)
    }

    async fn on(cluster: &'static Cluster, mode: Mode) -> Result<Self> {
        let chart = tempfile::tempdir()?;
        fs::create_dir(chart.path().join("templates"))?;
        fs::write(chart.path().join("Chart.yaml"), "{apiVersion: v2, name: shop, version: 0.1.0}")?;
        let helm = Helm::on(cluster, if mode == Mode::Helm3 { Major::Three } else { Major::Four })?;
        let namespace = cluster.namespace("fields").await?;
        Ok(Self { cluster, helm, namespace, name: WEB, mode, driver: "secret", chart })
    }

    pub(crate) fn write_chart(&self, template: &str) -> Result<()> {
        Ok(fs::write(self.chart.path().join("templates/all.yaml"), template)?)
    }

    /// `helm VERB NAME`.
    pub(crate) async fn helm(&self, verb: &[&str]) -> Result<Tool> {
        let tool =
            self.helm.tool().await?.env("HELM_DRIVER", self.driver).env("BELAY_QUIET", "false");
        Ok(tool.args(verb).args([self.name, "-n", &self.namespace]))
    }

    /// Installs or upgrades the chart.
    pub(crate) async fn upgrade(&self, flags: &str) -> Result<Tool> {
        let side = (self.mode == Mode::ClientSide).then_some("--server-side=false");
        // Downloading the schemas takes most of an upgrade's time.
        let tool = self.helm(&["upgrade", "--install", "--disable-openapi-validation"]).await?;
        Ok(tool.arg(self.chart.path()).args(side).args(flags.split_whitespace()))
    }

    /// Renders the chart as helm-diff does, which passes on only some of the upgrade's `flags`.
    pub(crate) async fn preview(&self, flags: &str) -> Result<String> {
        let passed_on = flags.split_whitespace().filter(|flag| {
            flag.starts_with("--post-renderer-args")
                || flag.starts_with("--set")
                || ["--no-hooks", "--take-ownership"].contains(flag)
        });
        let template = self.helm(&["template", "--is-upgrade", "--dry-run=server"]).await?;
        let template = template.arg(self.chart.path()).arg("--disable-openapi-validation");
        Ok(template.arg("--post-renderer=belay").args(passed_on).ok().await?)
    }

    /// Fails if helm-diff would show a change. Like it, this compares the text of each document.
    pub(crate) async fn require_empty_diff(&self, flags: &str) -> Result<()> {
        let preview = self.preview(flags).await?;
        let stored = self.helm(&["get", "manifest"]).await?.ok().await?;

        let [preview, stored] = [&preview, &stored].map(|manifest| {
            let documents = manifest.trim_start_matches("---").split("\n---").map(str::trim);
            documents.filter(|text| !text.contains("helm.sh/hook")).collect::<BTreeSet<_>>()
        });
        let only_previewed: Vec<_> = preview.difference(&stored).collect();
        let only_stored: Vec<_> = stored.difference(&preview).collect();
        ensure!(preview == stored, "the preview has {only_previewed:#?} for {only_stored:#?}");
        Ok(())
    }

    /// Runs Helm, and does `work` in the place of [`HOOK`].
    pub(crate) async fn with_hook(
        &self,
        helm: Tool,
        work: impl Future<Output = Result<()>>,
    ) -> Result<Finished> {
        let hook = async {
            self.kubectl("wait --for=create pod/hook --timeout=2m").await?;
            work.await?;
            let end = r#"patch pod/hook --subresource=status --type=merge -p {"status":{"phase":"Succeeded"}}"#;
            self.kubectl(end).await?;
            pending().await
        };
        tokio::select! {
            ended = helm.run() => Ok(ended?),
            failed = hook => failed,
        }
    }

    /// Writes images to a Deployment as the operator does. Each is `CONTAINER=IMAGE`.
    pub(crate) async fn apply_as_operator(&self, name: &str, images: &[&str]) -> Result<()> {
        let mut pod = BTreeMap::<_, Vec<_>>::new();
        for (container, image) in images.iter().filter_map(|text| text.split_once('=')) {
            let container: ContainerName = container.parse()?;
            let list = pod.entry(container.list_field()).or_default();
            list.push(json!({ "name": container.name, "image": image }));
        }
        let patch = Patch::Apply(json!({
            "apiVersion": "apps/v1",
            "kind": "Deployment",
            "metadata": { "name": name, "annotations": { "belay.dev/release": "r" } },
            "spec": { "template": { "spec": pod } },
        }));

        let api: Api<Deployment> = Api::namespaced(self.cluster.admin()?, &self.namespace);
        api.patch(name, &PatchParams::apply(OPERATOR).force(), &patch).await?;
        Ok(())
    }

    /// The owners of the image of a Deployment's container `app`, such as `helm/Apply`.
    pub(crate) async fn image_owners(&self, name: &str) -> Result<String> {
        let api: Api<Deployment> = Api::namespaced(self.cluster.admin()?, &self.namespace);
        let ownership = Ownership::decode(api.get(name).await?.managed_fields());

        let owners = ownership.at(&FieldPath::image("containers", "app")).owners;
        let names: Vec<_> = owners
            .iter()
            .map(|owner| format!("{}/{}", owner.entry.manager(), owner.entry.operation()))
            .collect();
        Ok(names.join(" "))
    }

    pub(crate) async fn kubectl(&self, words: &str) -> Result<String> {
        let tool = self.cluster.tool(Binary::Kubectl)?.args(["-n", &self.namespace]);
        Ok(tool.args(words.replace("NAMESPACE", &self.namespace).split(' ')).ok().await?)
    }
}

async fn define_pools(cluster: &Cluster) -> Result<()> {
    let schema = json!({ "type": "object", "x-kubernetes-preserve-unknown-fields": true });
    let crd = json!({
        "metadata": { "name": "pools.fields.example" },
        "spec": {
            "group": "fields.example", "scope": "Namespaced",
            "names": { "kind": "Pool", "plural": "pools" },
            "versions": [{
                "name": "v1", "served": true, "storage": true, "schema": { "openAPIV3Schema": schema },
            }],
        },
    });
    Ok(cluster.apply_crds(&[serde_json::from_value(crd)?]).await?)
}
