//! A thousand targets with 30 Releases each, all following one repository: adopted, restarted, at
//! rest.

use k8s_openapi::api::apps::v1::Deployment;
use serde_json::json;
use std::{
    sync::OnceLock,
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result, anyhow, ensure};
use belay_api::Rollback;
use belay_suite::operator::support::rollback;
use belay_testkit::{github::NewRelease, process::Process, wait};
use kube::{
    Api,
    api::{DeleteParams, Patch, PatchParams, PostParams},
};

use super::{
    counts::{peak_resident, resident, ticks, writes},
    failure_logs, groups, history, once,
    pauses::Memory,
    scene::{Scene, Size, has_tag},
};

const TARGETS: usize = 1000;
/// What the operator uses for this long after it is ready counts as the cost of its start.
const QUIET: Duration = Duration::from_secs(30);
const REST: Duration = Duration::from_secs(70);
const SAMPLE_INTERVAL: Duration = Duration::from_secs(5);

struct Rest {
    /// Peak resident memory while all targets were adopted, in bytes.
    adoption: f64,
    /// The highest sample of resident memory, in bytes.
    memory: f64,
    writes: f64,
    /// Per cent of one core.
    cpu: f64,
    /// Per cent of the requests to GitHub that were not answered with 304.
    other_polls: Option<f64>,
    ready: Duration,
    /// CPU time of a restart.
    restart: Duration,
    /// These four run last, and their failure does not spoil the other figures.
    can_roll_back: Result<Duration, String>,
    can_deploy: Result<Duration, String>,
    /// Memory and writes.
    groups: Result<(f64, f64), String>,
    /// Memory and reads of logs.
    logs: Result<(Memory, f64), String>,
}

/// Nearly all figures of this file come from one run, which takes ten minutes.
fn rest() -> Result<&'static Rest> {
    static RUN: OnceLock<Result<Rest, String>> = OnceLock::new();
    once(&RUN, measure(history::model()?))
}

struct Restarted {
    scene: Scene,
    /// The second operator.
    operator: Process,
    /// The peak memory of the first operator, in bytes.
    adoption: f64,
    /// The time that the second operator took to become ready.
    ready: Duration,
}

/// Adopts the targets and restarts the operator.
async fn restarted(targets: usize, model: &str) -> Result<Restarted> {
    let scene =
        Scene::start(Size { targets, repositories: 1, options: Vec::new(), bake: 10 }).await?;
    history::fill(&scene, model).await?;
    let (first, _) = scene.operator().await?;
    scene.settled_at("1.0.0").await?;
    let adoption = peak_resident(first.id())?;
    drop(first);

    let (operator, ready) = scene.operator().await?;
    let mut samples = tokio::time::interval(SAMPLE_INTERVAL);
    let quiet = Instant::now();
    while quiet.elapsed() < QUIET {
        samples.tick().await;
    }
    Ok(Restarted { scene, operator, adoption, ready })
}

async fn measure(model: &str) -> Result<Rest> {
    let Restarted { mut scene, operator, adoption, ready } = restarted(TARGETS, model).await?;

    let mut samples = tokio::time::interval(SAMPLE_INTERVAL);
    let mark = scene.github.mark();
    let before = ticks(operator.id())?;
    let begun = Instant::now();
    let written = writes(&scene.client).await?;
    let mut memory = 0.0_f64;
    while begun.elapsed() < REST {
        samples.tick().await;
        memory = memory.max(resident(operator.id())?);
    }

    let took = begun.elapsed();
    let cpu = ticks(operator.id())? - before;
    let written = writes(&scene.client).await? - written;
    let log = scene.github.log().since(mark);
    let all = log.len();
    let unchanged = log.count(|request| request.status == Some(304));
    let share = |part: usize| f64::from(u32::try_from(part).unwrap_or(u32::MAX));
    let adoption = adoption.max(peak_resident(operator.id())?);
    drop(operator);

    let text = |error: anyhow::Error| format!("{error:#}");
    let can_roll_back = roll_back_after_start(&mut scene).await.map_err(text);
    let can_deploy = deploy_after_start(&mut scene).await.map_err(text);
    let groups = groups::measure(&mut scene).await.map_err(text);
    let logs = failure_logs::measure(&mut scene).await.map_err(text);
    Ok(Rest {
        adoption,
        memory,
        writes: written,
        cpu: cpu / took.as_secs_f64(),
        other_polls: (all > 0).then(|| 100.0 * share(all - unchanged) / share(all)),
        ready,
        restart: Duration::from_secs_f64(before / 100.0),
        can_roll_back,
        can_deploy,
        groups,
        logs,
    })
}

/// From the start of the program until it has applied a Rollback of the target that it lists last.
async fn roll_back_after_start(scene: &mut Scene) -> Result<Duration> {
    let last = scene.all().await?.pop().context("no Deployments")?.metadata;
    let namespace = last.namespace.unwrap_or_default();
    let name = last.name.unwrap_or_default();
    scene.push(history::PREVIOUS).await?;
    let mut request = rollback("back", "");
    request.spec.to_release_ref.target.clone_from(&name);
    let rollbacks: Api<Rollback> = Api::namespaced(scene.client.clone(), &namespace);
    rollbacks.create(&PostParams::default(), &request).await?;

    let deployments = Api::namespaced(scene.client.clone(), &namespace);
    let started = Instant::now();
    let _operator = scene.spawn_operator()?;
    wait::until("the rollback to be applied", Duration::from_mins(2), || async {
        let status = rollbacks.get("back").await?.status;
        ensure!(has_tag(&deployments.get(&name).await?, history::PREVIOUS), "{status:?}");
        Ok(())
    })
    .await?;

    let took = started.elapsed();
    // The next measurement expects all targets on one version.
    deployments.delete(&name, &DeleteParams::default()).await?;
    scene.size.targets -= 1;
    Ok(took)
}

/// From the start of the program until it has applied a release that appeared while it was down, to
/// the target that it lists last.
async fn deploy_after_start(scene: &mut Scene) -> Result<Duration> {
    let last = scene.all().await?.pop().context("no Deployments")?.metadata;
    let namespace = last.namespace.unwrap_or_default();
    let name = last.name.unwrap_or_default();
    let deployments: Api<Deployment> = Api::namespaced(scene.client.clone(), &namespace);
    // Only this target takes the release, so that the next measurement finds the others unchanged.
    let prerelease = json!({ "belay.dev/range": ">=1.0.0", "belay.dev/prereleases": "true" });
    let patch = Patch::Merge(json!({ "metadata": { "annotations": prerelease } }));
    deployments.patch(&name, &PatchParams::default(), &patch).await?;
    scene.push("v1.1.0").await?;
    scene.github.publish("acme/web-0", NewRelease::new("v1.1.0").prerelease())?;

    let _operator = scene.spawn_operator()?;
    let started = Instant::now();
    wait::until("the release to be applied", Duration::from_mins(2), || async {
        ensure!(has_tag(&deployments.get(&name).await?, "1.1.0"), "another image");
        Ok(())
    })
    .await?;

    let took = started.elapsed();
    deployments.delete(&name, &DeleteParams::default()).await?;
    scene.size.targets -= 1;
    Ok(took)
}

/// From the start of the program until it has applied a new release.
pub fn can_deploy() -> Result<Vec<Duration>> {
    Ok(vec![rest()?.can_deploy.clone().map_err(|error| anyhow!(error))?])
}

/// From the start of the program until it has applied a pending Rollback.
pub fn can_roll_back() -> Result<Vec<Duration>> {
    Ok(vec![rest()?.can_roll_back.clone().map_err(|error| anyhow!(error))?])
}

/// The resident memory that groups of five add, in bytes.
pub fn groups_memory() -> Result<Vec<f64>> {
    let rest = rest()?;
    Ok(vec![rest.groups.clone().map_err(|error| anyhow!(error))?.0 - rest.memory])
}

/// Writes of a restarted operator whose targets are in groups, other than those to its Lease.
pub fn groups_writes() -> Result<Vec<f64>> {
    Ok(vec![rest()?.groups.clone().map_err(|error| anyhow!(error))?.1])
}

/// The resident memory while each target keeps the log of a failure, in bytes.
pub fn logs_memory() -> Result<Vec<f64>> {
    Ok(vec![rest()?.logs.clone().map_err(|error| anyhow!(error))?.0.at_rest])
}

/// The peak memory of an operator that starts with those logs, in bytes.
pub fn logs_start_memory() -> Result<Vec<f64>> {
    Ok(vec![rest()?.logs.clone().map_err(|error| anyhow!(error))?.0.peak])
}

/// How many logs the operator reads at rest.
pub fn logs_reads() -> Result<Vec<f64>> {
    Ok(vec![rest()?.logs.clone().map_err(|error| anyhow!(error))?.1])
}

pub fn adoption_memory() -> Result<Vec<f64>> {
    Ok(vec![rest()?.adoption])
}

pub fn rest_memory() -> Result<Vec<f64>> {
    Ok(vec![rest()?.memory])
}

/// Writes to the API server, other than renewals of the Lease.
pub fn rest_writes() -> Result<Vec<f64>> {
    Ok(vec![rest()?.writes])
}

/// Per cent of one core.
pub fn rest_cpu() -> Result<Vec<f64>> {
    Ok(vec![rest()?.cpu])
}

/// Per cent of the requests to GitHub that are answered with anything but 304.
pub fn other_polls() -> Result<Vec<f64>> {
    Ok(vec![rest()?.other_polls.context("GitHub was not polled")?])
}

/// From the start of the program to ready.
pub fn ready() -> Result<Vec<Duration>> {
    Ok(vec![rest()?.ready])
}

/// CPU time of a restart.
pub fn restart_cpu() -> Result<Vec<Duration>> {
    Ok(vec![rest()?.restart])
}

/// CPU time of a restart with 1,000 targets, divided by that with 100.
pub fn restart_growth() -> Result<Vec<f64>> {
    let model = history::model()?;
    let few =
        wait::block_on(async { ticks(restarted(TARGETS / 10, model).await?.operator.id()) })??;
    Ok(vec![rest()?.restart.as_secs_f64() * 100.0 / few])
}
