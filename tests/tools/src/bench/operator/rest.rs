//! A thousand targets with 30 Releases each, all following one repository: adopted, restarted, at rest.

use std::{
    sync::OnceLock,
    time::{Duration, Instant},
};

use anyhow::{Result, anyhow};
use belay_testkit::{process::Process, wait};

use super::{
    counts::{most_resident, resident, ticks, writes},
    history,
    scene::{Scene, Size},
};

const TARGETS: usize = 1000;
/// What the operator uses within so long after it is ready counts as the cost of its start.
const QUIET: Duration = Duration::from_secs(30);
/// What is measured.
const REST: Duration = Duration::from_mins(2);
/// From one look at the memory to the next.
const LOOK: Duration = Duration::from_secs(5);

/// What one run showed.
#[derive(Debug, Clone, Copy)]
struct Rest {
    /// The most memory that was ever resident while all targets were adopted at once, in bytes.
    adoption: f64,
    /// The most memory that was resident at any look, in bytes.
    memory: f64,
    writes: f64,
    /// Per cent of one core.
    cpu: f64,
    /// Per cent of the requests to GitHub that were not answered with 304.
    other_polls: f64,
    ready: Duration,
    /// CPU time of a restart, and how many times that of a tenth of the targets it is.
    restart: Duration,
    growth: f64,
}

/// All figures of this file come from one run, which takes ten minutes.
fn rest() -> Result<Rest> {
    static RUN: OnceLock<Result<Rest, String>> = OnceLock::new();
    let run = RUN.get_or_init(|| {
        let run = wait::block_on(measure());
        run.map_err(anyhow::Error::from).and_then(|run| run).map_err(|error| format!("{error:#}"))
    });
    run.clone().map_err(|error| anyhow!(error))
}

/// A scene whose operator was started again, the peak memory of the first, and the second's time to ready.
async fn restarted(targets: usize, model: &str) -> Result<(Scene, Process, f64, Duration)> {
    let scene =
        Scene::start(Size { targets, repositories: 1, options: Vec::new(), bake: 10 }).await?;
    history::fill(&scene, model).await?;
    let (first, _) = scene.operator().await?;
    scene.settled().await?;
    let adoption = most_resident(first.id())?;
    drop(first);
    let (operator, ready) = scene.operator().await?;
    let (mut looks, quiet) = (tokio::time::interval(LOOK), Instant::now());
    while quiet.elapsed() < QUIET {
        looks.tick().await;
    }
    Ok((scene, operator, adoption, ready))
}

async fn measure() -> Result<Rest> {
    let model = history::model().await?;
    let few = ticks(restarted(TARGETS / 10, &model).await?.1.id())?;
    let (scene, operator, adoption, ready) = restarted(TARGETS, &model).await?;
    let mut looks = tokio::time::interval(LOOK);
    let mark = scene.github.mark();
    let (before, begun) = (ticks(operator.id())?, Instant::now());
    let written = writes(&scene.client).await?;
    let mut memory = 0.0_f64;
    while begun.elapsed() < REST {
        looks.tick().await;
        memory = memory.max(resident(operator.id())?);
    }
    let took = begun.elapsed();
    let cpu = ticks(operator.id())? - before;
    let written = writes(&scene.client).await? - written;
    let log = scene.github.log().since(mark);
    let (all, unchanged) = (log.len(), log.count(|request| request.status == Some(304)));
    anyhow::ensure!(all > 0, "only {all} requests came to GitHub in {took:?}");
    let share = |part: usize| f64::from(u32::try_from(part).unwrap_or(u32::MAX));
    Ok(Rest {
        adoption: adoption.max(most_resident(operator.id())?),
        memory,
        writes: written,
        cpu: cpu / took.as_secs_f64(),
        other_polls: 100.0 * share(all - unchanged) / share(all),
        ready,
        restart: Duration::from_secs_f64(before / 100.0),
        growth: before / few,
    })
}

/// The most that the operator ever needed while it adopted all targets at once.
///
/// # Errors
/// Why it could not be measured.
pub fn adoption_memory() -> Result<Vec<f64>> {
    Ok(vec![rest()?.adoption])
}

/// Resident memory of the operator.
///
/// # Errors
/// Why it could not be measured.
pub fn rest_memory() -> Result<Vec<f64>> {
    Ok(vec![rest()?.memory])
}

/// Writes to the API server but for the renewal of the Lease.
///
/// # Errors
/// Why they could not be counted.
pub fn rest_writes() -> Result<Vec<f64>> {
    Ok(vec![rest()?.writes])
}

/// Per cent of one core.
///
/// # Errors
/// Why it could not be measured.
pub fn rest_cpu() -> Result<Vec<f64>> {
    Ok(vec![rest()?.cpu])
}

/// Per cent of the requests to GitHub that are answered with anything but 304.
///
/// # Errors
/// Why they could not be counted.
pub fn other_polls() -> Result<Vec<f64>> {
    Ok(vec![rest()?.other_polls])
}

/// From the start of the program to ready.
///
/// # Errors
/// Why it is not.
pub fn ready() -> Result<Vec<Duration>> {
    Ok(vec![rest()?.ready])
}

/// CPU time of a restart.
pub fn restart_cpu() -> Result<Vec<Duration>> {
    Ok(vec![rest()?.restart])
}

/// The same against that with 100 targets.
pub fn restart_growth() -> Result<Vec<f64>> {
    Ok(vec![rest()?.growth])
}
