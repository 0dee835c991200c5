//! What one release to many targets costs. They have no pods, so that only the operator works.

use std::{sync::OnceLock, time::Duration};

use anyhow::Result;
use belay_testkit::wait;
use serde_json::json;

use super::{
    counts::{operator_requests, ticks},
    history,
    moves::size,
    once,
    scene::{Scene, Size},
};

/// What the operator spends on each target, from the publication until all are at rest.
struct UpdateCost {
    cpu: Duration,
    requests: f64,
}

/// The CPU time of an update, when one release reaches 50 targets.
pub fn update_cpu() -> Result<Vec<Duration>> {
    Ok(vec![fifty_updates()?.cpu])
}

/// The requests to the API server for each of those updates.
pub fn update_requests() -> Result<Vec<f64>> {
    Ok(vec![fifty_updates()?.requests])
}

/// The CPU time of an update, when one release reaches this many targets.
pub fn release_cpu(targets: usize, is_group: bool) -> Result<Vec<Duration>> {
    let model = history::model()?;
    let cost = wait::block_on(measure(targets, is_group, model))??;
    Ok(vec![cost.cpu])
}

fn fifty_updates() -> Result<&'static UpdateCost> {
    static RUN: OnceLock<Result<UpdateCost, String>> = OnceLock::new();
    let is_group = false;
    once(&RUN, measure(50, is_group, history::model()?))
}

/// Publishes one release for targets with 30 Releases each.
async fn measure(targets: usize, is_group: bool, model: &str) -> Result<UpdateCost> {
    let size = Size { repositories: 1, ..size(targets, &["--poll-interval", "2s"]) };
    let scene = Scene::with_replicas(size, 0).await?;
    history::fill(&scene, model).await?;
    if is_group {
        for number in 0..targets {
            scene.annotate_target(number, &json!({ "belay.dev/group": "all" })).await?;
        }
    }
    let (operator, _) = scene.operator().await?;
    scene.settled_at("1.0.0").await?;

    let requests_before = operator_requests(&scene.client).await?;
    let ticks_before = ticks(operator.id())?;
    scene.release("v1.1.0").await?;
    scene.settled_at("1.1.0").await?;
    let cpu = Duration::from_secs_f64((ticks(operator.id())? - ticks_before) / 100.0);
    let requests = operator_requests(&scene.client).await? - requests_before;

    let updates = u32::try_from(targets)?;
    Ok(UpdateCost { cpu: cpu / updates, requests: requests / f64::from(updates) })
}
