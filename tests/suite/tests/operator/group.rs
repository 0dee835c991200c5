//! Workloads that must run one version. The engine's model covers the rules; these tests cover the
//! stores, the wake-ups and real crashes.

use anyhow::{Result, ensure};
use belay_api::conditions::find;
use belay_suite::operator::{Bed, Running, Wiring};
use belay_testkit::fault::{Calls, FaultPlan};
use rstest::rstest;
use serde_json::json;

use crate::support::{traced, wait_for_activation, wait_for_target, wired};

const MEMBERS: [&str; 2] = ["web", "jobs"];

/// v1.1.0 works in both members, and v1.2.0 only in `web`.
async fn good_then_bad_release(bed: &Bed, group: Option<&str>) -> Result<()> {
    bed.release("v1.0.0").await?;
    for name in MEMBERS {
        let mut workload = bed.workload(name, "1.0.0");
        if let Some(group) = group {
            workload = workload.annotation("belay.dev/group", group);
        }
        bed.create(&workload, "helm").await?;
    }
    for tag in ["v1.0.0", "v1.1.0"] {
        if tag != "v1.0.0" {
            bed.release(tag).await?;
        }
        for name in MEMBERS {
            bed.wait_for_healthy(name, tag).await?;
        }
    }
    bed.annotate("jobs", "tag-template", json!("{version}-no-pull")).await?;
    bed.release("v1.2.0").await?;
    let holder = if group.is_some() { "WaitingForGroup" } else { "" };
    wait_for_target(bed, "web", "v1.2.0 to wait for the group, or to run", |status| {
        let best = status.candidates.iter().find(|candidate| candidate.tag == "v1.2.0")?;
        let gate = best.gate.as_ref()?.as_str();
        (gate == holder || holder.is_empty() && gate == "Lower").then_some(())
    })
    .await?;
    let expected = if group.is_some() { "1.1.0" } else { "1.2.0" };
    ensure!(bed.live("web").await? == bed.image(expected));
    bed.push("v1.2.0-no-pull").await?;
    wait_for_activation(bed, "jobs", "v1.1.0", 2).await.map(drop)
}

async fn group_goes_back(bed: &Bed) -> Result<()> {
    good_then_bad_release(bed, Some("shop")).await?;
    for name in MEMBERS {
        bed.wait_for_image(name, &bed.image("1.1.0")).await?;
        wait_for_target(bed, name, "to be Ready on v1.1.0", |status| {
            let ready = find(&status.conditions, "Ready")?;
            (ready.status == "True" && ready.message == "v1.1.0 runs").then_some(())
        })
        .await?;
    }
    Ok(())
}

#[tokio::test]
async fn a_group_moves_and_goes_back_together_through_one_rollout_slot() -> Result<()> {
    let bed = Bed::new("group").await?;
    let operator = Running::start(&bed, wired(|settings| settings.max_concurrent_rollouts = 1))?;
    group_goes_back(&bed).await?;
    operator.stop().await
}

#[tokio::test]
async fn without_a_group_a_target_says_that_its_neighbour_went_back() -> Result<()> {
    let bed = Bed::new("no-group").await?;
    let operator = bed.operator()?;
    good_then_bad_release(&bed, None).await?;
    let note = wait_for_target(&bed, "web", "the note", |status| {
        Some(find(&status.conditions, "NeighbourRolledBack")?.message.clone())
    })
    .await?;
    ensure!(note.starts_with("jobs follows the same repository and was rolled back from v1.2.0"));
    ensure!(note.ends_with("belay.dev/group"), "{note}");
    operator.stop().await
}

mod exhaustive {
    use super::*;

    /// Kills the operator after each accepted write to an API group, and starts a new one.
    async fn crash_forever(bed: &Bed, api_group: &str) -> Result<()> {
        let plan = FaultPlan::new();
        loop {
            plan.crash_after_taken(Calls::any().writes().group(api_group), 1);
            let wiring = Wiring { client: Some(traced(bed, &plan)?), ..Wiring::default() };
            let operator = Running::start(bed, wiring)?;
            plan.crashed().await;
            operator.kill().await;
            plan.restart();
        }
    }

    #[rstest]
    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn a_group_ends_on_one_version_although_the_operator_dies_after_every_write(
        #[values("belay.dev", "apps")] api_group: &str,
    ) -> Result<()> {
        let bed = Bed::new("group-crash").await?;
        tokio::select! {
            outcome = group_goes_back(&bed) => outcome,
            error = crash_forever(&bed, api_group) => error,
        }
    }
}
