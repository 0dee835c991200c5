//! The real Argo Rollouts controller and the real Argo CD.

use std::{fs, path::Path, process::Command};

use anyhow::{Context as _, Result, ensure};
use belay_api::rollback::Driver;
use belay_suite::operator::{Bed, Running, Wiring, World};
use belay_testkit::{
    argo::{self, ArgoCd},
    fault::{Calls, Fault, FaultPlan, Nth},
    github::{Matching, Reply, Times},
};
use serde_json::{Value, json};

use crate::{
    automation::{analysing, recorded, runs},
    pipelines::{deploy, drivers, shows},
    support::{ask_for, ended, kubectl, rollback, traced, wait_for_release},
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
    let bed = Bed::in_world(World::apart().await?, "rollouts").await?;
    let _controller = argo::rollouts(bed.world.cluster).await?;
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

/// A git repository whose tags `v1` and `v2` each have a ConfigMap that names the tag.
fn repository(folder: &Path) -> Result<()> {
    for tag in ["v1", "v2"] {
        let map = json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": { "name": "web" }, "data": { "tag": tag } });
        fs::write(folder.join("web.json"), map.to_string())?;
        for words in ["init", "add .", "commit -m change", &format!("tag {tag}")] {
            let mut git = Command::new("git");
            git.args(["-c", "user.name=test", "-c", "user.email=test@example.invalid"])
                .args(words.split(' '));
            ensure!(
                git.env("GIT_CONFIG_GLOBAL", "/dev/null")
                    .current_dir(folder)
                    .output()?
                    .status
                    .success(),
                "git {words}"
            );
        }
    }
    Ok(())
}

#[tokio::test]
async fn argo_cd_syncs_once_with_consent_although_the_operator_dies() -> Result<()> {
    let (bed, git) = (Bed::in_world(World::apart().await?, "argocd").await?, tempfile::tempdir()?);
    let server = ArgoCd::start(bed.world.cluster, &bed.namespace).await?;
    repository(git.path())?;
    let spec = json!({
        "project": "default",
        "source": { "repoURL": format!("file://{}", git.path().display()), "path": ".", "targetRevision": "v2" },
        "destination": { "name": "in-cluster", "namespace": bed.namespace },
    });
    argo::apply(
        bed.world.cluster,
        &bed.namespace,
        &[argo::object("Application", &json!({ "name": "web" }), &spec)],
    )
    .await?;
    let plan = FaultPlan::new();
    let first = Running::start(
        &bed,
        Wiring { client: Some(traced(&bed, &plan)?), ..drivers(&bed, &server.url)? },
    )?;
    deploy(&bed).await?;
    for (command, token, why) in [
        ("", "a.b.c", "renew the operator's token"),
        ("", &server.token, "lacks the annotation"),
        (" --option argocd_app_name=absent", &server.token, "lacks the annotation"),
    ] {
        fs::write(&bed.token, token)?;
        shows(&bed, &format!("rollback web --driver argocd --yes --wait=1m{command}"), why).await?;
    }
    kubectl(
        &bed,
        &["annotate", "application/web", &format!("belay.dev/moved-by={}/web", bed.namespace)],
    )
    .await?;
    // Its start, its attempt, and then the driver's answer.
    plan.inject(
        Calls::any().writes().resource("rollbacks/status").name("back"),
        Nth::Only(3),
        Fault::CrashBefore,
    );
    ask_for(&bed, rollback("back", ""), |spec| spec.driver = Driver::Argocd).await?;
    bed.wait("the crash", || async { plan.has_crashed().then_some(()).context("not yet") }).await?;
    first.kill().await;
    settled(&bed, "configmap/web", "/data/tag", |tag| tag == "v1").await?;
    let second = Running::start(&bed, drivers(&bed, &server.url)?)?;
    let end = ended(&bed, "back", "DeploymentSucceeded").await?;
    assert_eq!(end.deployment_url, Some(format!("{}/applications/web", server.url)));
    let application =
        settled(&bed, "application/web", "/status/sync/status", |sync| sync == "Synced").await?;
    assert_eq!(application["status"]["history"].as_array().map(Vec::len), Some(1));
    // With automatic sync, Argo CD competes for the operation.
    kubectl(
        &bed,
        &[
            "patch",
            "application/web",
            "--type=merge",
            r#"--patch={"spec":{"syncPolicy":{"automated":{}}}}"#,
        ],
    )
    .await?;
    shows(&bed, "rollback web --driver argocd --to v2 --force --yes --wait=1m", "v2 is deployed")
        .await?;
    settled(&bed, "configmap/web", "/data/tag", |tag| tag == "v2").await?;
    second.stop().await
}
