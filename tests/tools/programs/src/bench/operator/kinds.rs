//! What it costs to watch StatefulSets and CronJobs too, as the chart does by default.

use anyhow::Result;
use belay_testkit::wait;

use super::{moves::size, pauses::memory_after_start, scene::Scene};

/// The memory that two more kinds add to an operator at rest, in bytes.
pub fn kinds_memory() -> Result<Vec<f64>> {
    wait::block_on(async {
        let mut scene = Scene::start(size(1, &[])).await?;
        let (first, _) = scene.operator().await?;
        scene.healthy("v1.0.0").await?;
        drop(first);

        let one_kind = memory_after_start(&scene).await?.at_rest;
        scene.size.options.push("--kinds=Deployment,StatefulSet,CronJob".to_owned());
        let all_kinds = memory_after_start(&scene).await?.at_rest;
        Ok(vec![(all_kinds - one_kind).max(0.0)])
    })?
}
