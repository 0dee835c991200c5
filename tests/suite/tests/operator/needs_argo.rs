//! The real Argo Rollouts controller.

mod cd;

use anyhow::{Result, ensure};
use belay_suite::operator::{Bed, Running};
use belay_testkit::{
    argo,
    github::{Matching, Reply, Times},
};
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
        let run =
            settled(&bed, &run, "/status/phase", |phase| !["Pending", "Running"].contains(&phase))
                .await?;
        let status =
            json!({ "phase": run["status"]["phase"], "message": run["status"]["message"] });
        written[case] =
            json!({ "spec": { "terminate": run["spec"]["terminate"] }, "status": status });
    }
    wait_for_release(&bed, "web", "v1", ("Healthy", "False", "AnalysisFailed")).await?;
    ensure!(written == recorded()?, "recordings/analysis.json should be:\n{written:#}");
    operator.stop().await
}
