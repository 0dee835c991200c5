//! A mistake in the settings stops updates, but not the safety net.

use anyhow::{Result, ensure};
use belay_api::target::StalledReason;
use belay_suite::operator::{Bed, Wiring};
use belay_testkit::objects::Workload;

use crate::support::{kubectl, live, polls, roll, stalled, wait_for_release};

#[tokio::test]
async fn a_version_is_rolled_back_after_a_typo_and_a_restart_of_the_operator() -> Result<()> {
    let bed = Bed::new("typo").await?;
    let operator = bed.following(Wiring::default()).await?;
    bed.release("v1.1.0+never-ready").await?;
    wait_for_release(&bed, "web", "v1.1.0+never-ready", ("Active", "True", "Applied")).await?;

    bed.annotate("web", "bake", "5 min".into()).await?;
    stalled(&bed, "web", StalledReason::InvalidConfig).await?;
    operator.stop().await?;
    let operator = bed.operator()?;

    let crash = "testbed/become=crash-loop";
    let unready = "jsonpath={.items[?(@.status.containerStatuses[0].ready==false)].metadata.name}";
    bed.wait("the new pod to crash", || async {
        let name = kubectl(&bed, &["get", "pods", "-o", unready]).await?;
        ensure!(!name.trim().is_empty(), "no pod is unready");
        kubectl(&bed, &["annotate", "pod", name.trim(), "--overwrite", crash]).await
    })
    .await?;
    bed.wait_for_image("web", &bed.image("1.0.0")).await?;
    stalled(&bed, "web", StalledReason::InvalidConfig).await?;
    operator.stop().await
}

#[tokio::test]
async fn exhaustive_the_undo_of_a_restart_keeps_the_settings_that_kubectl_has_set() -> Result<()> {
    let bed = Bed::new("restarted").await?;
    bed.release("v1.0.0").await?;
    let plain = Workload::deployment("web").replicas(1).image("app", &bed.image("1.0.0"));
    bed.create(&plain, "helm").await?;
    kubectl(&bed, &["rollout", "status", "deployment/web"]).await?;
    kubectl(&bed, &["rollout", "restart", "deployment/web"]).await?;
    kubectl(&bed, &["rollout", "status", "deployment/web"]).await?;

    kubectl(&bed, &["annotate", "deployment/web", "belay.dev/repo=acme/web", "belay.dev/bake=1s"])
        .await?;
    let operator = bed.operator()?;
    bed.wait_for_healthy("web", "v1.0.0").await?;
    polls(&bed, 2).await?;

    kubectl(&bed, &["rollout", "undo", "deployment/web"]).await?;
    roll(&bed, "v1.1.0").await?;
    assert_eq!(live(&bed, "web").await?["metadata"]["annotations"]["belay.dev/bake"], "1s");
    operator.stop().await
}
