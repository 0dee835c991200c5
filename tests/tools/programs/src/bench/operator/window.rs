//! A thousand targets that wait for one window.

use std::{sync::OnceLock, time::Duration};

use anyhow::{Result, ensure};
use belay_testkit::wait;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use jiff::{SignedDuration, Timestamp, Unit};
use serde_json::json;

use super::{
    counts::writes,
    moves::size,
    once,
    scene::{CONCURRENCY, Scene, Size, TIMEOUT, has_tag, is_complete},
};

const TARGETS: usize = 1000;
/// Enough to adopt all targets and to store their next Releases.
const LEAD: SignedDuration = SignedDuration::from_mins(6);
const MIN_WAIT: SignedDuration = SignedDuration::from_secs(30);
/// Rollouts are counted until so many targets have moved.
const MOVED: usize = 100;

struct Window {
    writes: f64,
    start: Duration,
    rollouts: f64,
}

fn window() -> Result<&'static Window> {
    static RUN: OnceLock<Result<Window, String>> = OnceLock::new();
    once(&RUN, measure())
}

async fn measure() -> Result<Window> {
    let size = Size { repositories: 1, ..size(TARGETS, &["--poll-interval", "2s"]) };
    let scene = Scene::start(size).await?;
    let opens = (Timestamp::now() + LEAD).round(Unit::Minute)?;
    let [from, to] = [opens, opens + SignedDuration::from_hours(1)].map(|time| time.strftime("%R"));
    let annotation = json!({ "belay.dev/window": format!("{from}-{to} UTC") });
    stream::iter(0..TARGETS)
        .map(|number| scene.annotate_target(number, &annotation))
        .buffer_unordered(CONCURRENCY)
        .try_collect::<()>()
        .await?;

    scene.release("v1.1.0").await?;
    let _operator = scene.operator().await?;
    scene.settled_at("1.0.0").await?;
    ensure!(Timestamp::now() + MIN_WAIT < opens, "the targets came to rest too late");

    let before = writes(&scene.client).await?;
    wait::until("the window to be about to open", TIMEOUT, || async {
        ensure!(Timestamp::now() + SignedDuration::from_secs(3) >= opens, "it opens at {opens}");
        Ok(())
    })
    .await?;
    let written = writes(&scene.client).await? - before;

    scene.runs("1.1.0").await?;
    let start = Timestamp::now().duration_since(opens).try_into()?;

    let mut most = 0;
    loop {
        let all = scene.all().await?;
        let moved: Vec<_> = all.iter().filter(|deployment| has_tag(deployment, "1.1.0")).collect();
        most =
            most.max(moved.iter().filter(|deployment| !is_complete(deployment, "1.1.0")).count());
        if moved.len() >= MOVED {
            return Ok(Window {
                writes: written,
                start,
                rollouts: f64::from(u32::try_from(most)?),
            });
        }
        ensure!(Timestamp::now() < opens + TIMEOUT, "only {} have moved", moved.len());
    }
}

/// Writes while they wait, other than renewals of the Lease.
pub fn window_writes() -> Result<Vec<f64>> {
    Ok(vec![window()?.writes])
}

/// From the opening to the first patched Deployment.
pub fn window_start() -> Result<Vec<Duration>> {
    Ok(vec![window()?.start])
}

/// The most rollouts at once that a list of the Deployments showed.
pub fn window_rollouts() -> Result<Vec<f64>> {
    Ok(vec![window()?.rollouts])
}
