//! Checks that `-o json` still has every key that a released version printed.
//!
//! `tests/compatibility/json-keys.txt` lists them. The keys of ReleaseTargets, Releases and
//! Rollbacks are those of the CRDs, which `names.txt` beside it covers.

use std::{collections::BTreeSet, env, fs};

use anyhow::{Result, ensure};
use belay_suite::helms::{Major, suite};
use belay_testkit::{
    cluster::{Options, PrivateCluster},
    objects::Workload,
};
use k8s_openapi::api::apps::v1::Deployment;
use kube::{
    Api,
    api::{Patch, PatchParams, PostParams},
};
use serde_json::{Value, json};

use crate::{helms, outdated, run::Cli, scene::Scene, status::healthy};

/// Adds a line such as `why .links[].name` for each key.
fn add_keys(path: &str, value: &Value, keys: &mut BTreeSet<String>) {
    for (key, inner) in value.as_object().into_iter().flatten() {
        let path = format!("{path}.{key}");
        add_keys(&path, inner, keys);
        keys.insert(path);
    }
    for item in value.as_array().into_iter().flatten() {
        add_keys(&format!("{path}[]"), item, keys);
    }
}

async fn of_a_helm_release() -> Result<Vec<(&'static str, Value)>> {
    let scene = helms::Scene::new().await?;
    scene.helm(Major::Four, "install", "--set image.tag=1.0.0").await?.ok()?;
    scene.roll("1.1.0").await?;
    scene.target().await?;
    let run = async |words: &str| -> Result<Value> {
        let words: Vec<_> = words.split(' ').chain(["-o", "json"]).collect();
        let ran = Cli::new(scene.cluster, &scene.namespace, &words).run().await;
        // `doctor` also prints its report if it has found an error.
        Ok(serde_json::from_str(&ran.stdout)?)
    };

    let chart = run("status web").await?["status"]["chart"].take();
    let mut reports = vec![("status", json!({ "status": { "chart": chart } }))];
    for (name, words) in [
        ("doctor", "doctor web"),
        ("owners", "owners web"),
        ("owners --path", "owners web --path image"),
    ] {
        reports.push((name, run(words).await?));
    }

    let scale = Patch::Merge(json!({ "spec": { "replicas": 7 } }));
    scene.deployments()?.patch("web", &PatchParams::default(), &scale).await?;
    reports.push(("doctor", run("doctor --release web").await?));
    Ok(reports)
}

async fn of_a_history() -> Result<Vec<(&'static str, Value)>> {
    let scene = Scene::new("keys").await?;
    healthy(&scene).await?;
    let shell = scene.shell()?;
    Ok(vec![
        ("why", shell.run("why web -o json").await?.json()?),
        ("history", shell.run("history -o json").await?.json()?),
    ])
}

/// Other tests install operators, or none, so this has a cluster of its own.
async fn of_an_installation() -> Result<Value> {
    let private = PrivateCluster::start(Options::server_alone()).await?;
    let namespace = private.cluster.namespace("keys").await?;
    let mut operator = Workload::deployment("belay").image("app", "belay:0.3.0").json().clone();
    operator["metadata"]["labels"] = json!({ "app.kubernetes.io/name": "belay" });
    let api = Api::<Deployment>::namespaced(private.cluster.admin()?, &namespace);
    api.create(&PostParams::default(), &serde_json::from_value(operator)?).await?;

    Cli::new(private.cluster, &namespace, &["version", "-o", "json"]).run().await.json()
}

#[tokio::test(flavor = "multi_thread")]
async fn no_released_key_is_gone() -> Result<()> {
    let mut reports = [of_a_helm_release().await?, of_a_history().await?].concat();
    reports.push(("outdated", outdated::json_report().await?));
    reports.push(("version", of_an_installation().await?));

    let mut printed = BTreeSet::new();
    for (command, report) in reports {
        add_keys(&format!("{command} "), &report, &mut printed);
    }

    let file = suite("../compatibility/json-keys.txt");
    let released = fs::read_to_string(&file)?;
    let gone: Vec<_> = released.lines().filter(|key| !printed.contains(*key)).collect();
    ensure!(gone.is_empty(), "scripts read these keys, so keep them: {gone:#?}");

    if env::var_os("BELAY_RECORD").is_some() {
        fs::write(&file, Vec::from_iter(printed).join("\n") + "\n")?;
    }
    Ok(())
}
