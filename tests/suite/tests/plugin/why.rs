//! `why` finds the first broken link on the real control plane.

use anyhow::{Result, ensure};
use belay_suite::operator::{Bed, Wiring, support::miss_deadline};
use serde_json::Value;

use crate::{run::Cli, shown::has};

fn cli(bed: &Bed, words: &[&str]) -> Cli {
    Cli::new(bed.world.cluster, &bed.namespace, words)
}

fn broken(report: &Value) -> Option<(String, String)> {
    let links = report["links"].as_array()?;
    let link = links.iter().find(|link| link["state"] != "good")?;
    Some((link["name"].as_str()?.to_owned(), link["state"].as_str()?.to_owned()))
}

#[tokio::test(flavor = "multi_thread")]
async fn the_first_broken_link_is_named_with_its_cause_and_the_next_command() -> Result<()> {
    let bed = Bed::new("why").await?;
    let operator = bed.following(Wiring::default()).await?;
    bed.wait_for_condition("web", "Ready", "Ready").await?;
    let well = cli(&bed, &["why", "web"]).run().await.ok()?;
    has(&well, &["web runs 1.0.0 and is up to date", "policy", "GitHub acme/web", "health"])?;

    // A release whose image is not there yet.
    bed.publish("v1.1.0")?;
    bed.wait("the image to be missed", || async {
        let report = cli(&bed, &["why", "web", "-o", "json"]).run().await.json()?;
        let found = broken(&report);
        ensure!(found == Some(("image".to_owned(), "broken".to_owned())), "{report:#}");
        Ok(())
    })
    .await?;
    let waits = cli(&bed, &["why", "web"]).run().await.ok()?;
    has(&waits, &["has not moved to v1.1.0", "WaitingForImage", "check that the build pushed"])?;

    // A release whose pods crash, rolled back by the operator.
    bed.push("v1.1.0").await?;
    bed.wait_for_healthy("web", "v1.1.0").await?;
    let missing = cli(&bed, &["why", "other"]).run().await;
    ensure!(missing.exit == kubectl_release::Exit::Error, "{missing:?}");
    has(&missing.stderr, &["releasetargets.belay.dev \"other\" not found"])?;
    operator.stop().await
}

#[tokio::test(flavor = "multi_thread")]
async fn an_annotation_that_cannot_be_followed_breaks_the_policy() -> Result<()> {
    let bed = Bed::new("why-config").await?;
    bed.release("v1.0.0").await?;
    bed.create(&bed.web("1.0.0").annotation("belay.dev/range", "not a range"), "helm").await?;
    let operator = bed.operator()?;
    bed.wait_for_condition("web", "Stalled", "InvalidConfig").await?;
    let report = cli(&bed, &["why", "web", "-o", "json"]).run().await.json()?;
    ensure!(broken(&report) == Some(("policy".to_owned(), "broken".to_owned())), "{report:#}");
    let why = cli(&bed, &["why", "web"]).run().await.ok()?;
    has(&why, &["InvalidConfig", "belay.dev/range", "correct the workload's annotations"])?;
    operator.stop().await
}

/// Waits until `status`, `doctor` and `why` all report a problem.
async fn shown(bed: &Bed, problem: &str, next: &str) -> Result<()> {
    bed.wait(problem, || async {
        has(&cli(bed, &["status", "web"]).run().await.stdout, &[problem])?;
        has(&cli(bed, &["why", "web"]).run().await.stdout, &[next])?;
        let report: Value =
            serde_json::from_str(&cli(bed, &["doctor", "web", "-o", "json"]).run().await.stdout)?;
        let mut findings = report.as_array().into_iter().flatten();
        ensure!(
            findings
                .any(|finding| finding["level"] != "ok" && finding.to_string().contains(problem)),
            "{report:#}"
        );
        Ok(())
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn whatever_keeps_a_release_back_shows_in_status_doctor_and_why() -> Result<()> {
    let bed = Bed::new("on-call").await?;
    let operator = bed.following(Wiring::default()).await?;
    bed.release("cli-v3.0.0").await?;
    shown(&bed, "cli-v3.0.0 is skipped", "belay.dev/tag-pattern").await?;
    bed.annotate("web", "fail-fast", Value::Null).await?;
    bed.publish("v1.1.0+crash-loop")?;
    shown(&bed, "WaitingForImage: the registry does not have", "check that the build").await?;
    has(&cli(&bed, &["status"]).run().await.stderr, &["/web: v1.1.0+crash-loop WaitingForImage"])?;
    bed.push("v1.1.0+crash-loop").await?;
    shown(&bed, "app CrashLoopBackOff", "kubectl logs web-").await?;
    has(&cli(&bed, &["status", "web"]).run().await.stdout, &["kubectl logs web-"])?;
    let why = cli(&bed, &["why", "web"]).run().await.stdout;
    has(&why, &["web is set to 1.1.0", "Only pods of 1.0.0 are ready."])?;
    has(&cli(&bed, &["status"]).run().await.stdout, &["web:1.0.0 ", "1.1.0_crash-loop"])?;
    for verb in [&["deploy", "web"][..], &["rollback", "web", "--to"]] {
        let again = cli(&bed, &[verb, &["v1.1.0+crash-loop", "--yes"]].concat()).run().await;
        let said = format!("{}{}", again.stdout, again.stderr);
        has(&said, &["web is already set to ", "but only pods of 1.0.0 are ready"])?;
        again.ok()?;
    }
    miss_deadline(&bed, "v1.1.0+crash-loop").await?;
    shown(&bed, "Blocked: its rollout failed", "--allow v1.1.0+crash-loop").await?;
    bed.wait_for_condition("web", "Ready", "RolledBack").await?;
    let status = cli(&bed, &["status", "web"]).run().await.stdout;
    has(&status, &["failed; rolled back to v1.0.0", "exit code", "publish a release that"])?;
    let why = cli(&bed, &["why", "web", "-o", "json"]).run().await.json()?;
    has(&why["title"].to_string(), &["it went back from v1.1.0+crash-loop"])?;
    has(&why["cause"].to_string(), &["exit code"])?;
    has(&why["retry"].to_string(), &["--allow v1.1.0+crash-loop"])?;
    ensure!(!why["next"].to_string().contains("allow"), "{why:#}");
    has(&cli(&bed, &["history", "web"]).run().await.stdout, &["exit code"])?;
    bed.github.revoke("test")?;
    shown(&bed, "GitHub refuses the credential", "check the operator's token").await?;
    operator.stop().await
}
