//! KEDA is down for a while, or ScaledObjects are deleted.

use anyhow::{Result, ensure};
use belay_suite::keda::{FULL, MANAGER, SCALE_IN, scale_down};
use belay_testkit::wait;
use kube::api::DeleteParams;
use rstest::rstest;

use crate::scene::{SCALED, Scene, WEB, paused};

/// An annotation alone proves nothing: while KEDA is down, the HPA keeps scaling in.
#[tokio::test]
async fn a_pause_while_keda_is_dead_has_no_effect_until_it_is_back() -> Result<()> {
    let scene = Scene::at(35).await?;
    scene.keda.kill();
    scene.claim(WEB, MANAGER, Some((SCALE_IN, "true"))).await?;
    scene.metric(WEB, 15);
    scene.until_replicas(WEB, 2).await?;
    let hpa = scene.hpa(WEB).await?.unwrap_or_default();
    assert_ne!(scale_down(&hpa), Some("Disabled"));
    scene.keda.start_again().await?;
    scene.until_frozen(WEB).await?;
    // Before Kubernetes 1.37, the HPA does not show that its controller has seen the pause.
    scene.passes(WEB).await?;
    scene.metric(WEB, 5);
    scene.passes(WEB).await?;
    assert_eq!(scene.replicas(WEB).await?, 2);
    Ok(())
}

#[tokio::test]
async fn a_keda_restart_during_a_full_pause_changes_nothing() -> Result<()> {
    let scene = Scene::at(35).await?;
    scene.claim(WEB, MANAGER, Some((FULL, "true"))).await?;
    scene.until_stopped(WEB).await?;
    // KEDA's last write for `web` follows the HPA's deletion. This waits until it is done.
    scene.another_wakes_up().await?;
    let before = scene.objects().get(WEB).await?.metadata.resource_version;
    scene.keda.kill();
    scene.keda.start_again().await?;
    scene.metric(WEB, 5);
    // KEDA is running again, and has left `web` alone.
    scene.another_wakes_up().await?;
    scene.until_stopped(WEB).await?;
    assert_eq!(scene.replicas(WEB).await?, 4);
    assert_eq!(scene.objects().get(WEB).await?.metadata.resource_version, before);
    Ok(())
}

#[rstest]
#[case::scale_in(SCALE_IN)]
#[case::full(FULL)]
#[tokio::test]
async fn a_drop_while_keda_is_dead_takes_effect_when_it_is_back(#[case] key: &str) -> Result<()> {
    let scene = Scene::at(35).await?;
    scene.claim(WEB, MANAGER, Some((key, "true"))).await?;
    scene.until_held(WEB, key).await?;
    // A scale-in pause reaches the HPA before the ScaledObject's status.
    scene.log.first(0, SCALED, "Paused", |change| paused(change) == "True").await?;
    scene.keda.kill();
    let at = scene.claim(WEB, MANAGER, None).await?;
    let before = scene.objects().get(WEB).await?.metadata.resource_version;
    scene.metric(WEB, 5);
    if key == SCALE_IN {
        scene.passes(WEB).await?;
    }
    // Neither the HPA nor the ScaledObject was updated.
    assert_eq!(scene.replicas(WEB).await?, 4);
    assert_eq!(scene.objects().get(WEB).await?.metadata.resource_version, before);
    scene.keda.start_again().await?;
    scene.until_resumed(WEB).await?;
    scene.until_replicas(WEB, 1).await?;
    // An older status from before the outage may already say so, and then KEDA writes nothing more.
    scene.log.first(at - 1, SCALED, "not Paused", |change| paused(change) == "False").await?;
    Ok(())
}

#[rstest]
#[case::scale_in(SCALE_IN)]
#[case::full(FULL)]
#[tokio::test]
async fn a_paused_object_is_deleted_with_its_hpa(#[case] key: &str) -> Result<()> {
    let scene = Scene::at(15).await?;
    scene.claim(WEB, MANAGER, Some((key, "true"))).await?;
    scene.until_held(WEB, key).await?;
    scene.objects().delete(WEB, &DeleteParams::default()).await?;
    scene.log.first(0, SCALED, "gone", |change| change.gone).await?;
    wait::until("the HPA to be gone", wait::SOON, || async {
        match scene.hpa(WEB).await {
            Ok(None) => Ok(()),
            other => Err(format!("{other:?}")),
        }
    })
    .await?;
    // The Deployment keeps its replicas.
    assert_eq!(scene.replicas(WEB).await?, 2);
    Ok(())
}

/// KEDA's finalizer keeps a deleted ScaledObject until KEDA is back.
#[tokio::test]
async fn an_object_that_is_deleted_while_keda_is_dead_stays_until_it_is_back() -> Result<()> {
    let scene = Scene::at(15).await?;
    scene.claim(WEB, MANAGER, Some((SCALE_IN, "true"))).await?;
    scene.until_frozen(WEB).await?;
    scene.keda.kill();
    scene.objects().delete(WEB, &DeleteParams::default()).await?;
    let object = scene.objects().get(WEB).await?;
    ensure!(object.metadata.deletion_timestamp.is_some(), "{object:?}");
    // The object is still writable, so a claim on it can be dropped.
    scene.claim(WEB, MANAGER, None).await?;
    scene.keda.start_again().await?;
    scene.log.first(0, SCALED, "gone", |change| change.gone).await?;
    Ok(())
}
