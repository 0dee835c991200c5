//! A successful rollout: autoscaling is paused before it and resumed after it.

use anyhow::{Context as _, Result, ensure};
use belay_suite::{
    keda::{MANAGER, SCALE_IN},
    operator::{
        Running, Wiring,
        support::{events, release_name, roll, target, wait_for_event},
    },
};
use belay_testkit::objects::Workload;

use crate::scene::{HPA, SCALED, Scene, WEB, WORKLOAD, claim, image};

#[tokio::test]
async fn a_rollout_begins_frozen_and_ends_resumed() -> Result<()> {
    let (scene, operator) = Scene::following("roll", Wiring::default()).await?;
    roll(&scene, "v1.1.0").await?;
    let log = &scene.scaling.log;
    let new = scene.image("1.1.0");
    let claimed = log.first(0, SCALED, "claimed", |change| claim(change).is_some()).await?;
    let is_disabled = |change: &belay_suite::keda::Change| {
        let spec = &change.object["spec"]["behavior"]["scaleDown"]["selectPolicy"];
        let observed = change.object["status"]["observedGeneration"].as_i64();
        spec == "Disabled" && observed >= change.object["metadata"]["generation"].as_i64()
    };
    let frozen = log.first(claimed.version, HPA, "frozen", is_disabled).await?;
    let moved = log.first(0, WORKLOAD, "moved", |change| image(change) == new).await?;
    let all_new = |change: &belay_suite::keda::Change| image(change) == new && change.is_complete();
    let all_new = log.first(0, WORKLOAD, "on all pods", all_new).await?;
    let dropped = |change: &belay_suite::keda::Change| claim(change).is_none();
    let dropped = log.first(claimed.version, SCALED, "dropped", dropped).await?;
    let order = [&claimed, &frozen, &moved, &all_new, &dropped].map(|change| change.version);
    assert!(order.is_sorted(), "{order:?}");
    assert_eq!(all_new.object["spec"]["replicas"], 4);
    let said = claim(&claimed).context("a claim")?;
    assert_eq!(said["instance"], format!("{}/belay-operator", scene.namespace));
    assert_eq!(said["target"], WEB);
    assert_eq!(said["release"], release_name(&scene, WEB, "v1.1.0").await?);
    assert_eq!(claimed.object["metadata"]["annotations"][SCALE_IN], "true");
    // No claim is left, and the HPA scales in again.
    assert!(scene.scaling.owned_by(MANAGER).await?.is_empty());
    assert_eq!(target(&scene, WEB).await?.pause, None);
    scene.scaling.metric(WEB, 5);
    scene.scaling.until_replicas(WEB, 1).await?;

    wait_for_event(&scene, "Pausing", &[WEB]).await?;
    for note in ["RolledUnpaused", "ResumeUnproven"] {
        ensure!(events(&scene, note).await?.is_empty(), "{note}");
    }
    operator.stop().await
}

#[tokio::test]
async fn in_mid_rollout_scale_in_is_held_and_scale_out_works() -> Result<()> {
    let (scene, operator) = Scene::following("held", Wiring::default()).await?;
    scene.rolling("1.1.0").await?;
    scene.scaling.metric(WEB, 5);
    scene.scaling.passes(WEB).await?;
    assert_eq!(scene.scaling.replicas(WEB).await?, 4);
    scene.scaling.metric(WEB, 55);
    scene.scaling.until_replicas(WEB, 6).await?;
    scene.scaling.metric(WEB, 5);
    scene.scaling.passes(WEB).await?;
    ensure!(scene.scaling.replicas(WEB).await? == 6, "it was scaled in");
    let status = target(&scene, WEB).await?.pause.context("the status shows no pause")?;
    assert_eq!(status.scaled_object, WEB);
    operator.stop().await
}

#[tokio::test]
async fn exhaustive_a_new_digest_rolls_under_a_pause() -> Result<()> {
    let scene = Scene::new("digest").await?;
    let (_, first) = scene.push_main("first").await?;
    let repo = format!("oci://{}", scene.image("main"));
    let web = Workload::deployment(WEB).image("app", &scene.image("main"));
    let web = web.annotation("belay.dev/repo", &repo).annotation("belay.dev/scaledobject", WEB);
    scene.scaling.metric(WEB, 15);
    scene.create(&web.annotation("belay.dev/bake", "1s"), "helm").await?;
    scene.scaling.settle(&scene.scaling.of(WEB)).await?;
    let operator = Running::start(&scene.bed, Wiring::default())?;
    scene.wait_for_healthy(WEB, &first).await?;

    let (digest, second) = scene.push_main("second").await?;
    scene.wait_for_healthy(WEB, &second).await?;
    let log = &scene.scaling.log;
    let release = release_name(&scene, WEB, &second).await?;
    let is_for_it = |change: &_| claim(change).is_some_and(|claim| claim["release"] == release);
    let claimed = log.first(0, SCALED, "claimed", is_for_it).await?;
    let moved = log.first(0, WORKLOAD, "moved", |change| image(change).ends_with(&digest)).await?;
    assert!(claimed.version < moved.version);
    scene.until_dropped().await?;
    operator.stop().await
}
