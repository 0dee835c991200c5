//! What groups cost at rest: 1,000 targets in groups of five.

use anyhow::Result;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use k8s_openapi::api::apps::v1::Deployment;
use kube::{
    Api, ResourceExt as _,
    api::{Patch, PatchParams},
};
use serde_json::json;

use super::{
    counts::writes,
    pauses::memory_after_start,
    scene::{CONCURRENCY, Scene},
};

const MEMBERS: usize = 5;

/// Puts the scene's targets into groups. Returns the resident memory and the writes of a restarted
/// operator, other than those to its Lease.
pub(super) async fn measure(scene: &mut Scene) -> Result<(f64, f64)> {
    scene.size.options.push("--migrations".to_owned());
    let scene = &*scene;
    // The list is sorted by namespace, and each namespace has a multiple of five.
    stream::iter(scene.all().await?.into_iter().enumerate())
        .map(|(number, deployment)| join(scene, deployment, number / MEMBERS))
        .buffer_unordered(CONCURRENCY)
        .try_collect::<()>()
        .await?;
    settle(scene).await?;

    let before = writes(&scene.client).await?;
    let memory = memory_after_start(scene).await?.at_rest;
    Ok((memory, writes(&scene.client).await? - before))
}

async fn settle(scene: &Scene) -> Result<()> {
    let _operator = scene.operator().await?;
    scene.settled_at("1.0.0").await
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
