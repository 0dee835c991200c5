//! An upgrade from the last release, with its own operator, chart and CRDs, during a rollout.

use std::{fs, os::unix::fs::symlink, path::PathBuf};

use anyhow::{Context as _, Result, ensure};
use belay_api::{conditions::find, target::Gate};
use belay_components::{Binary, Components};
use belay_suite::{
    operator::{
        Bed,
        support::{
            ask_for, ended, gated, kubectl, roll, rollback, target, wait_for_release,
            wait_for_target,
        },
    },
    programs::beside_test,
};
use belay_testkit::operator::{HostedOperator, Installation, chart};
use serde_json::json;
use tokio::process::Command;

use crate::{
    bed::RELEASE,
    hosted::{Scope, give_token, values},
};

const LAST_RELEASE: &str = "3ec66d92be894e4a934eee8aacbae3e97ce4ee70";

/// Builds that commit's operator in the cache, and returns the folder of its sources.
async fn build_last_release() -> Result<PathBuf> {
    let components = Components::from_env()?;
    let _lock = components.cache().lock_of("last-release")?;
    let folder = components.cache().root().join("last-release").join(LAST_RELEASE);

    let mut git = Command::new("git");
    git.current_dir(belay_dist::root()).args(["archive", LAST_RELEASE]);
    let archive =
        stdout(&mut git).await.context("in a shallow clone, run git fetch --unshallow")?;
    // The files get the time of the commit, so a second run compiles nothing.
    tar::Archive::new(archive.as_slice()).unpack(&folder)?;

    let mut cargo = Command::new(env!("CARGO"));
    cargo.current_dir(&folder).env("CARGO_INCREMENTAL", "0");
    cargo.args(["build", "--locked", "--workspace", "--bin=belay-operator", "--target-dir=target"]);
    // That commit optimises this crate, which takes longer than it saves here.
    cargo.arg("--config=profile.dev.package.belay-workload.opt-level=0");
    stdout(&mut cargo).await?;
    Ok(folder)
}

async fn stdout(command: &mut Command) -> Result<Vec<u8>> {
    let output = command.output().await.with_context(|| format!("start {command:?}"))?;
    ensure!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    Ok(output.stdout)
}

/// Creates a Deployment that follows the registry's tags within a range.
async fn follow_tags(bed: &Bed, name: &str, tag: &str, range: &str) -> Result<()> {
    bed.push(tag).await?;
    let repo = format!("oci://{}/{}/web", bed.world.registry.host(), bed.namespace);
    let workload = bed.workload(name, tag).annotation("belay.dev/repo", &repo);
    bed.create(&workload.annotation("belay.dev/range", range), "helm").await?;
    bed.wait_for_healthy(name, tag).await.map(drop)
}

/// Writes the request of `kubectl release deploy`.
async fn deploy(bed: &Bed, name: &str, tag: &str) -> Result<()> {
    let now = jiff::Timestamp::now();
    let uid = bed.deployments().get(name).await?.metadata.uid;
    let request =
        json!({ "id": now, "target": name, "tag": tag, "uid": uid, "time": now, "by": "ann" });
    bed.annotate(name, "deploy", json!(request.to_string())).await
}

/// Lets the last release leave three targets behind, each because of a fault in its order of tags.
async fn leave_targets_behind(bed: &Bed) -> Result<()> {
    follow_tags(bed, "short", "7.4", "^7").await?;
    follow_tags(bed, "builds", "3.6.0-r4", "^3").await?;
    follow_tags(bed, "ticket", "884-fix-refunds", "^2").await?;
    for (name, tag) in [("short", "7.4.3"), ("builds", "fix-login")] {
        bed.push(tag).await?;
        deploy(bed, name, tag).await?;
        bed.wait_for_healthy(name, tag).await?;
    }

    for tag in ["7.4.4", "2.7.0", "3.6.0-r5"] {
        bed.push(tag).await?;
    }
    bed.wait_for_healthy("builds", "3.6.0-r5").await.map(drop)
}

/// The upgrade has moved no image, and one command brings each target up to date.
async fn catch_up(bed: &Bed) -> Result<()> {
    let targets =
        [("short", "7.4.3", "7.4.3", "7.4.4"), ("ticket", "884-fix-refunds", "2.7.0", "2.7.0")];
    for (name, running, advised, newest) in targets {
        let command = format!("kubectl release deploy {name} -n {} {advised}", bed.namespace);
        wait_for_target(bed, name, "the advice", |status| {
            find(&status.conditions, "NextReleaseUnclear")?
                .message
                .ends_with(&command)
                .then_some(())
        })
        .await?;
        assert_eq!(bed.live(name).await?, bed.image(running));

        deploy(bed, name, advised).await?;
        bed.wait_for_healthy(name, newest).await?;
    }

    assert_eq!(bed.live("builds").await?, bed.image("3.6.0-r5"));
    ask_for(bed, rollback("to-the-fix", ""), |spec| {
        "builds".clone_into(&mut spec.to_release_ref.target);
    })
    .await?;
    ended(bed, "to-the-fix", "DeploymentSucceeded").await?;
    assert_eq!(bed.live("builds").await?, bed.image("fix-login"));
    Ok(())
}

#[tokio::test]
async fn this_version_finishes_the_rollout_that_the_last_release_began() -> Result<()> {
    let earlier = build_last_release().await?;
    let bed = Bed::apart("upgrade").await?;
    let cluster = bed.world.cluster;
    // The earlier chart brings its own CRDs.
    kubectl(&bed, &["delete", "crds", "--all"]).await?;

    let program = cluster.run().folder().join("belay-operator");
    symlink(earlier.join("target/debug/belay-operator"), &program)?;
    let mut values = values(&bed, Scope::Namespace);
    values["crds"]["install"] = json!(true);
    give_token(&bed, &bed.namespace, &mut values).await?;
    let installation =
        Installation::new(values).chart(&earlier.join("charts/belay")).program(&program);
    let operator = HostedOperator::install(cluster, &bed.namespace, installation).await?;

    leave_targets_behind(&bed).await?;

    // The earlier operator blocks 1.2.0, and begins the rollout of a hotfix below it.
    bed.release("v1.0.0").await?;
    bed.create(&bed.web("1.0.0"), "helm").await?;
    bed.wait_for_healthy("web", "v1.0.0").await?;
    roll(&bed, "v1.2.0").await?;
    ask_for(&bed, rollback("before", ""), |_| {}).await?;
    ended(&bed, "before", "DeploymentSucceeded").await?;
    bed.annotate("web", "bake", json!("1h")).await?;
    bed.release("v1.0.1").await?;
    let baking = wait_for_release(&bed, "web", "v1.0.1", ("Healthy", "Unknown", "Baking")).await?;
    let blocks = target(&bed, "web").await?.blocked;

    let helm = cluster.tool(Binary::Helm4)?.args(["upgrade", RELEASE]).arg(chart());
    helm.args(["--namespace", &bed.namespace, "--reset-then-reuse-values"]).ok().await?;
    fs::remove_file(&program)?;
    symlink(beside_test("belay-operator")?, &program)?;
    operator.restart().await?;

    bed.annotate("web", "bake", json!("1s")).await?;
    let healthy = bed.wait_for_healthy("web", "v1.0.1").await?;
    let [before, after] = [baking, healthy].map(|release| {
        let runs = release.status.unwrap_or_default().activations;
        runs.into_iter().map(|run| run.start_time).collect::<Vec<_>>()
    });
    assert_eq!(after, before, "the rollout began again");
    assert_eq!(target(&bed, "web").await?.blocked, blocks);
    gated(&bed, "web", "v1.2.0", Gate::Blocked).await?;

    // The history of the earlier operator is a way back, and updates go on.
    ask_for(&bed, rollback("after", ""), |_| {}).await?;
    ended(&bed, "after", "DeploymentSucceeded").await?;
    assert_eq!(bed.live("web").await?, bed.image("1.0.0"));
    roll(&bed, "v1.3.0").await?;
    catch_up(&bed).await?;

    let logs = operator.logs()?;
    ensure!(!logs.contains("forbidden"), "something was refused:\n{logs}");
    Ok(())
}
