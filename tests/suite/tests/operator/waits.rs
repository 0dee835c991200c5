//! What `status --for` and `deploy --wait` tell a CI job about a group, and about a refusal.

use anyhow::{Result, ensure};
use belay_api::target::StalledReason;
use belay_components::Binary;
use belay_engine::workload::WorkloadKind;
use belay_suite::operator::{Bed, Running, Wiring};
use belay_testkit::objects::Workload;
use kubectl_release::Exit;
use serde_json::json;

use crate::{
    admission::Policy,
    pipelines::run_plugin,
    support::{APP, REPO, kubectl, scale, stalled, wired},
};

async fn ends(bed: &Bed, words: &str, expected: Exit, text: &str) -> Result<()> {
    let (exit, shown) = run_plugin(bed, words).await;
    ensure!(exit == expected && shown.contains(text), "{words}: {exit:?}\n{shown}");
    Ok(())
}

#[tokio::test]
async fn a_wait_for_a_version_judges_every_member_of_the_group() -> Result<()> {
    let bed = Bed::new("whole-group").await?;
    // The worker has an image of its own, whose label decides what its pods do.
    let worker = format!("{}/worker", bed.namespace);
    let release = async |tag: &str, fate: &str| {
        bed.world.registry.push_version(&worker, tag, fate).await?;
        let digest = bed.push(tag).await?;
        bed.publish(&format!("v{tag}"))?;
        anyhow::Ok(digest)
    };
    release("1.0.0", "first").await?;

    let image = format!("{}/{worker}:1.0.0", bed.world.registry.host());
    let members = [
        Workload::deployment("web").replicas(1).image(APP, &bed.image("1.0.0")),
        Workload::deployment("worker").replicas(1).image(APP, &image),
        Workload::job("report").image(APP, &bed.image("1.0.0")).scheduled(),
    ];
    for member in members {
        let member = member
            .annotation("belay.dev/repo", REPO)
            .annotation("belay.dev/group", "shop")
            .annotation("belay.dev/bake", "1s");
        let tool = bed.world.cluster.tool(Binary::Kubectl)?.args(["-n", &bed.namespace]);
        let tool = tool.args(["create", "--field-manager=helm", "-f", "-"]);
        tool.input(member.json().to_string()).ok().await?;
    }
    let wiring = wired(|settings| settings.kinds = WorkloadKind::FOLLOWABLE.into());
    let operator = Running::start(&bed, wiring)?;
    for name in ["web", "worker", "cronjob.report"] {
        bed.wait_for_healthy(name, "v1.0.0").await?;
    }
    let wait = |until: &str, version: &str, timeout: &str| {
        format!("status web --until {until} --for {version} --timeout {timeout}")
    };

    // The worker's long bake keeps the CronJob behind. The digest is not that of the worker.
    bed.annotate("worker", "bake", json!("1h")).await?;
    let digest = release("1.1.0", "second").await?;
    bed.wait_for_healthy("web", "v1.1.0").await?;
    ends(&bed, &wait("rolled-out", &digest, "2m"), Exit::Done, "").await?;
    bed.annotate("worker", "bake", json!("1s")).await?;
    ends(&bed, &wait("ready", &digest, "2m"), Exit::Done, "").await?;
    let image = kubectl(&bed, &["get", "cronjob/report", "-o=jsonpath={..image}"]).await?;
    ensure!(image.contains(":1.1.0"), "{image}");

    // Without the CronJob, `web` is Ready while the worker crashes.
    kubectl(&bed, &["delete", "cronjob/report"]).await?;
    release("1.2.0", "crash-loop").await?;
    bed.wait_for_healthy("web", "v1.2.0").await?;
    bed.wait_for_condition("web", "Ready", "Ready").await?;
    for until in ["ready", "rolled-out"] {
        let lacking = "it has not arrived on worker yet";
        ends(&bed, &wait(until, "v1.2.0", "1s"), Exit::Timeout, lacking).await?;
    }

    // Somebody who may get only this target learns which permission is missing.
    let get_only = ["create", "role", "get", "--verb=get", "--resource=releasetargets,deployments"];
    kubectl(&bed, &get_only).await?;
    kubectl(&bed, &["create", "rolebinding", "get", "--role=get", "--user=ann"]).await?;
    let as_ann = format!("{} --as ann", wait("ready", "v1.2.0", "2m"));
    let denial =
        r#"read the group shop: releasetargets.belay.dev is forbidden: User "ann" cannot list"#;
    bed.wait("the role to apply", || ends(&bed, &as_ann, Exit::Error, denial)).await?;

    bed.annotate("worker", "fail-fast", json!("true")).await?;
    ends(&bed, &wait("ready", "v1.2.0", "2m"), Exit::Bad, "(on worker, a member").await?;

    scale(&bed, "worker", 0).await?;
    release("1.3.0", "fourth").await?;
    ends(&bed, &wait("ready", "v1.3.0", "2m"), Exit::Done, "no replicas (on worker").await?;
    operator.stop().await
}

#[tokio::test]
async fn both_waits_outlast_a_policy_that_refuses_an_unsigned_image() -> Result<()> {
    let bed = Bed::new("unsigned").await?;
    let operator = bed.following(Wiring::default()).await?;
    let rule = "!object.spec.template.spec.containers[0].image.contains(':1.1.0')";
    let spec = json!({ "validations": [{ "expression": rule, "message": "unsigned" }] });
    let policy = Policy::create(&bed, spec, &bed.image("1.1.0")).await?;
    let name = format!("test-{}", bed.namespace);
    bed.release("v1.1.0").await?;
    stalled(&bed, "web", StalledReason::ApplyRefused).await?;

    let status = "status web --until ready --for v1.1.0 --timeout";
    let deploy = "deploy web v1.1.0 --yes --wait";
    let (status_exit, from_status) = run_plugin(&bed, &format!("{status} 1s")).await;
    let (deploy_exit, from_deploy) = run_plugin(&bed, &format!("{deploy}=5s")).await;
    for (exit, shown) in [(status_exit, from_status), (deploy_exit, from_deploy)] {
        let verdict = shown.lines().find(|line| line.contains("v1.1.0 is not deployed"));
        let is_clear = |line: &str| line.contains(&name) && line.contains("keeps trying");
        ensure!(exit == Exit::Bad && verdict.is_some_and(is_clear), "{exit:?}\n{shown}");
    }

    // The stall stays in the status until the operator's next attempt, many seconds later.
    policy.remove().await?;
    let status = format!("{status} 5m");
    tokio::try_join!(
        ends(&bed, &status, Exit::Done, "1.1.0 runs"),
        ends(&bed, deploy, Exit::Done, "v1.1.0 is healthy"),
    )?;
    operator.stop().await
}

#[tokio::test]
async fn the_last_advice_for_a_refused_image_rejects_it() -> Result<()> {
    let bed = Bed::new("foreign").await?;
    let operator = bed.following(Wiring::default()).await?;
    let rule = "!object.spec.template.spec.containers[0].image.contains(':1.1.0')";
    let spec = json!({ "validations": [{ "expression": rule, "message": "unsigned" }] });
    let policy = Policy::create(&bed, spec, &bed.image("1.1.0")).await?;
    bed.release("v1.1.0").await?;
    stalled(&bed, "web", StalledReason::ApplyRefused).await?;

    let (_, shown) = run_plugin(&bed, "why web").await;
    let command = format!("kubectl release reject web -n {} v1.1.0", bed.namespace);
    let last_line = shown.trim_end().lines().last().unwrap_or_default();
    ensure!(last_line.contains(&command), "{shown}");
    ends(&bed, "reject web v1.1.0", Exit::Done, "will not take v1.1.0").await?;
    crate::support::wait_until_unstalled(&bed, "web").await?;

    crate::support::roll(&bed, "v1.2.0").await?;
    policy.remove().await?;
    operator.stop().await
}
