//! A control plane with many targets, a GitHub, a registry, and the operator's program beside them.

use std::{
    collections::BTreeSet,
    process::Command,
    time::{Duration, Instant},
};

use anyhow::Result;
use belay_api::{AnnotationPrefix, Release, crd};
use belay_testkit::{
    Cluster,
    cluster::Options,
    github::{GitHub, LimitSettings, NewRelease, Rights},
    objects::{ScaledObject, Workload},
    process::{Process, free_port},
    registry::Registry,
    wait,
};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use k8s_openapi::api::apps::v1::Deployment;
use kube::{
    Api, Client,
    api::{
        ApiResource, DynamicObject, GroupVersionKind, ListParams, Patch, PatchParams, PostParams,
    },
};
use serde_json::json;

use crate::bench::programs::Programs;

/// Long enough for 1,000 targets on a busy machine.
pub(super) const TIMEOUT: Duration = Duration::from_mins(10);
/// The benchmark's own concurrent requests.
pub(super) const CONCURRENCY: usize = 16;

/// The first target.
pub(super) const WEB: &str = "web-0";

pub(super) struct Size {
    pub(super) targets: usize,
    pub(super) repositories: usize,
    /// Additional options of `belay-operator run`.
    pub(super) options: Vec<String>,
    /// In seconds.
    pub(super) bake: u32,
}

pub(super) struct Scene {
    pub(super) cluster: Cluster,
    pub(super) client: Client,
    pub(super) github: GitHub,
    pub(super) registry: Registry,
    pub(super) size: Size,
    pub(super) token: tempfile::NamedTempFile,
    pub(super) namespaces: Vec<String>,
}

impl Scene {
    /// Creates targets that run `v1.0.0`, and waits for their pods. It starts no operator.
    pub(super) async fn start(size: Size) -> Result<Self> {
        Self::with_replicas(size, 1).await
    }

    pub(super) async fn with_replicas(size: Size, replicas: u32) -> Result<Self> {
        let cluster = Cluster::start(Options::default()).await?;
        cluster.apply_crds(&crd::all(&AnnotationPrefix::default())).await?;
        let registry = Registry::start(&cluster).await?;

        let github = GitHub::start().await?;
        github.set_limits(LimitSettings::default())?;
        let repos: Vec<String> = (0..size.repositories).map(repo).collect();
        for repo in &repos {
            github.create_repository(repo)?;
        }
        let token = tempfile::NamedTempFile::new()?;
        let rights = Rights::read(repos.iter().map(String::as_str));
        std::fs::write(token.path(), github.create_token("bench", &rights)?)?;

        let client = cluster.admin()?;
        let mut namespaces = Vec::new();
        for _ in 0..size.targets.div_ceil(100) {
            namespaces.push(cluster.namespace("bench").await?);
        }
        let scene = Self { cluster, client, github, registry, size, token, namespaces };

        scene.release("v1.0.0").await?;
        stream::iter(0..scene.size.targets)
            .map(|number| scene.create(number, replicas))
            .buffer_unordered(CONCURRENCY)
            .try_collect::<()>()
            .await?;
        if replicas > 0 {
            scene.complete("1.0.0").await?;
        }
        Ok(scene)
    }

    /// Pushes the images of a release of every repository, and publishes it there.
    pub(super) async fn release(&self, tag: &str) -> Result<()> {
        self.push(tag).await?;
        self.publish(tag)
    }

    pub(super) async fn push(&self, tag: &str) -> Result<()> {
        for number in 0..self.size.repositories {
            self.registry.push(&repo(number), &image_tag(tag)).await?;
        }
        Ok(())
    }

    pub(super) fn publish(&self, tag: &str) -> Result<()> {
        for number in 0..self.size.repositories {
            self.github.publish(&repo(number), NewRelease::new(tag))?;
        }
        Ok(())
    }

    async fn create(&self, number: usize, replicas: u32) -> Result<()> {
        let repo = repo(number % self.size.repositories);
        let image = format!("{}/{repo}:1.0.0", self.registry.host());
        let workload = Workload::deployment(&format!("web-{number}"))
            .replicas(replicas)
            .image("app", &image)
            .annotation("belay.dev/repo", &repo)
            .annotation("belay.dev/fail-fast", "true")
            .annotation("belay.dev/bake", &format!("{}s", self.size.bake));
        let deployment: Deployment = serde_json::from_value(workload.json().clone())?;
        // The operator may take the image over from Helm.
        let field_manager = Some("helm".to_owned());
        let installs = PostParams { field_manager, ..PostParams::default() };
        self.deployments(number).create(&installs, &deployment).await?;
        Ok(())
    }

    pub(super) fn deployments(&self, number: usize) -> Api<Deployment> {
        let namespace = &self.namespaces[number / 100];
        Api::namespaced(self.client.clone(), namespace)
    }

    pub(super) async fn all(&self) -> Result<Vec<Deployment>> {
        let api: Api<Deployment> = Api::all(self.client.clone());
        Ok(api.list(&ListParams::default()).await?.items)
    }

    /// Waits until every Deployment runs an image tag and is complete.
    pub(super) async fn complete(&self, tag: &str) -> Result<Instant> {
        wait::until(&format!("{} Deployments of {tag}", self.size.targets), TIMEOUT, || async {
            let all = self.all().await.map_err(|error| format!("{error:#}"))?;
            let done = all.iter().filter(|deployment| is_complete(deployment, tag)).count();
            if done == self.size.targets { Ok(Instant::now()) } else { Err(format!("{done}")) }
        })
        .await
        .map_err(Into::into)
    }

    /// Waits until a Deployment's image has this tag, complete or not.
    pub(super) async fn runs(&self, tag: &str) -> Result<Instant> {
        wait::until(&format!("an image with the tag {tag}"), TIMEOUT, || async {
            let all = self.all().await.map_err(|error| format!("{error:#}"))?;
            let runs = all.iter().any(|deployment| has_tag(deployment, tag));
            if runs { Ok(Instant::now()) } else { Err("another one".to_owned()) }
        })
        .await
        .map_err(Into::into)
    }

    /// Waits until the Releases of a tag are healthy on every target.
    pub(super) async fn healthy(&self, tag: &str) -> Result<Instant> {
        let api: Api<Release> = Api::all(self.client.clone());
        wait::until(&format!("{} healthy Releases", self.size.targets), TIMEOUT, || async {
            let all = api.list(&ListParams::default()).await.map_err(|error| error.to_string())?;
            let of_tag = all.items.iter().filter(|release| {
                release.config().revisions.iter().any(|revision| revision.id == tag)
            });
            let healthy: BTreeSet<_> = of_tag
                .filter(|release| {
                    let mut conditions =
                        release.status.iter().flat_map(|status| &status.conditions);
                    conditions
                        .any(|condition| condition.type_ == "Healthy" && condition.status == "True")
                })
                .map(|release| (release.metadata.namespace.clone(), release.metadata.name.clone()))
                .collect();
            let count = healthy.len();
            if count == self.size.targets { Ok(Instant::now()) } else { Err(format!("{count}")) }
        })
        .await
        .map_err(Into::into)
    }

    /// Waits until every target is ready on this tag and nothing was written for a while. It lists
    /// no Releases, of which there may be many.
    pub(super) async fn settled_at(&self, image_tag: &str) -> Result<()> {
        let api: Api<belay_api::ReleaseTarget> = Api::all(self.client.clone());
        let mut samples = tokio::time::interval(Duration::from_secs(4));
        let mut written = 0.0;
        let begun = Instant::now();
        samples.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            samples.tick().await;
            let all = api.list(&ListParams::default()).await?;
            let conditions = all
                .iter()
                .filter_map(|target| target.status.as_ref())
                .filter(|status| {
                    status
                        .current
                        .as_ref()
                        .is_some_and(|current| current.tag.as_deref() == Some(image_tag))
                })
                .flat_map(|status| &status.conditions);
            let ready = conditions
                .filter(|condition| condition.type_ == "Ready" && condition.status == "True")
                .count();

            let before =
                std::mem::replace(&mut written, super::counts::writes(&self.client).await?);
            if ready == self.size.targets && written <= before {
                return Ok(());
            }
            anyhow::ensure!(
                begun.elapsed() < TIMEOUT,
                "only {ready} targets are ready, or writes go on"
            );
        }
    }

    /// Sets an annotation of the first target, or removes it.
    pub(super) async fn annotate(&self, key: &str, value: Option<&str>) -> Result<()> {
        let patch = json!({ "metadata": { "annotations": { format!("belay.dev/{key}"): value } } });
        let api = self.deployments(0);
        api.patch(WEB, &PatchParams::default(), &Patch::Merge(patch)).await?;
        Ok(())
    }

    /// Sets annotations of any target.
    pub(super) async fn annotate_target(
        &self,
        number: usize,
        annotations: &serde_json::Value,
    ) -> Result<()> {
        let patch = Patch::Merge(json!({ "metadata": { "annotations": annotations } }));
        let name = format!("web-{number}");
        self.deployments(number).patch(&name, &PatchParams::default(), &patch).await?;
        Ok(())
    }

    fn scaled_object_api(&self) -> Api<DynamicObject> {
        let kind = GroupVersionKind::gvk("keda.sh", "v1alpha1", "ScaledObject");
        let kind = ApiResource::from_gvk(&kind);
        Api::namespaced_with(self.client.clone(), &self.namespaces[0], &kind)
    }

    /// Creates ScaledObjects. The first one scales the first target.
    pub(super) async fn scaled_objects(&self, count: usize) -> Result<()> {
        let api = &self.scaled_object_api();
        stream::iter(0..count)
            .map(|number| async move {
                let object = ScaledObject::of(&format!("web-{number}"));
                let params = PatchParams::apply("bench");
                api.patch(object.name(), &params, &Patch::Apply(object.json())).await
            })
            .buffer_unordered(CONCURRENCY)
            .try_for_each(|_| std::future::ready(Ok(())))
            .await?;
        Ok(())
    }

    /// Waits until KEDA has made the HPA of the first target.
    pub(super) async fn scaled(&self) -> Result<()> {
        let api = self.scaled_object_api();
        wait::until("KEDA to have made an HPA", TIMEOUT, || async {
            let object = api.get(WEB).await.map_err(|error| error.to_string())?;
            let name = object.data.pointer("/status/hpaName").and_then(|name| name.as_str());
            name.map(drop).ok_or_else(|| object.data["status"].to_string())
        })
        .await
        .map_err(Into::into)
    }

    /// Waits until there is a Release of a tag.
    pub(super) async fn begins(&self, tag: &str) -> Result<Instant> {
        let api: Api<Release> = Api::all(self.client.clone());
        wait::until(&format!("a Release of {tag}"), TIMEOUT, || async {
            let all = api.list(&ListParams::default()).await.map_err(|error| error.to_string())?;
            let is_of_tag = |release: &Release| {
                release.config().revisions.iter().any(|revision| revision.id == tag)
            };
            if all.items.iter().any(is_of_tag) {
                Ok(Instant::now())
            } else {
                Err("none".to_owned())
            }
        })
        .await
        .map_err(Into::into)
    }

    /// Starts the program, and returns it with the URL of its readiness probe.
    pub(super) fn spawn_operator(&self) -> Result<(Process, String)> {
        let health = free_port()?;
        let admin = free_port()?;
        let kubeconfig = self.cluster.write_kubeconfig("operator", self.cluster.admin_access())?;
        let mut command = Command::new(Programs::find()?.path("belay-operator")?);
        command
            .env("KUBECONFIG", kubeconfig)
            .args(["run", "--namespace", &self.namespaces[0]])
            .args(["--github-url", self.github.base_url()])
            .arg("--github-token-file")
            .arg(self.token.path())
            .args(["--allow-host", &format!("http://{}", self.registry.host())])
            .args(["--health-bind", &format!("127.0.0.1:{health}")])
            .args(["--admin-bind", &format!("127.0.0.1:{admin}")])
            .args(&self.size.options);
        let process = self.cluster.run().spawn("belay-operator", command)?;
        Ok((process, format!("http://127.0.0.1:{health}/readyz")))
    }

    /// Starts the program; returns it once it is ready, with the time that took.
    pub(super) async fn operator(&self) -> Result<(Process, Duration)> {
        let http = reqwest::Client::new();
        let begun = Instant::now();
        let (process, url) = self.spawn_operator()?;
        process
            .ready(TIMEOUT, || async {
                let answer = http.get(&url).send().await.map_err(|error| error.to_string())?;
                if answer.status().is_success() {
                    return Ok(());
                }
                Err(answer.text().await.unwrap_or_default())
            })
            .await?;
        Ok((process, begun.elapsed()))
    }
}

pub(super) fn has_tag(deployment: &Deployment, tag: &str) -> bool {
    let spec = deployment.spec.as_ref();
    let pod = spec.and_then(|spec| spec.template.spec.as_ref());
    let image = pod.and_then(|pod| pod.containers.first()?.image.as_deref());
    image.is_some_and(|image| image.ends_with(&format!(":{tag}")))
}

pub(super) fn is_complete(deployment: &Deployment, tag: &str) -> bool {
    let status = deployment.status.clone().unwrap_or_default();
    has_tag(deployment, tag)
        && status.observed_generation >= deployment.metadata.generation
        && status.updated_replicas == Some(1)
        && status.replicas == Some(1)
        && status.available_replicas == Some(1)
}

pub(super) fn repo(number: usize) -> String {
    format!("acme/web-{number}")
}

fn image_tag(tag: &str) -> String {
    tag.trim_start_matches('v').replace('+', "_")
}
