//! Manual Rollbacks: their destinations, and why they are refused.

use anyhow::{Context as _, Result};
use belay_api::target::Gate;
use belay_suite::operator::{Bed, condition};
use serde_json::json;

use crate::support::{
    ask_for, ended, following_to, gated, kubectl, polls, release_name, roll, rollback, scale,
    target, wait_for_activation, wait_for_event, wait_for_release, wait_for_rollback, wired,
};

#[tokio::test]
async fn a_named_rollback_goes_there_and_blocks_what_lies_between() -> Result<()> {
    let bed = Bed::new("named").await?;
    let operator = following_to(&bed, wired(|_| {}), &["v1.1.0", "v1.3.0"]).await?;
    let to = release_name(&bed, "web", "v1.0.0").await?;
    let from = release_name(&bed, "web", "v1.3.0").await?;
    bed.release("v1.2.0").await?;
    ask_for(&bed, rollback("web-back", &to), |_| {}).await?;
    let end = ended(&bed, "web-back", "DeploymentSucceeded").await?;
    assert_eq!(bed.live("web").await?, bed.image("1.0.0"));
    let name = |reference: Option<belay_api::release::ReleaseRef>| {
        reference.map(|reference| reference.name)
    };
    assert_eq!(name(end.from_release_ref), Some(from));
    assert_eq!(name(end.to_release_ref), Some(to));
    assert_eq!((end.attempt_count, end.automatic), (Some(1), false));
    assert!(end.start_time.is_some() && end.completion_time >= end.start_time);
    let left = wait_for_release(&bed, "web", "v1.3.0", ("Blocked", "True", "RolledBack")).await?;
    let conditions = left.status.unwrap_or_default().conditions;
    assert_eq!(condition(&conditions, "Active").map(|active| &*active.reason), Some("RolledBack"));
    let again = wait_for_activation(&bed, "web", "v1.0.0", 2).await?;
    assert_eq!(again.initiator.as_deref(), Some("alice"));
    wait_for_event(&bed, "RollingBack", &["v1.3.0", "v1.0.0"]).await?;
    wait_for_event(&bed, "RolledBack", &["v1.0.0"]).await?;
    let block = target(&bed, "web").await?.blocked;
    let block = block.first().map(|block| (block.from.clone(), block.to.clone()));
    assert_eq!(block, Some(("v1.3.0".to_owned(), Some("v1.0.0".to_owned()))));
    // What the rollback skipped is refused. A later hotfix and higher versions are followed.
    gated(&bed, "web", "v1.2.0", Gate::Blocked).await?;
    polls(&bed, 4).await?;
    assert_eq!(bed.live("web").await?, bed.image("1.0.0"));
    roll(&bed, "v1.2.1").await?;
    roll(&bed, "v1.4.0").await?;
    operator.stop().await
}

/// A Rollback of a target without a workload reports that instead of waiting forever, and does not
/// affect a workload that is created later.
#[tokio::test]
async fn a_rollback_of_a_target_that_nobody_has_is_rejected() -> Result<()> {
    let bed = Bed::new("nobody").await?;
    let operator = following_to(&bed, wired(|_| {}), &["v1.1.0"]).await?;
    bed.deployments().delete("web", &kube::api::DeleteParams::default()).await?;
    ask_for(&bed, rollback("web-back", ""), |_| {}).await?;
    ask_for(&bed, rollback("shop-back", ""), |spec| spec.to_release_ref.target = "shop".to_owned())
        .await?;
    for name in ["web-back", "shop-back"] {
        let end = ended(&bed, name, "Rejected").await?;
        assert_eq!(
            end.rejection.map(|rejection| rejection.to_string()),
            Some("NotFollowed".to_owned())
        );
    }
    bed.create(&bed.web("1.1.0"), "helm").await?;
    bed.wait_for_healthy("web", "v1.1.0").await?;
    polls(&bed, 4).await?;
    assert_eq!(bed.live("web").await?, bed.image("1.1.0"));
    operator.stop().await
}

mod exhaustive {
    use super::*;

    #[tokio::test]
    async fn a_rollback_takes_no_image_that_a_person_set_later() -> Result<()> {
        let bed = Bed::new("later").await?;
        let operator = following_to(&bed, wired(|_| {}), &["v1.1.0"]).await?;
        let paused = |on: bool| json!({ "spec": { "paused": on } });
        bed.patch("web", "kubectl-rollout", &paused(true)).await?;
        let asked = ask_for(&bed, rollback("web-back", ""), |_| {}).await?;
        let asked = asked.metadata.creation_timestamp.context("no time")?.0;
        wait_for_rollback(&bed, "web-back", "waits", |status| {
            let progress = condition(&status.conditions, "InProgress")?;
            (progress.reason == "TargetPaused").then_some(())
        })
        .await?;
        // Both timestamps have whole seconds.
        bed.wait("the next second", || async {
            let now = jiff::Timestamp::now();
            anyhow::ensure!(now.as_second() > asked.as_second(), "{now}");
            Ok(())
        })
        .await?;
        let by_hand = bed.image("1.1.5");
        kubectl(&bed, &["set", "image", "deployment/web", &format!("app={by_hand}")]).await?;
        bed.patch("web", "kubectl-rollout", &paused(false)).await?;
        let end = ended(&bed, "web-back", "DeploymentFailed").await?;
        let message = end.message.unwrap_or_default();
        assert!(message.contains("kubectl-set"), "{message}");
        polls(&bed, 4).await?;
        assert_eq!(bed.live("web").await?, by_hand);
        operator.stop().await
    }

    #[tokio::test]
    async fn a_rollback_at_zero_replicas_ends_at_once() -> Result<()> {
        let bed = Bed::new("zeroback").await?;
        let operator = following_to(&bed, wired(|_| {}), &["v1.1.0"]).await?;
        scale(&bed, "web", 0).await?;
        ask_for(&bed, rollback("web-back", ""), |_| {}).await?;
        let end = ended(&bed, "web-back", "DeploymentSucceeded").await?;
        let message = end.message.unwrap_or_default();
        assert!(message.contains("no replicas"), "{message}");
        assert_eq!(bed.live("web").await?, bed.image("1.0.0"));
        wait_for_release(&bed, "web", "v1.0.0", ("Ready", "Unknown", "ScaledToZero")).await?;
        scale(&bed, "web", 2).await?;
        wait_for_release(&bed, "web", "v1.0.0", ("Healthy", "True", "Baked")).await?;
        operator.stop().await
    }
}
