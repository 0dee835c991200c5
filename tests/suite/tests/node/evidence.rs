//! Trouble that one moment would misjudge: an outage of every version, a setting that changes
//! during a rollout, pods that are Ready between their crashes, and a tag that has moved.

use std::{fs, path::PathBuf};

use anyhow::{Context as _, Result, ensure};
use belay_api::{conditions::find, target::TargetStatus};
use belay_testkit::{
    cluster::real_node::{REGISTRY, RealNode},
    fate::Fate,
    objects::Workload,
    wait,
};
use jiff::Timestamp;
use k8s_openapi::{api::core::v1::ContainerStatus, apimachinery::pkg::apis::meta::v1::Condition};
use kube::api::ListParams;
use serde_json::json;

use crate::{
    app::{self, App, TIMEOUT},
    images::{Images, SERVE},
};

pub(crate) const NAME: &str = "evidence";

/// Takes the database down during the bake of a good release. Removing the returned file ends that.
async fn begin_outage<'n>(node: &'n RealNode, images: &Images<'_>) -> Result<(App<'n>, PathBuf)> {
    let flags = app::flags(node)?;
    let app = App::install(node, images, NAME, |spec| {
        app::mount_flags(spec, &flags);
        let container = &mut spec["template"]["spec"]["containers"][0];
        container["env"] = json!([{ "name": "DATABASE", "value": "test ! -e /flags/down" }]);
        container["readinessProbe"] = app::probe("DATABASE");
    })
    .await?;
    app.release(images, Fate::Ready, belay_api::Duration::from_secs(60)).await?;
    app.condition("Healthy", |healthy| healthy.reason == "Baking").await?;
    let down = flags.join("down");
    fs::write(&down, "")?;
    Ok((app, down))
}

/// The database stays down until the rollback has failed too.
pub(crate) async fn outage(node: &RealNode, images: &Images<'_>) -> Result<()> {
    let (app, down) = begin_outage(node, images).await?;
    let is_stalled = |status: &TargetStatus| holds(status, "Stalled");
    app.status("the rollback to fail too", is_stalled).await?;
    ensure!(!container(&app, "1.0.0").await?.ready, "the outage spared the proven version");

    fs::remove_file(down)?;
    let has_recovered = |status: &TargetStatus| holds(status, "Ready") && !is_stalled(status);
    app.status("the target to recover by itself", has_recovered).await?;
    let status = status(&app).await?;
    let current = status.current.and_then(|current| current.tag).context("nothing runs")?;
    ensure!(container(&app, &current).await?.ready, "{current} does not serve");
    let blocks = status.blocked.iter().map(|block| (block.from.as_str(), block.until.is_some()));
    ensure!(blocks.eq([("v1.1.0", true)]), "expected one temporary block: {:?}", status.blocked);
    Ok(())
}

/// The database is back when the rollback's pod has run for 20 seconds, less than a minute after it
/// went down. That is too short for this pod to fail by itself.
pub(crate) async fn short_outage(node: &RealNode, images: &Images<'_>) -> Result<()> {
    let (app, down) = begin_outage(node, images).await?;
    app.condition("Healthy", |healthy| healthy.reason == "BakeFailed").await?;
    wait::until("the rollback's pod to run for 20 seconds", TIMEOUT, || async {
        let state = container(&app, "1.0.0").await?.state;
        let started =
            state.and_then(|state| state.running?.started_at).context("it does not run")?;
        ensure!(
            Timestamp::now().duration_since(started.0).as_secs() >= 20,
            "it began at {started:?}"
        );
        Ok(())
    })
    .await?;
    fs::remove_file(down)?;

    app.ready("RolledBack").await?;
    let at_fault = app.condition("AtFault", |_| true).await?;
    ensure!(at_fault.status == "False", "the release is blamed: {at_fault:?}");
    let ends =
        |status: &TargetStatus| status.blocked.first().is_some_and(|block| block.until.is_some());
    app.status("the block to get an end", ends).await
}

/// Somebody raises the log level to see why a release crashes, and its next pod crashes too.
pub(crate) async fn changed_setting(node: &RealNode, images: &Images<'_>) -> Result<()> {
    let app = App::install(node, images, NAME, |spec| {
        spec["template"]["spec"]["containers"][0]["readinessProbe"] = app::probe("READY");
    })
    .await?;
    app.release(images, Fate::CrashLoop, belay_api::Duration::from_secs(150)).await?;
    app.status("the crash loop to be reported", |status| holds(status, "CrashLoop")).await?;
    app.kubectl(&["set", "env", "deployment/web", "LOG=debug"], "").await?;

    app.condition("Healthy", |healthy| healthy.status == "False").await?;
    app.rolled_back().await?;
    let at_fault = app.condition("AtFault", |_| true).await?;
    ensure!(at_fault.reason == "DidWorse", "the release is excused: {at_fault:?}");
    let status = status(&app).await?;
    let blocks = status.blocked.iter().map(|block| (block.from.as_str(), block.until.is_some()));
    ensure!(blocks.eq([("v1.1.0", false)]), "expected one lasting block: {:?}", status.blocked);
    Ok(())
}

/// After its bake, a consumer crashes 15 seconds after each start. It has no readiness probe, so
/// the Deployment is available for that long each time.
pub(crate) async fn crash_loop(node: &RealNode, images: &Images<'_>) -> Result<()> {
    let flags = app::flags(node)?;
    let app = App::install(node, images, NAME, |spec| {
        app::mount_flags(spec, &flags);
        let script = format!("trap 'exit 0' TERM; sleep 15 & wait; {SERVE}");
        spec["template"]["spec"]["containers"][0]["command"] = json!(["/bin/sh", "-c", script]);
    })
    .await?;
    app.publish(images, "v1.1.0", Fate::Ready).await?;
    app.condition("Healthy", |healthy| healthy.status == "True").await?;
    app.ready("Ready").await?;

    fs::write(flags.join("crash"), "")?;
    app.ready("Failed").await?;
    let failed = ready_condition(&app).await?;
    let restarts = container(&app, "1.1.0").await?.restart_count;
    for restart in [restarts + 1, restarts + 2] {
        wait::until(&format!("the pod to be Ready after restart {restart}"), TIMEOUT, || async {
            let container = container(&app, "1.1.0").await?;
            ensure!(container.ready && container.restart_count >= restart, "{container:?}");
            Ok(())
        })
        .await?;
        let (code, shown) = app.plugin("status --exit-code").await?;
        ensure!(code == Some(3), "status exits with {code:?}:\n{shown}");
    }
    let last = ready_condition(&app).await?;
    ensure!(
        last.last_transition_time == failed.last_transition_time,
        "it was Ready in between: {failed:?}, then {last:?}"
    );
    Ok(())
}

/// The pod pulled `latest` when that was 1.0.0. Since then, the crashing 1.1.0 was pushed, also as
/// `latest`. A rollback that wrote the tag would start the crashing image again.
pub(crate) async fn moved_latest(node: &RealNode, images: &Images<'_>) -> Result<()> {
    let app = App::new(node, NAME).await?;
    let repository = app::repository(NAME);
    let image = format!("{REGISTRY}/{repository}:latest");
    let containers = json!([{ "name": "app", "image": image, "args": ["web"] }]);
    let mut deployment =
        Workload::deployment("web").pod_spec("containers", containers).json().clone();
    deployment["spec"]["strategy"] = json!({ "type": "Recreate" });

    let working_digest = images.with_roles(&repository, "1.0.0", "none").await?;
    images.with_roles(&repository, "latest", "none").await?;
    app.kubectl(&["apply", "--filename=-"], &deployment.to_string()).await?;
    app.kubectl(&["rollout", "status", "deployment/web", "--timeout=2m"], "").await?;

    for tag in ["1.1.0", "latest"] {
        images.with_roles(&repository, tag, "web").await?;
    }
    let source = format!("belay.dev/repo=oci://{REGISTRY}/{repository}");
    let settings = [&source, "belay.dev/range=^1", "belay.dev/bake=10s"];
    app.kubectl(&[&["annotate", "deployment/web"], &settings[..]].concat(), "").await?;
    app.kubectl(&["wait", "--for=create", "releasetarget/web", "--timeout=1m"], "").await?;

    app.ready("RolledBack").await?;
    ensure!(container(&app, &working_digest).await?.ready, "the image that worked does not serve");
    let status = status(&app).await?;
    let blocks = status.blocked.iter().map(|block| (block.from.as_str(), block.until.is_some()));
    ensure!(blocks.eq([("1.1.0", false)]), "expected one lasting block: {:?}", status.blocked);
    Ok(())
}

fn holds(status: &TargetStatus, kind: &str) -> bool {
    find(&status.conditions, kind).is_some_and(|condition| condition.status == "True")
}

async fn status(app: &App<'_>) -> Result<TargetStatus> {
    app.targets().get("web").await?.status.context("the target has no status")
}

async fn ready_condition(app: &App<'_>) -> Result<Condition> {
    find(&status(app).await?.conditions, "Ready").cloned().context("the target has no Ready")
}

/// The container of a pod whose image ends in this tag or digest.
async fn container(app: &App<'_>, tag: &str) -> Result<ContainerStatus> {
    let mut pods = app.pods().list(&ListParams::default()).await?.into_iter();
    // The status may name another tag of the same image.
    let found = pods.find_map(|pod| {
        let image = pod.spec?.containers.pop()?.image?;
        if !image.ends_with(tag) || pod.metadata.deletion_timestamp.is_some() {
            return None;
        }
        pod.status?.container_statuses?.pop()
    });
    found.with_context(|| format!("no pod has {tag}"))
}
