//! Trouble that one moment would misjudge: an outage of every version, and pods that are Ready
//! between their crashes.

use std::fs;

use anyhow::{Context as _, Result, ensure};
use belay_api::{conditions::find, target::TargetStatus};
use belay_testkit::{cluster::real_node::RealNode, fate::Fate, wait};
use k8s_openapi::{api::core::v1::ContainerStatus, apimachinery::pkg::apis::meta::v1::Condition};
use kube::api::ListParams;
use serde_json::json;

use crate::{
    app::{self, App, TIMEOUT},
    images::{Images, SERVE},
};

pub(crate) const NAME: &str = "evidence";

/// The database goes down during a bake, and stays down until the rollback has failed too.
pub(crate) async fn outage(node: &RealNode, images: &Images<'_>) -> Result<()> {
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
    fs::write(flags.join("down"), "")?;
    let is_stalled = |status: &TargetStatus| holds(status, "Stalled");
    app.status("the rollback to fail too", is_stalled).await?;
    ensure!(!container(&app, "1.0.0").await?.ready, "the outage spared the proven version");

    fs::remove_file(flags.join("down"))?;
    let has_recovered = |status: &TargetStatus| holds(status, "Ready") && !is_stalled(status);
    app.status("the target to recover by itself", has_recovered).await?;
    let status = status(&app).await?;
    let current = status.current.and_then(|current| current.tag).context("nothing runs")?;
    ensure!(container(&app, &current).await?.ready, "{current} does not serve");
    let blocks = status.blocked.iter().map(|block| (block.from.as_str(), block.until.is_some()));
    ensure!(blocks.eq([("v1.1.0", true)]), "expected one temporary block: {:?}", status.blocked);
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

fn holds(status: &TargetStatus, kind: &str) -> bool {
    find(&status.conditions, kind).is_some_and(|condition| condition.status == "True")
}

async fn status(app: &App<'_>) -> Result<TargetStatus> {
    app.targets().get("web").await?.status.context("the target has no status")
}

async fn ready_condition(app: &App<'_>) -> Result<Condition> {
    find(&status(app).await?.conditions, "Ready").cloned().context("the target has no Ready")
}

/// The container of a pod with this image tag.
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
