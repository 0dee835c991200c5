//! The act for `--rollouts`: a failing metric rolls a release back.

use anyhow::Result;
use belay_testkit::{
    argo,
    github::{Matching, Reply, Times},
};
use serde_json::json;

use super::{
    acts::Act,
    stage::{SHOP, Stage},
    tell,
};

pub(super) const ACT: Act =
    Act { title: "A metric fails a release", play: |stage| Box::pin(play(stage)) };

async fn play(stage: &Stage) -> Result<String> {
    let api = stage.api();
    tell::say(
        "An AnalysisTemplate with the labels belay.dev/target=api and rollback=true allows 5 % of requests \
         to fail. The Argo Rollouts controller is real. The metric is scripted: 30 % at first, then 0.",
    );

    for (times, rate) in [(Times::Next(1), 0.3), (Times::Always, 0.0)] {
        let body = json!({ "rate": rate }).to_string();
        stage.github.script(
            Matching::path("/errors"),
            times,
            Reply::Answer { status: 200, headers: Vec::new(), body },
        )?;
    }

    let web =
        json!({ "url": format!("{}/errors", stage.github.base_url()), "jsonPath": "{$.rate}" });
    let metric = json!({ "name": "error-rate", "successCondition": "result < 0.05", "provider": { "web": web } });
    let metadata =
        json!({ "name": "errors", "labels": { "belay.dev/target": "api", "rollback": "true" } });
    argo::apply(
        stage.cluster,
        SHOP,
        &[argo::object("AnalysisTemplate", &metadata, &json!({ "metrics": [metric] }))],
    )
    .await?;

    api.publish("1.3.0").await?;
    stage.wait("v1.3.0 to be blocked", || api.refused("1.3.0")).await?;
    api.healthy("1.1.0").await?;
    api.wait_for_reason("RolledBack").await?;
    tell::fact(
        "the pods of v1.3.0 became ready, its analysis failed, and Belay rolled back to v1.1.0",
    );
    stage.kubectl("get analysisruns").await?;
    stage.kubectl("release history api").await?;
    Ok("Belay rolled the release back".to_owned())
}
