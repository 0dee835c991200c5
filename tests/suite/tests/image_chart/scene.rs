//! A chart that uses the library chart, installed in a namespace of its own.

use std::path::PathBuf;

use anyhow::{Context as _, Result};
use belay_suite::{
    folders::copy,
    helms::{Major, WEB, suite},
};
use belay_testkit::{Cluster, tool::Finished};
use kube::{
    Api,
    api::{ApiResource, DynamicObject, GroupVersionKind, Patch, PatchParams},
};
use serde_json::{Value, json};
use tempfile::TempDir;

/// An image on a registry that is never contacted, because pods are scripted.
pub(crate) fn image(name: &str, tag: &str) -> String {
    format!("registry.example/{name}:{tag}")
}

/// The kind of the workload.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Born {
    Deployment,
    StatefulSet,
    DaemonSet,
}

/// A release of the chart.
pub(crate) struct Scene {
    cluster: &'static Cluster,
    namespace: String,
    helm: Major,
    kind: Born,
    chart: TempDir,
}

impl Scene {
    /// Installs the chart.
    pub(crate) async fn new(helm: Major, kind: Born) -> Result<Self> {
        let cluster = Cluster::shared().await?;
        let namespace = cluster.namespace("image").await?;
        let chart = tempfile::tempdir()?;
        copy(&suite("charts/live-image"), chart.path(), &|text| text)?;
        let library = chart.path().join("charts/belay-image");
        copy(&suite("../../charts/belay-image"), &library, &|text| text)?;
        let scene = Self { cluster, namespace, helm, kind, chart };
        let _ = scene.helm("install", &[]).await?.ok()?;
        Ok(scene)
    }

    /// Runs `helm VERB web CHART WORDS`.
    pub(crate) async fn helm(&self, verb: &str, words: &[&str]) -> Result<Finished> {
        let tool = self.cluster.tool(self.helm.binary())?;
        let kind = format!("kind={:?}", self.kind);
        let tool = tool.args([verb, WEB]).arg(self.chart.path()).args(["--set", &kind]);
        let tool = tool.arg("--disable-openapi-validation");
        Ok(tool.args(words).args(["-n", &self.namespace]).run().await?)
    }

    /// `helm upgrade` with these values.
    pub(crate) async fn upgrade(&self, values: &str) -> Result<Finished> {
        self.helm("upgrade", &["--set", values.trim_end_matches(',')]).await
    }

    /// The image of the hook that ran last.
    pub(crate) async fn hook(&self) -> Result<String> {
        let get = ["get", "job/migrate", "-o", "jsonpath={..image}", "-n", &self.namespace];
        Ok(self.cluster.tool(belay_components::Binary::Kubectl)?.args(get).ok().await?)
    }

    fn api(&self) -> Result<Api<DynamicObject>> {
        let kind = GroupVersionKind::gvk("apps", "v1", &format!("{:?}", self.kind));
        let kind = ApiResource::from_gvk(&kind);
        Ok(Api::namespaced_with(self.cluster.admin()?, &self.namespace, &kind))
    }

    /// Force-applies 2.0.0 to these containers, with annotations, as the operator does.
    pub(crate) async fn move_all(
        &self,
        manager: &str,
        containers: &[(&str, &str)],
        annotations: &Value,
    ) -> Result<()> {
        let mut body = json!({
            "apiVersion": "apps/v1", "kind": format!("{:?}", self.kind),
            "metadata": {"name": WEB, "annotations": annotations},
        });
        for (list, container) in containers {
            body["spec"]["template"]["spec"][*list] =
                json!([{"name": container, "image": image("web", "2.0.0")}]);
        }
        let params = PatchParams::apply(manager).force();
        self.api()?.patch(WEB, &params, &Patch::Apply(&body)).await?;
        Ok(())
    }

    /// Like `move_all`, for the container `app` only.
    pub(crate) async fn move_app(&self, manager: &str, annotations: &Value) -> Result<()> {
        self.move_all(manager, &[("containers", "app")], annotations).await
    }

    async fn object(&self) -> Result<Value> {
        Ok(serde_json::to_value(self.api()?.get(WEB).await?)?)
    }

    /// The live image of a container.
    pub(crate) async fn live(&self, list: &str, container: &str) -> Result<String> {
        let object = self.object().await?;
        let all = object.pointer(&format!("/spec/template/spec/{list}")).and_then(Value::as_array);
        let named = all.into_iter().flatten().find(|entry| entry["name"] == container);
        let image = named.and_then(|entry| entry["image"].as_str()).context("no such container")?;
        Ok(image.to_owned())
    }

    /// A numeric field of the live workload.
    pub(crate) async fn number(&self, pointer: &str) -> Result<i64> {
        let object = self.object().await?;
        object.pointer(pointer).and_then(Value::as_i64).context("no number")
    }

    /// The kubeconfig of a user who may read and write Helm's storage, but no Deployment.
    pub(crate) async fn without_deployments(&self) -> Result<PathBuf> {
        let secrets = json!([{ "apiGroups": [""], "resources": ["secrets"], "verbs": ["*"] }]);
        let access = self.cluster.account(&self.namespace, "releaser", &secrets).await?;
        Ok(self.cluster.write_kubeconfig(&format!("releaser-{}", self.namespace), &access)?)
    }
}
