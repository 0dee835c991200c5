//! Tests of `history`.

use anyhow::Result;
use kubectl_release::Exit;
use serde_json::json;

use crate::{
    scene::{Scene, activation, condition, release_name},
    shown::{ago, has},
    status::healthy,
};

const DAY: i64 = 86_400;

/// 1.9.0 failed and was rolled back from, 1.9.2 is active, 2.0.0 failed.
async fn story(scene: &Scene) -> Result<()> {
    let failed = |message: &str, seconds: i64| -> Result<serde_json::Value> {
        Ok(json!([
            condition("Active", "False", "RolledBack", "", seconds)?,
            condition("Healthy", "False", "ImagePullFailed", message, seconds)?,
            condition("Blocked", "True", "RolloutFailed", "", seconds)?,
            condition("Ready", "False", "Failed", "", seconds)?,
        ]))
    };
    scene
        .release(
            "web",
            "2.0.0",
            json!({
                "activations": [activation(120, Some(60), "GitHub v2.0.0", Some("Failed"))?],
                "conditions": failed("ImagePullBackOff: manifest unknown", 60)?,
            }),
        )
        .await?;
    scene
        .release(
            "web",
            "1.9.2",
            json!({
                "activations": [activation(3 * DAY, None, "GitHub v1.9.2", Some("Healthy"))?],
                "progress": {"succeededTime": ago(3 * DAY - 48)?},
                "conditions": [
                    condition("Active", "True", "Applied", "", 3 * DAY)?,
                    condition("Ready", "True", "Healthy", "", 3 * DAY)?,
                ],
            }),
        )
        .await?;
    let start = 9 * DAY;
    scene
        .release(
            "web",
            "1.9.1",
            json!({
                "activations": [activation(start, Some(3 * DAY), "alice (kubectl release)",
                    Some("Healthy"))?],
                "progress": {"succeededTime": ago(start - 51)?},
                "conditions": [condition("Ready", "True", "Superseded", "", 3 * DAY)?],
            }),
        )
        .await?;
    let gone = release_name("web", "1.8.9");
    scene
        .release(
            "web",
            "1.9.0",
            json!({
                "activations": [activation(start + 600, Some(start), "GitHub v1.9.0",
                    Some("Failed"))?],
                "previousRelease": {"releaseRef": {"target": "web", "name": gone},
                    "transitionTime": ago(start + 600)?},
                "conditions": failed("3 pods CrashLoopBackOff", start)?,
            }),
        )
        .await?;
    let from = release_name("web", "1.9.0");
    let to = release_name("web", "1.9.1");
    scene
        .rollback(
            "web-back",
            json!({
                "toReleaseRef": {"target": "web", "name": to},
                "reason": "crashes",
                "initiatedBy": {"principal": "alice (kubectl release)", "type": "user"},
            }),
            json!({
                "startTime": ago(start + 10)?,
                "completionTime": ago(start - 51)?,
                "fromReleaseRef": {"target": "web", "name": from},
                "toReleaseRef": {"target": "web", "name": to},
            }),
        )
        .await
}

#[tokio::test]
async fn a_history_tells_what_became_of_each_release() -> Result<()> {
    let scene = Scene::new("history").await?;
    story(&scene).await?;
    let shell = scene.shell()?;
    let ran = shell.run("history web").await?;
    insta::assert_snapshot!(ran.stdout);
    assert_eq!(ran.stderr, "note: the Releases of older versions have been deleted\n");
    let two = shell.run("history web --limit 2 -o name").await?;
    let names = [release_name("web", "2.0.0"), release_name("web", "1.9.2")]
        .map(|name| format!("release.belay.dev/{name}\n"));
    assert_eq!(two.stdout, names.concat());
    assert_eq!(two.stderr, "note: 2 of 4 Releases (--limit)\n");
    Ok(())
}

#[tokio::test]
async fn without_a_name_it_is_one_timeline() -> Result<()> {
    let scene = Scene::new("timeline").await?;
    story(&scene).await?;
    // The first deployment of a version stays visible after a return to it.
    let mut again = activation(DAY, None, "kubectl-set", None)?;
    again["ordinal"] = json!(2);
    let first = activation(5 * DAY, Some(4 * DAY), "GitHub v0.4.0", Some("Healthy"))?;
    scene.release("cart", "0.4.0", json!({ "activations": [first, again] })).await?;
    let shell = scene.shell()?;
    insta::assert_snapshot!(shell.run("history").await?.answer()?);
    let all = shell.run("history cart -A -o jsonpath={.items[*].by}").await?.answer()?;
    has(&all, &["kubectl-set", "GitHub v0.4.0"])?;
    let two = shell.run("history --limit 2 -o jsonpath={.items[*].event}").await?;
    assert_eq!(two.stdout, "failed deployed");
    assert_eq!(two.stderr, "note: 2 of 8 changes (--limit)\n");
    Ok(())
}

#[tokio::test]
async fn two_releases_are_compared_by_the_templates_of_their_replica_sets() -> Result<()> {
    let scene = Scene::new("diff").await?;
    scene.deployment("web", "1.9.1", 0).await?;
    scene.available("web", 0).await?;
    scene.apply_image("web", "1.9.2", "belay-operator").await?;
    story(&scene).await?;
    scene.target("web", json!({})).await?;
    let shell = scene.shell()?;
    // The controller creates the second ReplicaSet asynchronously.
    let differ =
        belay_testkit::wait::until("both templates", belay_testkit::wait::SOON, || async {
            let ran = shell.run("history web --diff 1.9.2,1.9.1 --exit-code").await;
            let ran = ran.map_err(|error| error.to_string())?;
            if ran.stderr.is_empty() { Ok(ran) } else { Err(ran.stderr) }
        })
        .await?;
    assert_eq!(differ.exit, Exit::Error);
    insta::assert_snapshot!(differ.stdout);
    let same = shell.run("history web --diff -2,-2 --exit-code").await?;
    assert_eq!((same.exit, same.stdout.as_str()), (Exit::Done, ""));
    let gone = shell.run("history web --diff -1,-9").await?;
    assert_eq!(gone.exit, Exit::Usage);
    Ok(())
}

#[tokio::test]
async fn a_commit_is_shown_in_short_and_can_be_typed_so() -> Result<()> {
    let scene = Scene::new("commits").await?;
    healthy(&scene).await?;
    let tag = "sha-80dccc41e51f3d33807c4f1c9a20b35cec01ab9a";
    let run = activation(20 * DAY, Some(9 * DAY), "ci (kubectl release)", Some("Healthy"))?;
    scene.release("web", tag, json!({ "activations": [run] })).await?;
    let shell = scene.shell()?;

    has(&shell.run("history web").await?.stdout, &["web:sha-80dccc4 "])?;
    for whole in ["history web -o wide", "history web -o json"] {
        has(&shell.run(whole).await?.stdout, &[tag])?;
    }
    for typed in ["sha-80dccc4", "80dccc4"] {
        has(&shell.run(&format!("rollback web --to {typed} --dry-run")).await?.answer()?, &[tag])?;
    }
    Ok(())
}
