//! The order of KEDA's and the HPA controller's steps in a pause, by etcd revision.

use anyhow::{Result, ensure};
use belay_suite::keda::{FULL, MANAGER, SCALE_IN};

use crate::scene::{HPA, SCALED, Scene, WEB, is_observed, paused, policy};

#[tokio::test]
async fn needs_keda_a_pause_of_scale_in_is_in_the_hpa_before_keda_says_so() -> Result<()> {
    let scene = Scene::at(35).await?;
    let at = scene.claim(WEB, MANAGER, Some((SCALE_IN, "true"))).await?;
    let disabled =
        scene.log.first(at, HPA, "Disabled", |change| policy(change) == "Disabled").await?;
    let told = scene.log.first(at, SCALED, "Paused", |change| paused(change) == "True").await?;
    assert!(disabled.version < told.version, "{disabled:?}\n{told:?}");
    scene
        .log
        .first(at, HPA, "seen by its controller", |change| {
            policy(change) == "Disabled" && is_observed(change)
        })
        .await?;
    let was_gone = scene.log.after(at, HPA.0, HPA.1)?.iter().any(|change| change.gone);
    assert!(!was_gone, "the HPA was deleted");
    // Once the pause is dropped, the HPA scales in again.
    let at = scene.claim(WEB, MANAGER, None).await?;
    let free = |change: &_| policy(change) != "Disabled" && is_observed(change);
    scene.log.first(at, HPA, "free and seen by its controller", free).await?;
    scene.log.first(at, SCALED, "not Paused", |change| paused(change) == "False").await?;
    scene.metric(WEB, 5);
    scene.until_replicas(WEB, 1).await
}

#[tokio::test]
async fn a_full_pause_is_told_before_the_hpa_is_gone() -> Result<()> {
    let scene = Scene::at(35).await?;
    let at = scene.claim(WEB, MANAGER, Some((FULL, "true"))).await?;
    let told = scene.log.first(at, SCALED, "Paused", |change| paused(change) == "True").await?;
    let gone = scene.log.first(at, HPA, "gone", |change| change.gone).await?;
    assert!(told.version < gone.version, "{told:?}\n{gone:?}");
    Ok(())
}

/// KEDA may report Paused=True again after the annotation is gone. An HPA that exists and is
/// observed stays so, which makes it the proof of resumption. KEDA's condition is not.
#[tokio::test]
async fn after_a_full_pause_the_hpa_tells_the_truth_and_the_condition_may_flap() -> Result<()> {
    let scene = Scene::at(35).await?;
    for _ in 0..4 {
        scene.claim(WEB, MANAGER, Some((FULL, "true"))).await?;
        scene.until_stopped(WEB).await?;
        let at = scene.claim(WEB, MANAGER, None).await?;
        let free = |change: &_| policy(change) != "Disabled" && is_observed(change);
        let resumed = scene.log.first(at, HPA, "seen by its controller", free).await?;
        // After a few more syncs, both controllers have settled.
        scene.passes(WEB).await?;
        let end =
            scene.log.first(at, SCALED, "not Paused", |change| paused(change) == "False").await?;
        ensure!(end.version > at, "{end:?}");
        let later = scene.log.after(resumed.version, HPA.0, HPA.1)?;
        let broken = later.iter().find(|change| change.gone || policy(change) == "Disabled");
        ensure!(broken.is_none(), "after it had resumed: {broken:?}");
        let last = scene.log.after(at, SCALED.0, SCALED.1)?;
        ensure!(last.last().is_some_and(|change| paused(change) == "False"), "{last:?}");
    }
    Ok(())
}
