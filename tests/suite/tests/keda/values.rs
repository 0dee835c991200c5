//! Which annotation values KEDA treats as a pause.

use anyhow::Result;
use belay_suite::keda::{FULL, Kind, SCALE_IN};
use rstest::rstest;
use serde_json::{Value, json};

use crate::scene::{HPA, SCALED, Scene, WEB, paused, policy};

const SCALE_OUT: &str = "autoscaling.keda.sh/paused-scale-out";
const REPLICAS: &str = "autoscaling.keda.sh/paused-replicas";

/// KEDA parses the value as a Go boolean, and treats anything unparsable as true.
#[rstest]
#[case::a_word(FULL, "banana")]
#[case::a_digit(FULL, "1")]
#[case::a_word_for_scale_in(SCALE_IN, "banana")]
#[case::a_digit_for_scale_in(SCALE_IN, "1")]
#[tokio::test]
async fn any_value_but_a_false_one_pauses(#[case] key: &str, #[case] value: &str) -> Result<()> {
    let scene = Scene::at(15).await?;
    scene.annotate(WEB, key, json!(value)).await?;
    scene.until_held(WEB, key).await
}

#[rstest]
#[case::a_word(FULL, "false")]
#[case::a_letter(FULL, "F")]
#[case::a_word_for_scale_in(SCALE_IN, "false")]
#[case::a_digit_for_scale_in(SCALE_IN, "0")]
#[tokio::test]
async fn a_false_value_does_not_pause(#[case] key: &str, #[case] value: &str) -> Result<()> {
    let scene = Scene::at(35).await?;
    scene.annotate(WEB, key, json!("true")).await?;
    scene.until_held(WEB, key).await?;
    scene.annotate(WEB, key, json!(value)).await?;
    scene.until_resumed(WEB).await?;
    scene.metric(WEB, 5);
    scene.until_replicas(WEB, 1).await
}

#[tokio::test]
async fn paused_replicas_pauses_whatever_else_is_said() -> Result<()> {
    let scene = Scene::at(35).await?;
    scene.annotate(WEB, FULL, json!("false")).await?;
    scene.annotate(WEB, REPLICAS, json!("2")).await?;
    scene.until_stopped(WEB).await?;
    scene.until_replicas(WEB, 2).await?;
    scene.annotate(WEB, REPLICAS, Value::Null).await?;
    scene.until_resumed(WEB).await?;
    scene.until_replicas(WEB, 4).await
}

/// The condition says Paused while scale-in continues, so it does not distinguish the kinds of
/// pause.
#[tokio::test]
async fn a_pause_of_scale_out_holds_no_scale_in_still() -> Result<()> {
    let scene = Scene::at(35).await?;
    let at = scene.annotate(WEB, SCALE_OUT, json!("true")).await?;
    scene.log.first(at, SCALED, "Paused", |change| paused(change) == "True").await?;
    let up = |change: &belay_suite::keda::Change| {
        change.object["spec"]["behavior"]["scaleUp"]["selectPolicy"] == "Disabled"
    };
    scene.log.first(at, HPA, "scale-out disabled", up).await?;
    let all = scene.log.after(at, Kind::Hpa, HPA.1)?;
    assert!(all.iter().all(|change| policy(change) != "Disabled"), "{all:?}");
    scene.metric(WEB, 5);
    scene.until_replicas(WEB, 1).await
}
