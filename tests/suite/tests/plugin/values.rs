//! `values` on the records of both Helms. Helm itself renders the result.

use std::{collections::BTreeSet, fs, path::Path};

use anyhow::Result;
use belay_suite::helms::{self, Major};
use k8s_openapi::api::apps::v1::Deployment;
use kube::{
    Api,
    api::{Patch, PatchParams},
};
use kubectl_release::Exit;
use rstest::rstest;
use serde_json::json;

use crate::{
    run::Cli,
    scene::{APP, Scene, activation, condition},
    shown::has,
};

/// The workloads of the chart `versions`, each with the image that it is updated to.
const RUNNING: [(&str, &str); 9] = [
    ("api", "service:3.1.0"),
    ("flavoured", "files:1.2.0-alpine"),
    ("mail", "mail:0.10"),
    ("pinned", "board:1.3.0"),
    ("prefixed", "proxy:v1.4.0"),
    ("search", "service:3.2.0"),
    ("web", "web:1.10"),
    ("whole", "report:1.5.0"),
    ("worker", "web:1.6.0"),
];

const FILE: &str = "# Production\nimage:\n  tag: 1.0.0 # first install\npassword: hunter2\n";

async fn helm(scene: &Scene, major: Major, verb: &str, file: &Path) -> Result<String> {
    let state = scene.cluster.run().folder().join(&scene.namespace).join("state");
    let tool = helms::helm(scene.cluster, major, &state).await?;
    let tool = tool.args([verb, "shop"]).arg(helms::suite("charts/versions"));
    Ok(tool.args(["-n", &scene.namespace, "-f"]).arg(file).ok().await?)
}

/// Leaves a workload, its Release and its ReleaseTarget as the operator does after an update.
async fn update(scene: &Scene, name: &str, image: &str) -> Result<()> {
    let containers = json!([{ "name": APP, "image": image }]);
    let patch = json!({ "spec": { "template": { "spec": { "containers": containers } } } });
    let deployments: Api<Deployment> = Api::namespaced(scene.client.clone(), &scene.namespace);
    deployments.patch(name, &PatchParams::default(), &Patch::Strategic(patch)).await?;

    let status = json!({
        "images": [{ "container": APP, "asked": image }],
        "activations": [activation(60, None, "registry", Some("Healthy"))?],
    });
    let release = scene.release(name, "2.0.0", status).await?;
    scene.target(name, json!({ "containers": [APP], "active": release })).await
}

fn images(manifests: &str) -> BTreeSet<&str> {
    let lines = manifests.lines().map(str::trim);
    lines.filter_map(|line| line.strip_prefix("image: registry.example/")).collect()
}

#[rstest]
#[tokio::test(flavor = "multi_thread")]
async fn plain_helm_renders_the_running_images_from_the_written_values(
    #[values(Major::Three, Major::Four)] major: Major,
) -> Result<()> {
    let scene = Scene::new("values").await?;
    let folder = tempfile::tempdir()?;
    let file = folder.path().join("values.yaml");
    fs::write(&file, FILE)?;
    helm(&scene, major, "install", &file).await?;
    let name = file.display().to_string();
    let run = |words: &[&str]| {
        Cli::new(scene.cluster, &scene.namespace, &[&["values", "shop"], words].concat()).run()
    };
    has(&run(&[]).await.stderr, &["Belay updates no workload of the Helm release shop"])?;

    for (workload, image) in RUNNING {
        // The values have no digest, so they get none.
        let digest =
            if workload == "pinned" { format!("@sha256:{:064}", 1) } else { String::new() };
        update(&scene, workload, &format!("registry.example/{image}{digest}")).await?;
    }
    let running = BTreeSet::from(RUNNING.map(|(_, image)| image));

    let diff = run(&["-f", &name]).await.ok()?;
    has(&diff, &["-  tag: 1.0.0 # first install", "+  tag: \"1.10\" # first install"])?;
    assert!(!diff.contains("hunter2"), "{diff}");
    assert_eq!(run(&["-f", &name, "--check"]).await.ended(Exit::Bad)?, diff);
    assert_eq!(fs::read_to_string(&file)?, FILE);

    run(&["-f", &name, "--write"]).await.ok()?;
    assert_eq!(images(&helm(&scene, major, "template", &file).await?), running);
    assert_eq!(run(&["-f", &name, "--check"]).await.ok()?, "");

    let printed = run(&[]).await;
    has(&printed.stderr, &["appVersion"])?;
    fs::write(&file, printed.ok()?)?;
    assert_eq!(images(&helm(&scene, major, "template", &file).await?), running);

    let crashing = json!({ "conditions": [condition("CrashLoop", "True", "CrashLoop", "", 1)?] });
    scene.patch_target("web", json!({}), json!({ "status": crashing })).await?;
    fs::write(&file, FILE)?;
    let partial = run(&["-f", &name, "--write"]).await;
    has(&partial.stderr, &["the keys of web are left as they are: web:1.10 was healthy once"])?;
    partial.ended(Exit::Bad)?;
    has(&fs::read_to_string(&file)?, &[FILE, "1.6.0"])
}
