//! The environment of a scenario: a namespace, one Deployment, a scripted kubelet, and watches that
//! miss no event.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result};
use belay_components::{Binary, Component};
use belay_testkit::{
    Cluster,
    cluster::FIELD_MANAGER,
    fate::Fate,
    kubelet::{Kubelet, Pace},
    objects::Workload,
    wait,
};
use jiff::Timestamp;
use k8s_openapi::api::{
    apps::v1::Deployment,
    core::v1::{Namespace, Pod},
};
use kube::{
    Api, Client, Resource, ResourceExt,
    api::{DeleteParams, ListParams, Patch, PatchParams},
};
use serde_json::{Value, json};
use tokio::task::JoinSet;

use super::{
    log::{Log, watch_namespace},
    objects::{describe, has_image, image_of, is_alive, is_observed, is_ready, reason_of, version},
    recording::{Applied, Head, Recording},
    trim::{Raw, trim},
};

pub const WEB: &str = "web";
pub const APP: &str = "app";
/// `progressDeadlineSeconds` of every Deployment.
pub const DEADLINE: u32 = 10;
/// The field manager that writes images in place of the operator.
pub const ROLLER: &str = "belay-operator";

/// A node counts as lost after 50 s, and all scenarios are recorded concurrently on a busy machine.
const TIMEOUT: Duration = Duration::from_mins(2);
/// A recording ends after this long without an event.
const QUIET: Duration = Duration::from_millis(1500);

/// Keywords in the tag decide how the image's pods behave.
pub fn image(tag: &str) -> String {
    format!("registry.example/shop/web:{tag}")
}

pub struct Stage<'c> {
    cluster: &'c Cluster,
    client: Client,
    namespace: String,
    kubelet: Kubelet,
    log: Arc<Log>,
    // Dropping it ends the watches.
    _watches: JoinSet<()>,
}

impl<'c> Stage<'c> {
    /// Creates a namespace and starts watching it.
    pub async fn open(cluster: &'c Cluster, scenario: &str) -> Result<Self> {
        let namespace = cluster.namespace(scenario).await?;
        let kubelet = Kubelet::start(cluster, &format!("kubelet-{namespace}"), Pace::AtOnce)?;
        let client = cluster.admin()?;
        let (log, watches) = watch_namespace(&client, &namespace).await?;
        Ok(Self { cluster, client, namespace, kubelet, log, _watches: watches })
    }

    pub fn namespace(&self) -> &str {
        &self.namespace
    }

    /// The administrator's client.
    pub fn client(&self) -> &Client {
        &self.client
    }

    pub fn api<K>(&self) -> Api<K>
    where
        K: Resource<Scope = k8s_openapi::NamespaceResourceScope>,
        K::DynamicType: Default,
    {
        Api::namespaced(self.client.clone(), &self.namespace)
    }

    /// The kubelet that the Deployment's pods are bound to, unless they are bound elsewhere.
    pub fn kubelet(&self) -> &Kubelet {
        &self.kubelet
    }

    /// A Deployment of an image whose pods this stage's kubelet runs.
    pub fn web(&self, tag: &str, replicas: u32) -> Workload {
        self.web_anywhere(tag, replicas).on_node(self.kubelet.node())
    }

    /// Like `web`, but not bound to a node.
    pub fn web_anywhere(&self, tag: &str, replicas: u32) -> Workload {
        Workload::deployment(WEB)
            .replicas(replicas)
            .progress_deadline(DEADLINE)
            .image(APP, &image(tag))
    }

    /// Creates the Deployment, and waits until it is rolled out.
    pub async fn install(&self, workload: &Workload) -> Result<()> {
        let params = PatchParams::apply(FIELD_MANAGER);
        let object = self.deployments().patch(WEB, &params, &Patch::Apply(workload.json())).await;
        self.note_image(FIELD_MANAGER, &object.context("create the Deployment")?)?;
        self.rolled_out().await
    }

    /// Applies an image as the operator does: a minimal body, forced. Does not wait for the
    /// rollout.
    pub async fn roll(&self, tag: &str) -> Result<()> {
        let body = json!({
            "apiVersion": "apps/v1", "kind": "Deployment",
            "metadata": {
                "name": WEB,
                "annotations": { "belay.dev/release": format!("web-{tag}") },
            },
            "spec": { "template": { "spec": {
                "containers": [{ "name": APP, "image": image(tag) }],
            }}},
        });
        let params = PatchParams::apply(ROLLER).force();
        let object = self.deployments().patch(WEB, &params, &Patch::Apply(&body)).await;
        self.note_image(ROLLER, &object.with_context(|| format!("roll to {tag}"))?)
    }

    /// Runs kubectl on the Deployment, and records a new rollout if that changed the image.
    pub async fn kubectl(&self, words: &[&str]) -> Result<()> {
        let before = self.log.deployment()?;
        let tool = self.cluster.tool(Binary::Kubectl)?;
        let target = format!("deployment/{WEB}");
        let line = format!("kubectl {} {target}", words.join(" "));
        self.did(&line);
        tool.args(words).args([&target, "-n", &self.namespace]).ok().await?;

        let generation = before.metadata.generation;
        let what = format!("what `{line}` wrote");
        self.deployment_until(&what, |now| now.metadata.generation > generation).await?;
        if image_of(&before) == image_of(&self.log.deployment()?) {
            return Ok(());
        }

        // Find kubectl's own write, which precedes those of the controllers.
        let states = self.log.deployments()?;
        let written = states.into_iter().find(|state| state.metadata.generation > generation);
        let written = written.context("the write of kubectl was not seen")?;
        let managers = written.metadata.managed_fields.iter().flatten();
        let by = managers
            .filter(|entry| entry.subresource.is_none())
            .max_by_key(|entry| entry.time.as_ref().map(|time| time.0))
            .and_then(|entry| entry.manager.clone());
        self.note_image(&by.unwrap_or_default(), &written)
    }

    /// Changes the Deployment by a merge patch.
    pub async fn change(&self, what: &str, patch: Value) -> Result<()> {
        self.did(what);
        let api = self.deployments();
        api.patch(WEB, &PatchParams::default(), &Patch::Merge(&patch))
            .await
            .with_context(|| what.to_owned())?;
        Ok(())
    }

    /// Sets the number of replicas as an autoscaler does.
    pub async fn scale(&self, replicas: u32) -> Result<()> {
        self.did(&format!("scaled to {replicas}"));
        let patch = json!({ "spec": { "replicas": replicas } });
        let api = self.deployments();
        api.patch_scale(WEB, &PatchParams::default(), &Patch::Merge(&patch))
            .await
            .with_context(|| format!("scale to {replicas}"))?;
        Ok(())
    }

    /// Records an action that no watch event shows.
    pub fn did(&self, what: &str) {
        self.log.did(what);
    }

    fn note_image(&self, by: &str, object: &Deployment) -> Result<()> {
        let entries = object.metadata.managed_fields.iter().flatten();
        let entry = entries.filter(|entry| entry.subresource.is_none());
        let time = entry
            .filter(|entry| entry.manager.as_deref() == Some(by))
            .filter_map(|entry| entry.time.as_ref())
            .map(|time| time.0)
            .max()
            .with_context(|| format!("{by} owns nothing of what it wrote"))?;

        let applied = Applied {
            by: by.to_owned(),
            image: image_of(object).unwrap_or_default(),
            generation: object.metadata.generation.unwrap_or_default(),
            time,
        };
        let version = version(object.metadata.resource_version.as_deref())?;
        self.log.note(version, Raw::Applied(applied));
        Ok(())
    }

    /// Keeps new pods from becoming ready until they are released.
    pub fn hold(&self) {
        self.kubelet.set_pace(Pace::WhenTold);
    }

    /// Releases held pods to behave as their image says, and waits until they are ready.
    pub async fn let_go(&self, pods: &[Pod]) -> Result<()> {
        for pod in pods {
            self.kubelet.let_go(pod);
        }
        let names: Vec<_> = pods.iter().map(ResourceExt::name_any).collect();
        let what = format!("{names:?} to be ready");
        let is_named = |pod: &&Pod| names.contains(&pod.name_any());
        self.pods_until(&what, |pods| pods.iter().filter(is_named).all(is_ready)).await
    }

    /// Releases all held pods, and stops holding new ones.
    pub fn let_all_go(&self) {
        self.kubelet.set_pace(Pace::AtOnce);
    }

    /// Waits for `count` unready pods of an image, and returns them.
    pub async fn held(&self, tag: &str, count: usize) -> Result<Vec<Pod>> {
        let what = format!("{count} held pods of {tag}");
        let image = image(tag);
        let is_held = |pod: &Pod| has_image(pod, &image) && !is_ready(pod) && is_alive(pod);
        self.pods_until(&what, |pods| pods.iter().filter(|pod| is_held(pod)).count() == count)
            .await?;

        // The kubelet must have seen the pods before it can take instructions for them.
        for pod in self.pods()?.iter().filter(|pod| is_held(pod)) {
            let name = pod.name_any();
            self.kubelet.pod(&what, &self.namespace, |seen| seen.name_any() == name).await?;
        }
        Ok(self.pods()?.into_iter().filter(|pod| is_held(pod)).collect())
    }

    /// Changes the fate of every ready pod of an image.
    pub fn all_become(&self, tag: &str, fate: Fate) -> Result<()> {
        let image = image(tag);
        self.did(&format!("every pod of {tag}: {fate:?}"));
        for pod in self.pods()?.iter().filter(|pod| has_image(pod, &image) && is_alive(pod)) {
            self.kubelet.become_(pod, fate);
        }
        Ok(())
    }

    /// Writes a pod's status in place of the kubelet.
    pub async fn pod_status(&self, what: &str, pod: &Pod, status: Value) -> Result<()> {
        self.did(what);
        let patch = json!({ "status": status });
        let api: Api<Pod> = self.api();
        api.patch_status(&pod.name_any(), &PatchParams::default(), &Patch::Strategic(&patch))
            .await
            .with_context(|| format!("write the status of {}", pod.name_any()))?;
        Ok(())
    }

    /// The Deployment as last seen.
    pub fn deployment(&self) -> Result<Deployment> {
        self.log.deployment()
    }

    /// The pods as last seen.
    pub fn pods(&self) -> Result<Vec<Pod>> {
        self.log.pods()
    }

    pub async fn deployment_until(
        &self,
        what: &str,
        holds: impl Fn(&Deployment) -> bool,
    ) -> Result<()> {
        wait::until(what, TIMEOUT, || {
            std::future::ready(match self.log.deployment() {
                Ok(deployment) if holds(&deployment) => Ok(()),
                Ok(deployment) => Err(format!("{:?}", deployment.status)),
                Err(error) => Err(error.to_string()),
            })
        })
        .await?;
        Ok(())
    }

    pub async fn pods_until(&self, what: &str, holds: impl Fn(&[Pod]) -> bool) -> Result<()> {
        wait::until(what, TIMEOUT, || {
            std::future::ready(match self.pods() {
                Ok(pods) if holds(&pods) => Ok(()),
                Ok(pods) => Err(pods.iter().map(describe).collect::<Vec<_>>().join(", ")),
                Err(error) => Err(error.to_string()),
            })
        })
        .await?;
        Ok(())
    }

    /// Waits until all pods run the current image.
    pub async fn rolled_out(&self) -> Result<()> {
        let wanted = image_of(&self.deployment_now().await?).unwrap_or_default();
        let what = format!("{wanted} to be rolled out");
        self.deployment_until(&what, |now| {
            let replicas = now.spec.as_ref().and_then(|spec| spec.replicas).unwrap_or_default();
            let status = now.status.clone().unwrap_or_default();
            let numbers = [status.replicas, status.updated_replicas, status.available_replicas];
            image_of(now).as_ref() == Some(&wanted)
                && status.observed_generation >= now.metadata.generation
                && numbers.iter().all(|number| number.unwrap_or_default() == replicas)
        })
        .await?;
        self.pods_until(&what, |pods| {
            pods.iter().filter(|pod| is_alive(pod)).all(|pod| has_image(pod, &wanted))
        })
        .await
    }

    /// Waits until the progress deadline is exceeded.
    pub async fn given_up(&self) -> Result<()> {
        self.deployment_until("ProgressDeadlineExceeded", |now| {
            reason_of(now, "Progressing").as_deref() == Some("ProgressDeadlineExceeded")
                && is_observed(now)
        })
        .await
    }

    /// Lets time pass, to record that nothing happens.
    pub async fn pass(&self, seconds: u64) -> Result<()> {
        let start = Instant::now();
        let time = Duration::from_secs(seconds);
        wait::until("time to pass", time + TIMEOUT, || {
            let passed = start.elapsed();
            std::future::ready(if passed >= time { Ok(()) } else { Err(format!("{passed:?}")) })
        })
        .await?;
        self.log.without_gap()
    }

    /// Waits until the events stop, and returns the recording.
    pub async fn end(&self, scenario: &str, about: &str) -> Result<Recording> {
        wait::until("quiet", TIMEOUT, || {
            let last = self.log.last().unwrap_or(Timestamp::MIN);
            let quiet = Timestamp::now().duration_since(last).unsigned_abs();
            std::future::ready(if quiet >= QUIET { Ok(()) } else { Err(format!("{quiet:?}")) })
        })
        .await?;
        self.log.without_gap()?;

        self.did("nothing more happens");
        let version = self.cluster.components().version(Component::Kubernetes)?;
        let head =
            Head { scenario: scenario.to_owned(), about: about.to_owned(), kubernetes: version };
        trim(head, &self.namespace, self.log.seen())
    }

    /// Deletes everything, to free the nodes for other scenarios.
    pub async fn clear(&self) -> Result<()> {
        let namespaces: Api<Namespace> = Api::all(self.client.clone());
        namespaces
            .delete(&self.namespace, &DeleteParams::default())
            .await
            .with_context(|| format!("delete the namespace {}", self.namespace))?;

        let pods: Api<Pod> = self.api();
        wait::until("the pods to be gone", TIMEOUT, || async {
            let list =
                pods.list(&ListParams::default()).await.map_err(|error| error.to_string())?;
            let count = list.items.len();
            if count == 0 { Ok(()) } else { Err(format!("{count} pods")) }
        })
        .await?;
        Ok(())
    }

    fn deployments(&self) -> Api<Deployment> {
        self.api()
    }

    async fn deployment_now(&self) -> Result<Deployment> {
        self.deployments().get(WEB).await.context("get the Deployment")
    }
}
