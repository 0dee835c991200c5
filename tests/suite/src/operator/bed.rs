//! A test's own namespace on the shared control plane, with a GitHub and a registry.

use std::sync::Arc;

use anyhow::{Context as _, Result};
use belay_api::{AnnotationPrefix, Release, ReleaseTarget, Rollback, crd};
use belay_engine::version::VersionId;
use belay_testkit::{
    Cluster,
    cluster::{Options, PrivateCluster, identity::Access},
    github::{GitHub, LimitSettings, NewRelease, Rights},
    keda::Keda,
    objects::{Workload, typed},
    registry::Registry,
    wait,
};
use k8s_openapi::api::apps::v1::Deployment;
use kube::{
    Api, Client,
    api::{Patch, PatchParams, PostParams},
};
use serde_json::{Value, json};
use tokio::sync::OnceCell;

use super::{Running, Wiring, policies, views::describe};

/// The repository on GitHub.
const REPO: &str = "acme/web";
/// The container whose image Belay updates.
const CONTAINER: &str = "app";

/// What all tests of a process share.
pub struct World {
    /// The control plane, with Belay's CRDs.
    pub cluster: &'static Cluster,
    pub registry: Registry,
    /// The operator's credentials: all permissions, but subject to the chart's admission policies.
    pub operator: Access,
}

static WORLD: OnceCell<World> = OnceCell::const_new();

impl World {
    /// The world that this process shares.
    pub async fn shared() -> Result<&'static Self> {
        let start = || async { Self::on(Cluster::shared().await?).await };
        WORLD.get_or_try_init(start).await
    }

    /// The shared world with KEDA's CRDs. Call this first, because the first call decides for all
    /// tests of the process.
    pub async fn with_keda() -> Result<&'static Self> {
        let start = || async {
            let cluster = Cluster::shared().await?;
            Keda::apply_crds(cluster).await?;
            Self::on(cluster).await
        };
        WORLD.get_or_try_init(start).await
    }

    /// Starts a world that lasts until the process ends. A single test uses [`Bed::apart`] instead.
    pub async fn start(options: Options) -> Result<&'static Self> {
        let cluster = Box::leak(Box::new(Cluster::start(options).await?));
        Ok(Box::leak(Box::new(Self::on(cluster).await?)))
    }

    async fn on(cluster: &'static Cluster) -> Result<Self> {
        cluster.apply_crds(&crd::all(&AnnotationPrefix::default())).await?;
        let (registry, operator) = tokio::try_join!(
            async { Ok(Registry::start(cluster).await?) },
            policies::install(cluster)
        )?;
        Ok(Self { cluster, registry, operator })
    }
}

/// A namespace, a repository, and a Deployment `web`.
pub struct Bed {
    pub world: &'static World,
    pub namespace: String,
    pub github: Arc<GitHub>,
    /// A client with all permissions.
    pub client: Client,
    /// The file with the GitHub token.
    pub token: tempfile::NamedTempFile,
    /// Set if no other test uses the world.
    _own_world: Option<OwnWorld>,
}

/// Stops a world's servers when its test ends, so that they do not slow down the other tests.
struct OwnWorld {
    registry: &'static Registry,
    _cluster: PrivateCluster,
}

impl Drop for OwnWorld {
    fn drop(&mut self) {
        self.registry.stop();
    }
}

impl Bed {
    /// Creates an empty namespace, and a repository without releases.
    pub async fn new(prefix: &str) -> Result<Self> {
        Self::in_world(World::shared().await?, prefix).await
    }

    /// Like `new`, on a control plane of its own that ends with this bed. This is for tests that
    /// change cluster-wide state.
    pub async fn apart(prefix: &str) -> Result<Self> {
        Self::apart_with(prefix, Options::default()).await
    }

    /// Like `apart`, with options for the control plane.
    pub async fn apart_with(prefix: &str, options: Options) -> Result<Self> {
        let private = PrivateCluster::start(options).await?;
        let world: &World = Box::leak(Box::new(World::on(private.cluster).await?));
        let own_world = Some(OwnWorld { registry: &world.registry, _cluster: private });
        Ok(Self { _own_world: own_world, ..Self::in_world(world, prefix).await? })
    }

    /// Like `new`, in the given world.
    pub async fn in_world(world: &'static World, prefix: &str) -> Result<Self> {
        let namespace = world.cluster.namespace(prefix).await?;
        let github = GitHub::start().await?;
        github.create_repository(REPO)?;
        github.set_limits(LimitSettings::off())?;
        let token = tempfile::NamedTempFile::new()?;
        std::fs::write(token.path(), github.create_token("test", &Rights::read([REPO]))?)?;
        let client = world.cluster.admin()?;
        Ok(Self { world, namespace, github: Arc::new(github), client, token, _own_world: None })
    }

    /// An image of this bed's repository. A [`belay_testkit::fate::Fate`] keyword in the tag
    /// decides how its pods behave.
    pub fn image(&self, tag: &str) -> String {
        format!("{}/{}/web:{tag}", self.world.registry.host(), self.namespace)
    }

    /// Pushes the image and publishes its release.
    pub async fn release(&self, tag: &str) -> Result<()> {
        self.push(tag).await?;
        self.publish(tag)
    }

    /// Pushes the image of a tag; returns its digest.
    pub async fn push(&self, tag: &str) -> Result<String> {
        let image_tag = tag.trim_start_matches('v').replace('+', "_");
        let repository = format!("{}/web", self.namespace);
        Ok(self.world.registry.push(&repository, &image_tag).await?)
    }

    /// Moves the tag `main` to an image with this version label. Returns its digest, and Belay's
    /// name for it.
    pub async fn push_main(&self, version: &str) -> Result<(String, String)> {
        let repository = format!("{}/web", self.namespace);
        let digest = self.world.registry.push_version(&repository, "main", version).await?;
        let name = VersionId::pinned("main", &digest).context("no digest")?.to_string();
        Ok((digest, name))
    }

    /// Publishes a release without pushing its image.
    pub fn publish(&self, tag: &str) -> Result<()> {
        self.github.publish(REPO, NewRelease::new(tag))?;
        Ok(())
    }

    /// The Deployment `web` that follows the repository, not created yet.
    pub fn web(&self, tag: &str) -> Workload {
        self.workload("web", tag)
    }

    /// A Deployment that follows the repository, with a short bake. It has the default deadline,
    /// so that a healthy rollout cannot miss it on a busy machine.
    pub fn workload(&self, name: &str, tag: &str) -> Workload {
        Workload::deployment(name)
            .replicas(1)
            .image(CONTAINER, &self.image(tag))
            .annotation("belay.dev/repo", REPO)
            .annotation("belay.dev/fail-fast", "true")
            .annotation("belay.dev/bake", "1s")
    }

    /// Creates a Deployment by POST, as `manager`.
    pub async fn create(&self, workload: &Workload, manager: &str) -> Result<Deployment> {
        let deployment: Deployment = typed(workload.json())?;
        let params =
            PostParams { field_manager: Some(manager.to_owned()), ..PostParams::default() };
        Ok(self.deployments().create(&params, &deployment).await?)
    }

    /// Sets the container's image by an update, as `manager`.
    pub async fn set_image(&self, name: &str, image: &str, manager: &str) -> Result<()> {
        let containers = json!([{ "name": CONTAINER, "image": image }]);
        self.patch(
            name,
            manager,
            &json!({
                "spec": { "template": { "spec": { "containers": containers } } },
            }),
        )
        .await
    }

    /// Annotates a Deployment; null removes an annotation.
    pub async fn annotate(&self, name: &str, key: &str, value: Value) -> Result<()> {
        self.patch(
            name,
            "kubectl-annotate",
            &json!({
                "metadata": { "annotations": { format!("belay.dev/{key}"): value } },
            }),
        )
        .await
    }

    /// Sends a strategic merge patch to a Deployment.
    pub async fn patch(&self, name: &str, manager: &str, patch: &Value) -> Result<()> {
        let params =
            PatchParams { field_manager: Some(manager.to_owned()), ..PatchParams::default() };
        self.deployments().patch(name, &params, &Patch::Strategic(patch)).await?;
        Ok(())
    }

    pub fn deployments(&self) -> Api<Deployment> {
        Api::namespaced(self.client.clone(), &self.namespace)
    }

    pub fn releases(&self) -> Api<Release> {
        Api::namespaced(self.client.clone(), &self.namespace)
    }

    pub fn rollbacks(&self) -> Api<Rollback> {
        Api::namespaced(self.client.clone(), &self.namespace)
    }

    pub fn targets(&self) -> Api<ReleaseTarget> {
        Api::namespaced(self.client.clone(), &self.namespace)
    }

    /// The image of a Deployment's container.
    pub async fn live(&self, name: &str) -> Result<String> {
        let deployment = self.deployments().get(name).await?;
        let pod = deployment.spec.and_then(|spec| spec.template.spec).context("no pod template")?;
        let container = pod.containers.into_iter().find(|container| container.name == CONTAINER);
        container.and_then(|container| container.image).context("no image")
    }

    /// Waits until `check` returns a value. On timeout, the error shows the target's state.
    pub async fn wait<T, F>(&self, what: &str, mut check: impl FnMut() -> F) -> Result<T>
    where
        F: Future<Output = Result<T>>,
    {
        let result = wait::until(what, wait::SOON, || {
            let check = check();
            async move { check.await.map_err(|error| format!("{error:#}")) }
        })
        .await;
        match result {
            Ok(value) => Ok(value),
            Err(error) => Err(anyhow::anyhow!("{error}\n{}", describe(self).await)),
        }
    }

    /// Waits until an image is live.
    pub async fn wait_for_image(&self, name: &str, image: &str) -> Result<()> {
        self.wait(&format!("{name} to run {image}"), || async {
            let live = self.live(name).await?;
            anyhow::ensure!(live == image, "{live}");
            Ok(())
        })
        .await
    }

    /// Waits until the Release of a tag is healthy.
    pub async fn wait_for_healthy(&self, target: &str, tag: &str) -> Result<Release> {
        self.wait(&format!("{tag} of {target} to be healthy"), || async {
            let releases = self.releases().list(&kube::api::ListParams::default()).await?;
            let release = releases.items.into_iter().find(|release| {
                let config = release.config();
                config.target_name == target
                    && config.revisions.iter().any(|revision| revision.id == tag)
            });
            let release = release.context("no such Release")?;

            let status = release.status.clone().unwrap_or_default();
            let healthy = belay_api::conditions::find(&status.conditions, "Healthy");
            let is_healthy = healthy.is_some_and(|condition| condition.status == "True");
            anyhow::ensure!(is_healthy, "{:?}", status.conditions);
            Ok(release)
        })
        .await
    }

    /// Waits until a condition of a ReleaseTarget has this reason and is True.
    pub async fn wait_for_condition(&self, target: &str, kind: &str, reason: &str) -> Result<()> {
        self.wait(&format!("{kind} of {target} to be {reason}"), || async {
            let status = self.targets().get(target).await?.status.unwrap_or_default();
            let condition = belay_api::conditions::find(&status.conditions, kind);
            let condition = condition.context("no such condition")?;
            let is_right = condition.reason == reason && condition.status == "True";
            anyhow::ensure!(is_right, "{} {}", condition.status, condition.reason);
            Ok(())
        })
        .await
    }

    /// Starts an operator for this namespace.
    pub fn operator(&self) -> Result<Running> {
        Running::start(self, Wiring::default())
    }

    /// Installs `web` at v1.0.0 as Helm does, starts an operator, and waits until the Release is
    /// healthy.
    pub async fn following(&self, wiring: Wiring) -> Result<Running> {
        self.release("v1.0.0").await?;
        self.create(&self.web("1.0.0"), "helm").await?;
        let operator = Running::start(self, wiring)?;
        self.wait_for_healthy("web", "v1.0.0").await?;
        Ok(operator)
    }
}
