//! What `belay` lets pass, the guard never refuses: in every mode, and wherever the settings are.
//!
//! One release has a workload for each mode and place, so that one upgrade plays them all. The test
//! writes the operator's update itself.

use std::{fs, process::Stdio};

use anyhow::{Context as _, Result, ensure};
use belay_components::Binary;
use belay_suite::{
    guard::MESSAGE,
    helms::{self, Major, OPERATOR},
    operator::Bed,
};
use belay_testkit::tool::Finished;
use k8s_openapi::api::apps::v1::Deployment;
use kube::{
    Api,
    api::{Patch, PatchParams},
};
use rstest::rstest;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::guard::{BELAY_TIMEOUT, guarded};

const APPLY: &str = "apply --validate=false --openapi-patch=false -f-";
const MODES: [&str; 3] = ["apply", "manual", "observe"];
const PLACES: [&str; 3] = ["workload", "pods", "kubectl"];

/// What the manifests say. `*` in an image stands for the workload's name.
#[derive(Debug, Clone, Copy)]
struct Manifests {
    image: &'static str,
    sidecar: &'static str,
    is_followed: bool,
    /// The setting `container`.
    container: Option<&'static str>,
}

const FIRST: Manifests = Manifests {
    image: "a.example/*:1.0.0",
    sidecar: "proxy:1",
    is_followed: true,
    container: None,
};
const UPDATE: &str = "a.example/*:1.1.0";
const HIGHER: Manifests = Manifests { image: "a.example/*:2.0.0", ..FIRST };
const MIRROR: Manifests = Manifests { image: "b.example/*:1.0.0", ..FIRST };
const RENAMED: Manifests = Manifests { image: "a.example/new-*:0.1.0", ..FIRST };
const LEFT: Manifests = Manifests { is_followed: false, ..FIRST };

/// Each row has the new manifests, `belay`'s option, and the image that then runs.
const CHANGES: [(Manifests, Option<&str>, &str); 7] = [
    (Manifests { sidecar: "proxy:2", ..FIRST }, None, UPDATE),
    (HIGHER, Some("--accept-image"), HIGHER.image),
    (MIRROR, Some("--accept-repository"), MIRROR.image),
    (RENAMED, Some("--accept-repository"), RENAMED.image),
    (Manifests { container: Some("sidecar"), ..HIGHER }, None, HIGHER.image),
    (Manifests { is_followed: false, ..HIGHER }, None, HIGHER.image),
    (LEFT, Some("--accept-image"), LEFT.image),
];

struct Team<'a> {
    bed: &'a Bed,
    /// Without a Helm, the team applies plain manifests.
    major: Option<Major>,
    release: String,
    chart: TempDir,
    state: TempDir,
}

impl Team<'_> {
    /// The name, the mode and the place of the settings of each workload.
    fn workloads(&self) -> impl Iterator<Item = (String, &'static str, &'static str)> {
        let name = |mode, place| format!("{}-{mode}-{place}", self.release);
        MODES.into_iter().flat_map(move |mode| PLACES.map(|place| (name(mode, place), mode, place)))
    }

    async fn kubectl(&self, words: &str, input: String) -> Result<Finished> {
        let kubectl = self.bed.world.cluster.tool(Binary::Kubectl)?.args(words.split(' '));
        Ok(kubectl.args(["-n", &self.bed.namespace]).input(input).run().await?)
    }

    async fn helm(&self, major: Major, words: &str) -> Result<Finished> {
        let helm = helms::helm(self.bed.world.cluster, major, self.state.path()).await?;
        let helm = helm.env("BELAY_TIMEOUT", BELAY_TIMEOUT).current_dir(self.chart.path());
        // The API server reports a conflict before it asks the guard.
        let force = (major == Major::Four).then_some("--force-conflicts");
        let helm = helm.args(words.split_whitespace()).args(force);
        Ok(helm.args(["-n", &self.bed.namespace]).run().await?)
    }

    /// Deploys the manifests through `belay` with these options, or without it.
    async fn deploy(&self, manifests: Manifests, options: Option<&[&str]>) -> Result<Finished> {
        let file = self.chart.path().join("templates/all.yaml");
        let text = self.render(manifests);
        fs::write(&file, &text)?;

        if let Some(major) = self.major {
            let flags = options.map(|options| {
                let flags = options.iter().map(|option| format!(" --post-renderer-args={option}"));
                format!("--post-renderer belay{}", flags.collect::<String>())
            });
            let flags = flags.unwrap_or_default();
            let upgrade = "upgrade --install --disable-openapi-validation";
            return self.helm(major, &format!("{upgrade} {} . {flags}", self.release)).await;
        }
        let Some(options) = options else {
            return self.kubectl(APPLY, text).await;
        };

        let mut belay = tokio::process::Command::new(helms::belay()?);
        belay.args(options).args(["-n", &self.bed.namespace, "--timeout", BELAY_TIMEOUT]);
        belay.arg("--kubeconfig").arg(self.bed.world.cluster.admin_kubeconfig());
        belay.stdin(fs::File::open(file)?).stdout(Stdio::piped()).stderr(Stdio::piped());
        let ended = belay.spawn()?.wait_with_output().await?;
        ensure!(ended.status.success(), "{}", String::from_utf8_lossy(&ended.stderr));
        self.kubectl(APPLY, String::from_utf8(ended.stdout)?).await
    }

    fn render(&self, manifests: Manifests) -> String {
        let documents = self.workloads().map(|(name, mode, place)| {
            let at = |wanted| if place == wanted { settings(manifests, mode) } else { json!({}) };
            let containers = json!([
                { "name": "app", "image": manifests.image.replace('*', &name) },
                { "name": "sidecar", "image": manifests.sidecar },
            ]);
            let mut workload = deployment(&name, &at("workload"), &containers);
            workload["spec"]["replicas"] = 0.into();
            workload["spec"]["selector"] = json!({ "matchLabels": { "app": name } });
            workload["spec"]["template"]["metadata"] =
                json!({ "labels": { "app": name }, "annotations": at("pods") });
            workload
        });
        let texts = documents.filter_map(|document| serde_yaml::to_string(&document).ok());
        texts.collect::<Vec<_>>().join("---\n")
    }

    /// Sets the settings that are in no manifest, and removes those that `manifests` lack.
    async fn annotate(&self, manifests: Manifests) -> Result<()> {
        let by_hand = self.workloads().filter(|(.., place)| *place == "kubectl");
        let documents = by_hand.map(|(name, mode, _)| {
            let metadata = json!({ "name": name, "annotations": settings(manifests, mode) });
            json!({ "apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata })
        });
        self.apply_as("kubectl-annotate", documents).await
    }

    async fn update(&self) -> Result<()> {
        let documents = self.workloads().map(|(name, ..)| {
            let annotations = json!({ "belay.dev/release": "r", "belay.dev/followed": "app" });
            let containers = json!([{ "name": "app", "image": UPDATE.replace('*', &name) }]);
            deployment(&name, &annotations, &containers)
        });
        self.apply_as(OPERATOR, documents).await
    }

    /// kubectl would also hand the fields of its client-side apply to this manager.
    async fn apply_as(&self, manager: &str, documents: impl Iterator<Item = Value>) -> Result<()> {
        let api: Api<Deployment> = Api::namespaced(self.bed.client.clone(), &self.bed.namespace);
        let params = PatchParams::apply(manager).force();
        for document in documents {
            let name = document["metadata"]["name"].as_str().context("no name")?;
            api.patch(name, &params, &Patch::Apply(&document)).await?;
        }
        Ok(())
    }

    async fn runs(&self, image: &str) -> Result<()> {
        let (names, expected): (Vec<_>, Vec<_>) =
            self.workloads().map(|(name, ..)| (name.clone(), image.replace('*', &name))).unzip();
        let path = "{.items[*].spec.template.spec.containers[0].image}";
        let words = format!("get deployments {} -o=jsonpath={path}", names.join(" "));
        let live = self.kubectl(&words, String::new()).await?.ok()?;
        ensure!(live == expected.join(" "), "these images run: {live}");
        Ok(())
    }

    async fn play(&self, next: Manifests, option: Option<&str>, image: &str) -> Result<()> {
        fs::create_dir(self.chart.path().join("templates"))?;
        let description = "{apiVersion: v2, name: all, version: 1.0.0}";
        fs::write(self.chart.path().join("Chart.yaml"), description)?;
        self.deploy(FIRST, Some(&[])).await?.ok()?;
        self.annotate(FIRST).await?;
        self.update().await?;

        self.annotate(next).await?;
        self.deploy(next, Some(option.as_slice())).await?.ok()?;
        self.runs(image).await?;

        if let Some(major) = self.major {
            self.helm(major, &format!("rollback {}", self.release)).await?.ok()?;
        }
        Ok(())
    }
}

fn settings(manifests: Manifests, mode: &str) -> Value {
    if !manifests.is_followed {
        return json!({});
    }
    let mut settings = json!({ "belay.dev/repo": "acme/web", "belay.dev/mode": mode });
    if let Some(container) = manifests.container {
        settings["belay.dev/container"] = container.into();
    }
    settings
}

fn deployment(name: &str, annotations: &Value, containers: &Value) -> Value {
    json!({
        "apiVersion": "apps/v1", "kind": "Deployment",
        "metadata": { "name": name, "annotations": annotations },
        "spec": { "template": { "spec": { "containers": containers } } },
    })
}

#[rstest]
#[case::exhaustive_helm_3(Some(Major::Three))]
#[case::helm_4(Some(Major::Four))]
#[case::pipe(None)]
#[tokio::test]
async fn what_belay_lets_pass_is_never_refused(#[case] major: Option<Major>) -> Result<()> {
    let bed = guarded("deny").await?;
    for (number, (next, option, image)) in CHANGES.into_iter().enumerate() {
        let release = format!("r{number}");
        let team =
            Team { bed: &bed, major, release, chart: TempDir::new()?, state: TempDir::new()? };
        team.play(next, option, image).await.with_context(|| format!("{next:?} {option:?}"))?;

        // The guard does watch each of these workloads.
        if number == 0 {
            team.update().await?;
            let forgotten = team.deploy(HIGHER, None).await?;
            ensure!(forgotten.stderr.contains(MESSAGE), "{forgotten:?}");
            team.runs(UPDATE).await?;
        }
    }
    Ok(())
}
