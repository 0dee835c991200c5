//! Pauses and annotations that another manager set on the ScaledObject.

use anyhow::{Result, ensure};
use belay_api::target::Note;
use belay_suite::{
    keda::{FULL, SCALE_IN},
    operator::{
        Wiring,
        support::{events, roll, wait_for_event},
    },
};
use rstest::rstest;
use serde_json::{Value, json};

use crate::scene::{OWNER, Scene, WEB};

/// The existing pause suffices, so the operator claims nothing and leaves it in place.
#[rstest]
#[case::of_scale_in(SCALE_IN, "true")]
#[case::exhaustive_of_everything(FULL, "true")]
#[case::exhaustive_with_a_word(FULL, "until-monday")]
#[case::exhaustive_at_a_number("autoscaling.keda.sh/paused-replicas", "4")]
#[tokio::test]
async fn a_pause_from_before_is_left_alone(#[case] key: &str, #[case] value: &str) -> Result<()> {
    let (scene, operator) = Scene::following("foreign", Wiring::default()).await?;
    scene.scaling.annotate(WEB, key, json!(value)).await?;
    if key == SCALE_IN {
        scene.scaling.until_frozen(WEB).await?;
    } else {
        scene.scaling.until_stopped(WEB).await?;
    }
    roll(&scene, "v1.1.0").await?;
    assert_eq!(scene.claims()?, [None]);
    assert_eq!(scene.scaling.annotation(WEB, key).await?.as_deref(), Some(value));
    ensure!(events(&scene, "RolledUnpaused").await?.is_empty());
    ensure!(events(&scene, "ResumeUnproven").await?.is_empty());
    operator.stop().await
}

#[tokio::test]
async fn a_pause_that_a_person_applies_after_ours_survives_it() -> Result<()> {
    let (scene, operator) = Scene::following("after", Wiring::default()).await?;
    scene.rolling("1.1.0").await?;
    scene.until_claimed(WEB).await?;
    scene.scaling.claim(WEB, "person", Some((SCALE_IN, "true"))).await?;
    // The release fails and is rolled back.
    scene.fail_and_return("1.1.0").await?;
    scene.wait_for_healthy(WEB, "v1.0.0").await?;
    scene.until_dropped().await?;
    assert_eq!(scene.scaling.annotation(WEB, SCALE_IN).await?.as_deref(), Some("true"));
    assert_eq!(scene.scaling.annotation(WEB, OWNER).await?, None);
    scene.scaling.until_frozen(WEB).await?;
    ensure!(events(&scene, "ResumeUnproven").await?.is_empty());
    operator.stop().await
}

mod exhaustive {
    use super::*;

    #[tokio::test]
    async fn a_pause_that_is_taken_away_in_mid_rollout_is_claimed_again() -> Result<()> {
        let (scene, operator) = Scene::following("stripped", Wiring::default()).await?;
        scene.rolling("1.1.0").await?;
        let before = scene.until_claimed(WEB).await?;
        scene.scaling.annotate(WEB, SCALE_IN, Value::Null).await?;
        wait_for_event(&scene, "PauseLost", &["Warning", WEB]).await?;
        scene
            .wait("the pause to be back", || async {
                let found = scene.scaling.annotation(WEB, SCALE_IN).await?;
                ensure!(found.as_deref() == Some("true"), "{found:?}");
                Ok(())
            })
            .await?;
        scene.scaling.until_frozen(WEB).await?;
        assert_eq!(scene.until_claimed(WEB).await?["release"], before["release"]);
        operator.stop().await
    }

    /// A manager that changes the annotation in mid-rollout keeps it. The operator does not fight
    /// back.
    #[tokio::test]
    async fn a_key_that_somebody_else_sets_in_mid_rollout_is_yielded() -> Result<()> {
        let (scene, operator) = Scene::following("yielded", Wiring::default()).await?;
        scene.rolling("1.1.0").await?;
        scene.until_claimed(WEB).await?;
        scene.scaling.annotate(WEB, SCALE_IN, json!("false")).await?;
        let words = scene.noted(Note::RolledUnpaused).await?;
        ensure!(words.contains(SCALE_IN), "{words}");
        assert_eq!(scene.scaling.annotation(WEB, SCALE_IN).await?.as_deref(), Some("false"));
        scene.scaling.metric(WEB, 5);
        scene.scaling.until_replicas(WEB, 1).await?;
        operator.stop().await
    }
}
