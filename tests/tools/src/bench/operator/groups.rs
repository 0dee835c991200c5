//! What groups cost at rest: 1,000 targets in groups of five.

use std::sync::OnceLock;

use anyhow::{Result, anyhow};
use belay_testkit::wait;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use k8s_openapi::api::apps::v1::Deployment;
use kube::{
    Api, ResourceExt as _,
    api::{Patch, PatchParams},
};
use serde_json::json;

use super::{
    counts::writes,
    moves::size,
    pauses::at_rest,
    scene::{AT_ONCE, Scene, Size},
};

const TARGETS: usize = 1_000;
const MEMBERS: usize = 5;

/// The resident memory that groups add, in bytes.
pub fn groups_memory() -> Result<Vec<f64>> {
    Ok(vec![run()?.0])
}

/// Writes of a restarted operator, other than those to its Lease.
pub fn groups_writes() -> Result<Vec<f64>> {
    Ok(vec![run()?.1])
}

/// Both figures come from one run.
fn run() -> Result<(f64, f64)> {
    static RUN: OnceLock<Result<(f64, f64), String>> = OnceLock::new();
    let run = RUN.get_or_init(|| {
        let run = wait::block_on(measure());
        run.map_err(anyhow::Error::from).and_then(|run| run).map_err(|error| format!("{error:#}"))
    });
    run.clone().map_err(|error| anyhow!(error))
}

async fn measure() -> Result<(f64, f64)> {
    let scene = Scene::start(Size { repositories: 1, ..size(TARGETS, &["--migrations"]) }).await?;
    settle(&scene).await?;
    let without = at_rest(&scene).await?;
    // The list is sorted by namespace, and each namespace has a multiple of five.
    stream::iter(scene.all().await?.into_iter().enumerate())
        .map(|(number, deployment)| join(&scene, deployment, number / MEMBERS))
        .buffer_unordered(AT_ONCE)
        .try_collect::<()>()
        .await?;
    settle(&scene).await?;
    let before = writes(&scene.client).await?;
    let with = at_rest(&scene).await?;
    Ok((with - without, writes(&scene.client).await? - before))
}

async fn settle(scene: &Scene) -> Result<()> {
    let _operator = scene.operator().await?;
    scene.settled().await
}

async fn join(scene: &Scene, deployment: Deployment, group: usize) -> Result<()> {
    let annotations =
        json!({ "belay.dev/group": format!("app-{group}"), "belay.dev/before": "migrate" });
    let patch = Patch::Merge(json!({ "metadata": { "annotations": annotations } }));
    let namespace = deployment.namespace().unwrap_or_default();
    let api: Api<Deployment> = Api::namespaced(scene.client.clone(), &namespace);
    api.patch(&deployment.name_any(), &PatchParams::default(), &patch).await?;
    Ok(())
}
