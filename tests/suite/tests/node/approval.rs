//! An approval and a window, with real pods.

use anyhow::{Context as _, Result, ensure};
use belay_api::target::{CandidateStatus, Gate, TargetStatus};
use belay_components::Binary;
use belay_testkit::{
    cluster::real_node::{GITHUB, REGISTRY, RealNode},
    fate::Fate,
    operator::chart,
    receiver::{self, Receiver},
    wait,
};
use jiff::{SignedDuration, Timestamp, Unit};
use serde_json::json;

use crate::{app::App, images::Images};

pub(crate) const NAME: &str = "consent";

pub(crate) async fn play(node: &RealNode, images: &Images<'_>, operator: &str) -> Result<()> {
    let receiver = Receiver::start(None, &[])?;
    let (address, _forward) = node.expose(receiver.server.port).await?;
    add_webhook(node, operator, &format!("http://{address}")).await?;
    let app = App::install(node, images, NAME, |_| {}).await?;
    let annotate = async |text: String| {
        app.kubectl(&["annotate", "deployment/web", "--overwrite", &text], "").await
    };
    let runs = async |tag: &str| {
        let is_current = |status: &TargetStatus| {
            status.current.iter().any(|current| current.tag.as_deref() == Some(tag))
        };
        app.status(&format!("{tag} to run"), is_current).await
    };
    let waits_at = async |gate: Gate| {
        let is_there = |status: &TargetStatus| {
            status.candidates.first().and_then(CandidateStatus::known_gate) == Some(gate)
        };
        app.status(&format!("the gate {gate}"), is_there).await
    };

    annotate("belay.dev/approval=major".to_owned()).await?;
    app.publish(images, "v1.0.1", Fate::Ready).await?;
    runs("1.0.1").await?;
    app.ready("Ready").await?;

    annotate(window(Timestamp::now() + SignedDuration::from_hours(6))).await?;
    app.publish(images, "v2.0.0", Fate::Ready).await?;
    waits_at(Gate::Approval).await?;
    let requests =
        || receiver.events().into_iter().filter(|event| event["type"] == "release.available");
    let request =
        wait::until("the request", wait::SOON, || async { requests().next().context("none") })
            .await?;
    let next = request["next"].as_str().unwrap_or_default();
    ensure!(
        next.starts_with("kubectl release approve web -n ") && next.ends_with(" v2.0.0"),
        "{next}"
    );
    let (code, shown) = app.plugin("approve v2.0.0 --yes").await?;
    ensure!(code == Some(0) && shown.contains("inside the window"), "{shown}");
    waits_at(Gate::Window).await?;
    app.plugin_until("status", 0, "the next window opens on").await?;

    let opens = (Timestamp::now() + SignedDuration::from_secs(40)).round(Unit::Minute)?;
    annotate(window(opens)).await?;
    runs("2.0.0").await?;
    ensure!(Timestamp::now() >= opens, "it moved before {opens}");
    app.ready("Ready").await?;
    app.plugin_until("history", 0, "approved by ").await?;

    annotate(window(opens + SignedDuration::from_hours(6))).await?;
    let (code, shown) = app.plugin("rollback --yes").await?;
    ensure!(code == Some(0), "{shown}");
    runs("1.0.1").await?;
    ensure!(requests().count() == 1, "{:?}", receiver.events());
    Ok(())
}

/// A daily window of one hour, in a zone that keeps UTC.
fn window(opens: Timestamp) -> String {
    let [from, to] = [opens, opens + SignedDuration::from_hours(1)].map(|time| time.strftime("%R"));
    format!("belay.dev/window={from}-{to} Africa/Abidjan")
}

async fn add_webhook(node: &RealNode, namespace: &str, origin: &str) -> Result<()> {
    let url = format!("--from-literal=url={origin}{}", receiver::PATH);
    let secret = ["create", "secret", "generic", "chat", &url, "--from-file=key=/dev/stdin"];
    let kubectl = node.cluster.tool(Binary::Kubectl)?.args(secret);
    kubectl.args(["--namespace", namespace]).input(receiver::key()).ok().await?;
    let values = json!({
        "allowHosts": [format!("http://{GITHUB}"), format!("http://{REGISTRY}"), origin],
        "notifications": { "webhooks": [{ "secretName": "chat" }] },
    });
    let helm = node.cluster.tool(Binary::Helm4)?.args(["upgrade", "belay"]).arg(chart());
    let helm = helm.args([
        "--namespace",
        namespace,
        "--reuse-values",
        "--values=-",
        "--wait",
        "--timeout=4m",
    ]);
    helm.input(values.to_string()).ok().await?;
    Ok(())
}
