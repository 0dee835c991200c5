//! The CPU time of one release to many targets. They have no pods, so that only the operator works.

use serde_json::json;
use std::time::Duration;

use anyhow::Result;
use belay_testkit::wait;

use super::{
    counts::ticks,
    history,
    moves::size,
    scene::{Scene, Size},
};

/// CPU time for each of `targets` targets with 30 Releases, from the publication until all are at
/// rest.
pub fn release_cpu(targets: usize, is_group: bool) -> Result<Vec<Duration>> {
    let model = history::model()?;
    wait::block_on(async {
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

        let before = ticks(operator.id())?;
        scene.release("v1.1.0").await?;
        scene.settled_at("1.1.0").await?;
        let total = Duration::from_secs_f64((ticks(operator.id())? - before) / 100.0);
        Ok(vec![total / u32::try_from(targets)?])
    })?
}
