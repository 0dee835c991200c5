//! The chart's tag beside the running one.

use anyhow::Result;
use belay_suite::helms::Major;
use serde_json::json;

use crate::{
    helms::{IMAGE, Scene},
    run::{Cli, Shell},
    shown::has,
};

#[tokio::test(flavor = "multi_thread")]
async fn status_has_the_charts_tag_or_says_why_not() -> Result<()> {
    let scene = Scene::new().await?;
    let _ = scene.helm(Major::Four, "install", "--set image.tag=1.0.0").await?.ok()?;
    scene.roll("1.1.0").await?;
    scene.target().await?;
    let run = |words: &[&str]| Cli::new(scene.cluster, &scene.namespace, words).run();
    let chart = json!({ "release": "web", "image": format!("{IMAGE}:1.0.0"), "tag": "1.0.0" });
    assert_eq!(run(&["status", "web", "-o", "json"]).await.json()?["status"]["chart"], chart);
    assert_eq!(run(&["status", "-o", "json"]).await.json()?["items"][0]["status"]["chart"], chart);
    has(&run(&["status", "-o", "wide"]).await.ok()?, &["CHART-TAG", ":1.1.0", " 1.0.0 "])?;
    let line = format!("Chart:       {IMAGE}:1.0.0");
    has(&run(&["status", "web", "-o", "wide"]).await.ok()?, &[&line])?;

    let rules = json!([{ "apiGroups": ["belay.dev", "apps"], "resources": ["*"], "verbs": ["get", "list"] }]);
    let access = scene.cluster.account(&scene.namespace, "viewer", &rules).await?;
    let viewer = Shell::of(scene.cluster, &format!("viewer-{}", scene.namespace), &access)?;
    let words = format!("status -n {} -o jsonpath={{..chart.unknown}}", scene.namespace);
    let blind = viewer.run(&words).await?;
    has(&blind.stdout, &["secrets is forbidden"])?;
    has(&blind.stderr, &["a chart's tag is unknown"])
}
