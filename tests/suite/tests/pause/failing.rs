//! Rollouts that fail, are undone or end otherwise. One pause lasts throughout, and none remains.

use anyhow::{Result, ensure};
use belay_suite::operator::{
    Wiring, condition,
    support::{ask_for, ended, roll, rollback, wait_for_event},
};
use kube::{ResourceExt as _, api::DeleteParams};
use rstest::rstest;
use serde_json::{Value, json};

use crate::scene::{Scene, WEB, impatient};

/// How a rollout ends, other than by an ordinary verdict.
#[derive(Debug, Clone, Copy)]
enum End {
    /// A person sets another image.
    Changed,
    /// The workload goes.
    Deleted,
    /// The workload is no longer followed.
    Unfollowed,
    /// Its annotations become invalid, and it fails by the last valid ones.
    Unreadable,
    /// It is only observed from now on.
    Observed,
    /// Pausing is turned off.
    Unpaused,
    /// It no longer names a ScaledObject.
    Unnamed,
}

#[rstest]
#[case::exhaustive_changed_by_a_person(End::Changed)]
#[case::deleted(End::Deleted)]
#[case::unfollowed(End::Unfollowed)]
#[case::exhaustive_unreadable(End::Unreadable)]
#[case::exhaustive_only_observed(End::Observed)]
#[case::exhaustive_not_to_be_paused(End::Unpaused)]
#[case::exhaustive_without_its_scaled_object(End::Unnamed)]
#[tokio::test]
async fn a_rollout_that_ends_in_another_way_leaves_no_pause(#[case] end: End) -> Result<()> {
    let (scene, operator) = Scene::following("ends", Wiring::default()).await?;
    if matches!(end, End::Unreadable) {
        scene.annotate(WEB, "deadline", json!("20s")).await?;
    }
    scene.rolling("1.1.0").await?;
    scene.until_claimed(WEB).await?;
    match end {
        End::Changed => scene.set_image(WEB, &scene.image("0.9.0"), "kubectl-edit").await?,
        End::Deleted => {
            scene.deployments().delete(WEB, &DeleteParams::background()).await?;
        }
        End::Unfollowed => scene.annotate(WEB, "repo", Value::Null).await?,
        End::Unreadable => {
            scene.annotate(WEB, "bake", json!("soon")).await?;
            scene.wait_for_image(WEB, &scene.image("1.0.0")).await?;
        }
        End::Observed => scene.annotate(WEB, "mode", json!("observe")).await?,
        End::Unpaused => scene.annotate(WEB, "pause", json!("none")).await?,
        End::Unnamed => scene.annotate(WEB, "scaledobject", Value::Null).await?,
    }
    scene.until_dropped().await?;
    let annotations = scene.scaling.objects().get(WEB).await?.annotations().clone();
    ensure!(!annotations.keys().any(|key| key.contains("pause")), "{annotations:?}");
    operator.stop().await
}

mod exhaustive {
    use super::*;

    /// An explicitly required pause delays a rollout, but not a Rollback.
    #[tokio::test]
    async fn a_rollback_does_not_wait_for_keda() -> Result<()> {
        let (scene, operator) = Scene::following_as(
            "outage",
            impatient(),
            |workload| workload.annotation("belay.dev/pause", "scale-in"),
            |object| object,
        )
        .await?;
        roll(&scene, "v1.1.0").await?;
        scene.until_dropped().await?;
        scene.scaling.keda.kill();
        ask_for(&scene, rollback("web-back", ""), |_| ()).await?;
        ended(&scene, "web-back", "DeploymentSucceeded").await?;
        wait_for_event(&scene, "RolledUnpaused", &["Warning", WEB]).await?;
        scene.until_dropped().await?;
        operator.stop().await
    }

    /// A hold stops later rollouts. The current one keeps its pause until it ends.
    #[tokio::test]
    async fn a_hold_in_mid_rollout_keeps_the_pause_to_its_end() -> Result<()> {
        let (scene, operator) = Scene::following("hold", Wiring::default()).await?;
        scene.rolling("1.1.0").await?;
        scene.until_claimed(WEB).await?;
        scene.annotate(WEB, "hold", json!("true")).await?;
        scene.fail_and_return("1.1.0").await?;
        scene.until_dropped().await?;
        let claims: Vec<Value> = scene.claims()?.into_iter().flatten().collect();
        ensure!(claims.len() == 1, "{claims:?}");
        let release = scene.wait_for_healthy(WEB, "v1.0.0").await?;
        let conditions = release.status.unwrap_or_default().conditions;
        ensure!(condition(&conditions, "Active").is_some_and(|active| active.status == "True"));
        operator.stop().await
    }
}
