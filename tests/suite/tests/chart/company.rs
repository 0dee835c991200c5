//! The chart as a company installs it: two replicas for the whole cluster, a GitHub App, ECR by
//! IRSA, and a proxy.

use anyhow::{Context as _, Result};
use belay_components::Binary;
use belay_suite::operator::{Bed, support::REPO};
use belay_testkit::{
    cloud::{ECR, ScriptedCloud},
    github::Rights,
    objects::Workload,
    operator::{ChartNode, chart},
    proxy::{EgressProxy, LOGIN},
    tool::Tool,
};
use k8s_openapi::api::{coordination::v1::Lease, core::v1::Secret};
use kube::{Api, api::PostParams};
use serde_json::json;

use crate::bed::{OPERATOR, RELEASE};

pub(crate) struct Company {
    pub(crate) node: ChartNode,
    /// The one namespace that may use the shared credentials. Its `web` runs v1.0.0.
    pub(crate) shop: Bed,
    pub(crate) cloud: ScriptedCloud,
    pub(crate) proxy: EgressProxy,
    pub(crate) home: String,
}

/// A Deployment that runs 1.0.0 of an image and follows a repository.
pub(crate) fn workload(name: &str, repo: &str, image: &str) -> Workload {
    Workload::deployment(name)
        .replicas(1)
        .image("app", &format!("{image}:1.0.0"))
        .annotation("belay.dev/repo", repo)
        .annotation("belay.dev/bake", "3s")
}

impl Company {
    pub(crate) async fn start() -> Result<Self> {
        let shop = Bed::apart("shop").await?;
        let cluster = shop.world.cluster;
        let github = &shop.github;
        let cloud = ScriptedCloud::start(Some(cluster.authority()))?;
        let proxy = EgressProxy::start(cloud.server.port).await?;
        let home = cluster.namespace("belay").await?;
        github.set_private(REPO, true)?;
        let app = github.create_app("belay", "acme")?;
        github.install_app("belay", "acme", &Rights::read([REPO]).everywhere())?;
        let secret: Secret = serde_json::from_value(json!({
            "metadata": { "name": "all" },
            "stringData": {
                "key.pem": app.private_key.pem(), "credentials": LOGIN,
                "ca.crt": cluster.authority().certificate(),
            },
        }))?;
        Api::namespaced(shop.client.clone(), &home).create(&PostParams::default(), &secret).await?;
        let all = json!({ "name": "all" });
        let values = json!({
            "replicas": 2, "crds": { "install": false }, "pollInterval": "1s",
            "github": { "url": github.base_url(), "app": { "id": app.id, "keySecret": all } },
            "allowRepos": [format!("{}={REPO}", shop.namespace)],
            "registry": {
                "identity": "aws", "caSecret": all,
                "credentials": { "for": [format!("{}={ECR}/shop", shop.namespace)] },
            },
            "proxy": { "url": proxy.url, "credentialsSecret": all },
            "env": cloud.environment(&format!("https://127.0.0.1:{}", cloud.server.port)),
        });
        let this = Self { node: ChartNode::start(cluster)?, shop, cloud, proxy, home };
        this.helm("install")?
            .arg(chart())
            .args(["--values", "-"])
            .input(values.to_string())
            .ok()
            .await
            .with_context(|| this.node.trouble())?;
        this.shop.publish("v1.0.0")?;
        this.shop.create(&workload("web", REPO, &format!("{ECR}/shop/web")), "helm").await?;
        this.shop.wait_for_healthy("web", "v1.0.0").await?;
        Ok(this)
    }

    pub(crate) fn helm(&self, verb: &str) -> Result<Tool> {
        Ok(self.shop.world.cluster.tool(Binary::Helm4)?.args([
            verb,
            RELEASE,
            "--namespace",
            &self.home,
            "--wait",
            "--timeout=90s",
        ]))
    }

    pub(crate) async fn leader(&self) -> Result<String> {
        let lease: Lease =
            Api::namespaced(self.shop.client.clone(), &self.home).get(OPERATOR).await?;
        lease.spec.and_then(|spec| spec.holder_identity).context("nobody leads")
    }

    pub(crate) fn log(&self, replica: &str) -> Result<String> {
        Ok(std::fs::read_to_string(self.shop.world.cluster.logs().join(format!("{replica}.log")))?)
    }
}
