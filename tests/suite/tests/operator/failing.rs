//! Releases that fail: fixing forward, the breaker, the other targets of a namespace, and rollouts
//! that wait for each other.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use anyhow::{Result, ensure};
use belay_api::{
    Release,
    target::{Gate, WaitReason},
};
use belay_suite::operator::{Bed, Running, active, reason};
use kube::api::ListParams;
use serde_json::json;

use crate::support::{gated, polls, wait_for_activation, wait_for_release, wired};

#[tokio::test]
async fn a_release_that_failed_on_one_target_is_not_started_on_the_next() -> Result<()> {
    let bed = Bed::new("elsewhere").await?;
    bed.release("v1.0.0").await?;
    bed.create(&bed.web("1.0.0"), "helm").await?;
    let api = bed.workload("api", "1.0.0").annotation("belay.dev/hold", "true");
    bed.create(&api, "helm").await?;
    let operator = bed.operator()?;
    bed.wait_for_healthy("web", "v1.0.0").await?;
    bed.wait_for_healthy("api", "v1.0.0").await?;
    bed.release("v1.1.0+no-pull").await?;
    wait_for_activation(&bed, "web", "v1.0.0", 2).await?;
    bed.annotate("api", "hold", json!(null)).await?;
    gated(&bed, "api", "v1.1.0+no-pull", Gate::FailedElsewhere).await?;
    polls(&bed, 4).await?;
    assert_eq!(bed.live("api").await?, bed.image("1.0.0"));
    // A newer release has not failed, and an allowed one may be retried.
    bed.release("v1.2.0").await?;
    bed.wait_for_healthy("api", "v1.2.0").await?;
    bed.wait_for_healthy("web", "v1.2.0").await?;
    operator.stop().await
}

#[tokio::test]
async fn concurrent_rollouts_stay_within_the_limit() -> Result<()> {
    let bed = Bed::new("limit").await?;
    bed.release("v1.0.0").await?;
    let slow = |name: &str| bed.workload(name, "1.0.0").pod_annotation("testbed/start", "2s");
    for name in ["one", "two", "three"] {
        bed.create(&slow(name), "helm").await?;
    }
    let wiring = wired(|settings| settings.max_concurrent_rollouts = 1);
    let operator = Running::start(&bed, wiring)?;
    for name in ["one", "two", "three"] {
        bed.wait_for_healthy(name, "v1.0.0").await?;
    }
    bed.release("v1.1.0").await?;
    let most = AtomicUsize::new(0);
    let has_waited = AtomicBool::new(false);
    bed.wait("all three to run v1.1.0", || async {
        let releases = bed.releases().list(&ListParams::default()).await?.items;
        let rolling = releases.iter().filter(|release| is_rolling(release)).count();
        most.fetch_max(rolling, Ordering::Relaxed);
        let targets = bed.targets().list(&ListParams::default()).await?.items;
        let waiting = targets.iter().filter(|target| {
            let waiting = target.status.as_ref().and_then(|status| status.waiting.as_ref());
            waiting.and_then(|waiting| waiting.reason.known()) == Some(WaitReason::ConcurrencyLimit)
        });
        has_waited.fetch_or(waiting.count() > 0, Ordering::Relaxed);
        let healthy = releases.iter().filter(|release| is_healthy(release, "v1.1.0")).count();
        ensure!(healthy == 3, "{healthy} of 3");
        Ok(())
    })
    .await?;
    assert_eq!((most.into_inner(), has_waited.into_inner()), (1, true));
    operator.stop().await
}

fn is_rolling(release: &Release) -> bool {
    let conditions = release.status.clone().unwrap_or_default().conditions;
    active(release) && reason(&conditions, "Ready") == "Rolling"
}

fn is_healthy(release: &Release, tag: &str) -> bool {
    let conditions = release.status.clone().unwrap_or_default().conditions;
    release.config().revisions.iter().any(|revision| revision.id == tag)
        && reason(&conditions, "Healthy") == "Baked"
}

/// The names of Releases and Rollbacks contain the target's, and are limited to 253 characters.
#[tokio::test]
async fn a_target_of_the_longest_name_is_rolled_and_taken_back() -> Result<()> {
    let bed = Bed::new("long").await?;
    let target = ["a".repeat(60), "b".repeat(60), "c".repeat(60), "d".repeat(62)].join(".");
    assert_eq!(target.len(), 245);
    bed.release("v1.0.0").await?;
    bed.create(&bed.web("1.0.0").annotation("belay.dev/target", &target), "helm").await?;
    let operator = bed.operator()?;
    bed.wait_for_healthy(&target, "v1.0.0").await?;
    bed.release("v1.1.0+no-pull").await?;
    let tag = "v1.1.0+no-pull";
    wait_for_release(&bed, &target, tag, ("Blocked", "True", "RolloutFailed")).await?;
    wait_for_activation(&bed, &target, "v1.0.0", 2).await?;
    wait_for_release(&bed, &target, "v1.0.0", ("Healthy", "True", "Baked")).await?;
    let all = bed.rollbacks().list(&ListParams::default()).await?.items;
    assert_eq!(all.len(), 1);
    bed.release("v1.2.0").await?;
    bed.wait_for_healthy(&target, "v1.2.0").await?;
    operator.stop().await
}
