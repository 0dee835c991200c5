//! `belay` lends the image to Helm in the middle of a rollout. The operator must still take it for
//! its own, or it would end the pause and lose track of the container.

use std::fs;

use anyhow::{Result, ensure};
use belay_suite::{
    helms::{self, Major},
    operator::{
        Running, Wiring,
        support::{kubectl, polls, release, target},
    },
};
use rstest::rstest;

use crate::scene::{Scene, WEB};

const BELAY: &str =
    "--disable-openapi-validation --post-renderer=belay --post-renderer-args=--strict";

/// Runs Helm 4 with a chart whose pods have this `motd`. They have a sidecar, so only
/// `managedFields` show which container the operator follows once it has updated one.
async fn helm(scene: &Scene, words: &str, motd: &str) -> Result<()> {
    let folder = tempfile::tempdir()?;
    let chart = folder.path().join("chart");
    let web = scene.scaled("1.0.0").pod_annotation("motd", motd);
    let web = if motd == "first install" { web } else { web.image("proxy", "proxy:1") };
    let mut manifest = web.json().clone();
    // KEDA sets the number of replicas.
    if let Some(spec) = manifest["spec"].as_object_mut() {
        spec.remove("replicas");
    }
    fs::create_dir_all(chart.join("templates"))?;
    fs::write(chart.join("Chart.yaml"), "{apiVersion: v2, name: web, version: 0.1.0}")?;
    fs::write(chart.join("templates/web.yaml"), serde_yaml::to_string(&manifest)?)?;

    let words = words.replace("CHART", &chart.display().to_string());
    let helm = helms::helm(scene.world.cluster, Major::Four, folder.path()).await?;
    let helm = helm.env("BELAY_TIMEOUT", "50s").args(words.split(' '));
    helm.args(["-n", &scene.namespace]).ok().await?;
    Ok(())
}

#[rstest]
#[case::undone(true)]
#[case::exhaustive_left_in_place(false)]
#[tokio::test]
async fn a_loan_during_a_rollout_keeps_the_pause(#[case] is_undone: bool) -> Result<()> {
    let scene = Scene::new("loan").await?;
    scene.release("v1.0.0").await?;
    scene.scaling.metric(WEB, 35);
    helm(&scene, &format!("install web CHART {BELAY}"), "first install").await?;
    scene.scaling.settle(&scene.scaling.of(WEB)).await?;
    scene.scaling.until_replicas(WEB, 4).await?;
    let operator = Running::start(&scene.bed, Wiring::default())?;
    scene.wait_for_healthy(WEB, "v1.0.0").await?;
    scene.rolling("1.1.0").await?;
    let claim = scene.until_claimed(WEB).await?;

    helm(&scene, &format!("upgrade web CHART {BELAY}"), "new").await?;

    let managed = ["get", "deploy/web", "-o=json", "--show-managed-fields"];
    ensure!(kubectl(&scene, &managed).await?.contains(r#""v:\""#), "no image is lent");
    polls(&scene, 2).await?;
    scene.scaling.metric(WEB, 5);
    scene.scaling.passes(WEB).await?;
    assert_eq!(scene.scaling.replicas(WEB).await?, 4);
    assert_eq!(scene.claims()?, [None, Some(claim)]);
    let runs = release(&scene, WEB, "v1.1.0+never-ready").await?.status.unwrap_or_default();
    ensure!(matches!(&runs.activations[..], [run] if run.end_time.is_none()), "{runs:?}");

    if is_undone {
        helm(&scene, "rollback web", "").await?;
        scene.wait_for_image(WEB, &scene.image("1.1.0_never-ready")).await?;
        scene.until_claimed(WEB).await?;
        assert_eq!(target(&scene, WEB).await?.blocked, []);
    }

    scene.fail_and_return("1.1.0").await?;
    scene.until_dropped().await?;
    operator.stop().await
}
