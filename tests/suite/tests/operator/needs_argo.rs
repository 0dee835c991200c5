//! The real Argo Rollouts controller.

mod cd;

use anyhow::{Context as _, Result, ensure};
use belay_suite::{
    guide::bed::read_page,
    operator::{Bed, Running, Wiring},
};
use belay_testkit::{
    argo,
    github::{Matching, Reply, Times},
};
use rstest::rstest;
use serde_json::{Value, json};

use crate::{
    automation::{analysing, recorded, runs},
    pipelines::shows,
    support::{kubectl, wait_for_release},
};

/// The object, once the field at `pointer` has a value that `is_final`.
async fn settled(
    bed: &Bed,
    object: &str,
    pointer: &str,
    is_final: fn(&str) -> bool,
) -> Result<Value> {
    bed.wait(object, || async {
        let value: Value = serde_json::from_str(&kubectl(bed, &["get", object, "-ojson"]).await?)?;
        ensure!(
            value.pointer(pointer).and_then(Value::as_str).is_some_and(is_final),
            "{}",
            value["status"]
        );
        Ok(value)
    })
    .await
}

fn has_ended(phase: &str) -> bool {
    !["Pending", "Running"].contains(&phase)
}

#[tokio::test]
async fn argo_rollouts_ends_belays_runs_as_recorded() -> Result<()> {
    let bed = Bed::apart("rollouts").await?;
    let _controller = argo::ArgoRollouts::start(bed.world.cluster).await?;
    let reply =
        Reply::Answer { status: 200, headers: Vec::new(), body: r#"{"rate":3}"#.to_owned() };
    bed.github.script(Matching::path("/rate"), Times::Always, reply)?;
    let cases = [
        ("error", "missing", json!({ "consecutiveErrorLimit": 0 })),
        ("failed", "rate", json!({ "successCondition": "result < 1" })),
        (
            "inconclusive",
            "rate",
            json!({ "successCondition": "result < 1", "failureCondition": "result > 5" }),
        ),
        (
            "successful",
            "rate",
            json!({ "successCondition": "result < {{args.pre-release-timestamp}}" }),
        ),
        ("terminated", "rate", json!({ "interval": "1h", "count": 2 })),
    ];
    let templates = cases.clone().map(|(name, path, mut metric)| {
        metric["name"] = "rate".into();
        metric["provider"]["web"] =
            json!({ "url": format!("{}/{path}", bed.github.base_url()), "jsonPath": "{$.rate}" });
        let metadata =
            json!({ "name": name, "labels": { "belay.dev/target": "web", "health": "true" } });
        argo::object(
            "AnalysisTemplate",
            &metadata,
            &json!({ "args": [{ "name": "pre-release-timestamp" }], "metrics": [metric] }),
        )
    });
    argo::apply(bed.world.cluster, &bed.namespace, &templates).await?;
    let operator = Running::start(&bed, analysing())?;
    shows(&bed, "record web v1", "recorded").await?;
    let mut written = json!({});
    for ((case, ..), name) in cases.iter().zip(runs(&bed, cases.len()).await?) {
        let run = format!("analysisrun/{name}");
        if *case == "terminated" {
            settled(&bed, &run, "/status/phase", |phase| phase == "Running").await?;
            kubectl(
                &bed,
                &["patch", &run, "--type=merge", r#"--patch={"spec":{"terminate":true}}"#],
            )
            .await?;
        }
        let run = settled(&bed, &run, "/status/phase", has_ended).await?;
        let status =
            json!({ "phase": run["status"]["phase"], "message": run["status"]["message"] });
        written[case] =
            json!({ "spec": { "terminate": run["spec"]["terminate"] }, "status": status });
    }
    wait_for_release(&bed, "web", "v1", ("Healthy", "False", "AnalysisFailed")).await?;
    ensure!(written == recorded()?, "recordings/analysis.json should be:\n{written:#}");
    operator.stop().await
}

/// A mock gives Prometheus's answer to the query of the guide's template.
#[rstest]
#[case::no_requests(Some("NaN"), "Successful", "1.1.0")]
#[case::no_request_ever(None, "Error", "1.1.0")]
#[case::few_errors(Some("0.01"), "Successful", "1.1.0")]
#[case::many_errors(Some("0.2"), "Failed", "1.0.0")]
#[tokio::test]
async fn the_guides_metric_rolls_back_only_for_errors(
    #[case] share: Option<&str>,
    #[case] phase: &str,
    #[case] stays: &str,
) -> Result<()> {
    let bed = Bed::apart("metric").await?;
    let _controller = argo::ArgoRollouts::start(bed.world.cluster).await?;
    let samples = Vec::from_iter(share.map(|share| json!({ "metric": {}, "value": [1, share] })));
    let body =
        json!({ "status": "success", "data": { "resultType": "vector", "result": samples } });
    let reply = Reply::Answer { status: 200, headers: Vec::new(), body: body.to_string() };
    bed.github.script(Matching::path("/api/v1/query"), Times::Always, reply)?;

    let operator = bed.following(Wiring::default()).await?;
    bed.release("v1.1.0").await?;
    bed.wait_for_healthy("web", "v1.1.0").await?;
    operator.stop().await?;

    let page = read_page("analysis")?;
    let block = page.split("```").find_map(|block| block.strip_prefix("yaml"));
    let mut template: Value = serde_yaml::from_str(block.context("no template")?)?;
    let metric = &mut template["spec"]["metrics"][0];
    metric["interval"] = "1s".into();
    metric["consecutiveErrorLimit"] = 0.into();
    metric["provider"]["prometheus"]["address"] = bed.github.base_url().to_string().into();
    argo::apply(bed.world.cluster, &bed.namespace, &[template]).await?;
    let operator = Running::start(&bed, analysing())?;

    let run = format!("analysisrun/{}", runs(&bed, 1).await?[0]);
    let run = settled(&bed, &run, "/status/phase", has_ended).await?;
    assert_eq!(run["status"]["phase"], phase, "{}", run["status"]);
    let result = match phase {
        "Successful" => ("AnalysisPassed", "True", "AnalysisSuccessful"),
        "Failed" => ("RollbackRequired", "True", "AnalysisFailed"),
        _ => ("AnalysisPassed", "Unknown", "AnalysisError"),
    };
    wait_for_release(&bed, "web", "v1.1.0", result).await?;
    bed.wait_for_image("web", &bed.image(stays)).await?;
    operator.stop().await
}
