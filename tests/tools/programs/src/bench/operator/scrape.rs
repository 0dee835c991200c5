//! A scrape of the metrics of a thousand targets. They have no pods, which no series depends on.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use belay_testkit::wait;

use super::scene::{Scene, Size};

const TARGETS: usize = 1000;
const SCRAPES: usize = 50;

/// The time of each request, until its whole answer is read.
pub fn scrape() -> Result<Vec<Duration>> {
    wait::block_on(async {
        let size = Size { targets: TARGETS, repositories: 1, options: Vec::new(), bake: 1 };
        let scene = Scene::with_replicas(size, 0).await?;
        let (_operator, ready) = scene.spawn_operator()?;
        scene.settled_at("1.0.0").await?;

        let url = ready.replace("/readyz", "/metrics");
        let http = reqwest::Client::new();
        let mut times = Vec::new();
        for _ in 0..SCRAPES {
            let begun = Instant::now();
            let text = http.get(&url).send().await?.error_for_status()?.text().await?;
            times.push(begun.elapsed());
            let series = text.lines().filter(|line| line.starts_with("belay_target_info{")).count();
            ensure!(series == TARGETS, "{series} targets have a series");
        }
        Ok(times)
    })?
}
