//! Targets that a pipeline deploys, as the plugin shows them, and the drivers' side of HTTP.

use anyhow::{Context as _, Result, ensure};
use belay_adapters::argocd::ArgoCd;
use belay_api::rollback::Driver;
use belay_operator::config::AllowRules;
use belay_suite::operator::{Bed, Running, Wiring};
use belay_testkit::github::{DeploymentState, Matching, Reply, Rights, Times};
use kubectl_release::out::{Console, Terminal};
use rstest::rstest;
use serde_json::json;

use crate::{
    automation::policy,
    support::{ask_for, ended, rollback, wait_for_event, wait_for_release, wait_for_rollback},
};

const REPO: &str = "acme/web";

/// All that `kubectl release WORDS` prints.
pub(crate) async fn plugin(bed: &Bed, words: &str) -> String {
    run_plugin(bed, words).await.1
}

pub(crate) async fn run_plugin(bed: &Bed, words: &str) -> (kubectl_release::Exit, String) {
    let (mut out, captured) =
        Console::captured(jiff::Timestamp::now(), Terminal::default(), [].into(), "");
    let words = format!("kubectl-release {words} -n {} --kubeconfig", bed.namespace);
    let arguments =
        words.split(' ').map(Into::into).chain([bed.world.cluster.admin_kubeconfig().into()]);
    let exit = Box::pin(kubectl_release::run(arguments.collect(), &mut out)).await;
    (exit, captured.stdout.text() + &captured.stderr.text())
}

pub(crate) async fn shows(bed: &Bed, words: &str, wanted: &str) -> Result<()> {
    bed.wait(wanted, || async {
        let text = plugin(bed, words).await;
        ensure!(text.contains(wanted), "{text}");
        Ok(())
    })
    .await
}

/// Both drivers, with the bed's token.
pub(crate) fn drivers(bed: &Bed, argocd: &str) -> Result<Wiring> {
    let argocd = ArgoCd {
        url: argocd.to_owned(),
        token_file: bed.token.path().to_owned(),
        http: belay_adapters::egress::builder(&[], None)?.build()?,
    };
    let allow =
        AllowRules::default().with_deployments(vec![format!("{}={REPO}", bed.namespace).parse()?]);
    Ok(Wiring { allow, argocd: Some(argocd), ..Wiring::default() })
}

/// A pipeline deploys `v1`, then `v2`.
pub(crate) async fn deploy(bed: &Bed) -> Result<()> {
    for tag in ["v1", "v2"] {
        bed.publish(tag)?;
        shows(bed, &format!("record web {tag} --repo {REPO} --starting"), "recorded").await?;
        shows(bed, &format!("record web {tag} --repo {REPO}"), "recorded").await?;
        wait_for_release(bed, "web", tag, ("Active", "True", "Annotated")).await?;
    }
    Ok(())
}

fn answer(status: u16, body: &str) -> Reply {
    Reply::Answer { status, headers: Vec::new(), body: body.to_owned() }
}

#[tokio::test]
async fn github_deploys_once_although_its_answer_is_lost_and_the_operator_dies() -> Result<()> {
    let bed = Bed::new("deployments").await?;
    std::fs::write(&bed.token, bed.github.create_token("deploys", &Rights::write([REPO]))?)?;
    let mut slow = drivers(&bed, bed.github.base_url())?;
    slow.settings.timings.attempt_delay = belay_api::Duration::from_secs(600);
    let first = Running::start(&bed, slow)?;
    deploy(&bed).await?;
    shows(&bed, "rollback web --yes", "pass --driver github").await?;
    let spec = json!({ "driver": "github", "deploymentOptions": { "environment": "eu" } });
    policy(&bed, json!({ "rollbackTemplate": { "spec": spec } })).await?;
    shows(
        &bed,
        "rollback web --dry-run --option fast=true",
        r#"github {"environment":"eu","fast":true}"#,
    )
    .await?;
    bed.github.script(
        Matching::any().method("POST"),
        Times::Next(1),
        Reply::Truncated { bytes: 10 },
    )?;
    let name = plugin(&bed, "rollback web --yes -o jsonpath={.metadata.name}{\"/\"}").await;
    let name = name.split('/').next().context("no name")?;
    shows(&bed, "status web", "/repos/acme/web/deployments").await?;
    first.kill().await;
    // The slow operator has put the second attempt two minutes ahead.
    let sooner = kube::api::Patch::Merge(json!({ "status": { "nextAttemptTime": null } }));
    bed.rollbacks().patch_status(name, &kube::api::PatchParams::default(), &sooner).await?;
    let second = Running::start(&bed, drivers(&bed, bed.github.base_url())?)?;
    for (attempt, state) in [(1, DeploymentState::Failure), (2, DeploymentState::Success)] {
        let id = wait_for_rollback(&bed, name, "a deployment", |status| {
            if status.attempt_count == Some(attempt) { status.deployment_id.clone() } else { None }
        })
        .await?;
        assert_eq!(
            bed.github.log().count(|request| request.method == "POST"),
            usize::try_from(attempt)?
        );
        bed.github.report_deployment(REPO, id.parse()?, state)?;
    }
    ended(&bed, name, "DeploymentSucceeded").await?;
    wait_for_event(&bed, "RolledBack", &["v1 is deployed"]).await?;
    shows(&bed, "why web", "v1 is deployed").await?;
    shows(&bed, "history web", "rolled back from").await?;
    shows(&bed, "status web -o json", r#""id": "v1""#).await?;
    second.stop().await
}

/// The scripted GitHub stands in for any server that answers badly.
#[rstest]
#[tokio::test]
async fn an_outage_is_waited_out_and_an_expired_token_is_not(
    #[values(Driver::Github, Driver::Argocd)] driver: Driver,
) -> Result<()> {
    let bed = Bed::new("outage").await?;
    let operator = Running::start(&bed, drivers(&bed, bed.github.base_url())?)?;
    deploy(&bed).await?;
    let limit = Reply::SecondaryLimit {
        status: if driver == Driver::Github { 403 } else { 429 },
        retry_after: Some(1),
    };
    for reply in
        [Reply::Close, answer(200, "<html>"), limit, answer(401, r#"{"message":"expired"}"#)]
    {
        bed.github.script(Matching::any(), Times::Next(1), reply)?;
    }
    ask_for(&bed, rollback("back", ""), |spec| spec.driver = driver).await?;
    assert_eq!(ended(&bed, "back", "DeploymentFailed").await?.attempt_count, Some(1));
    shows(&bed, "status web", "401 expired; renew the operator's token").await?;
    let log = bed.github.log();
    assert_eq!(
        (
            log.len(),
            log.count(
                |request| request.method == "GET" && request.header("authorization").is_some()
            )
        ),
        (4, 4)
    );
    operator.stop().await
}
