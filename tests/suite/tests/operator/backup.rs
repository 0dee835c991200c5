//! A restore from backup on the real API server.

use anyhow::{Result, ensure};
use belay_api::target::Gate;
use belay_components::Binary;
use belay_suite::operator::{Bed, Wiring};
use serde_json::{Value, json};

use crate::support::{ask_for, ended, following_to, gated, kubectl, polls, rollback};

#[tokio::test]
async fn a_restored_target_stays_rolled_back_and_can_go_further_back() -> Result<()> {
    let bed = Bed::new("backup").await?;
    let operator = following_to(&bed, Wiring::default(), &["v1.1.0", "v1.2.0"]).await?;
    ask_for(&bed, rollback("old", ""), |_| {}).await?;
    let before = ended(&bed, "old", "DeploymentSucceeded").await?;
    let kinds = "deployments,rollbacks,releases";
    let backup = bed
        .wait("all statuses to be saved", || async {
            let mut list: Value =
                serde_json::from_str(&kubectl(&bed, &["get", kinds, "-o", "json"]).await?)?;
            let objects: Vec<Value> = serde_json::from_value(list["items"].take())?;
            for object in &objects[1..] {
                let saved = object["metadata"]["annotations"]["belay.dev/saved-status"].as_str();
                ensure!(
                    serde_json::from_str::<Value>(saved.unwrap_or_default())?["status"]
                        == object["status"],
                    "{object}"
                );
            }
            Ok(objects)
        })
        .await?;
    operator.stop().await?;
    kubectl(&bed, &["delete", &format!("{kinds},releasetargets"), "--all"]).await?;

    let operator = bed.operator()?;
    for mut object in backup {
        let metadata = &object["metadata"];
        object["metadata"] =
            json!({ "name": metadata["name"], "annotations": metadata["annotations"] });
        let tool = bed.world.cluster.tool(Binary::Kubectl)?.args([
            "create",
            "-n",
            &bed.namespace,
            "-f",
            "-",
        ]);
        tool.input(object.to_string()).ok().await?;
        polls(&bed, 2).await?;
    }
    gated(&bed, "web", "v1.2.0", Gate::Blocked).await?;
    assert_eq!(ended(&bed, "old", "DeploymentSucceeded").await?, before);
    assert_eq!(bed.live("web").await?, bed.image("1.1.0"));
    ask_for(&bed, rollback("new", ""), |_| {}).await?;
    bed.wait_for_image("web", &bed.image("1.0.0")).await?;
    operator.stop().await
}

#[tokio::test]
async fn a_saved_status_that_the_api_server_refuses_holds_nothing_up() -> Result<()> {
    let bed = Bed::new("refused").await?;
    let operator = bed.following(Wiring::default()).await?;
    let saved = json!({ "name": "web-0000000", "status": { "signature": "not hex" } });
    let release = json!({
        "metadata": {
            "name": "web-0000000", "annotations": { "belay.dev/saved-status": saved.to_string() },
        },
        "config": { "targetName": "web", "revisions": [{ "name": "application", "id": "v0.1.0" }] },
    });
    bed.releases()
        .create(&kube::api::PostParams::default(), &serde_json::from_value(release)?)
        .await?;
    polls(&bed, 2).await?;
    crate::support::roll(&bed, "v1.1.0").await?;
    operator.stop().await
}
