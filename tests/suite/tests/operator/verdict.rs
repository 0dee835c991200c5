//! Verdicts on rollouts of the real controllers, regardless of stale conditions.

use anyhow::{Context as _, Result, ensure};
use belay_suite::operator::{Bed, Wiring, reason};
use belay_testkit::{
    fate::Fate,
    kubelet::{Kubelet, Pace},
};
use k8s_openapi::api::{
    apps::v1::Deployment,
    core::v1::{Namespace, Pod},
};
use kube::{
    Api,
    api::{ListParams, Patch, PatchParams},
};
use serde_json::json;

use crate::support::{
    ask_for, ended, miss_deadline, release, release_name, roll, rollback, wait_for_activation,
    wait_for_release,
};

/// Krane reported success after 1.9 s, from the replica counts of the previous rollout.
#[tokio::test]
async fn success_is_never_said_before_every_pod_runs_the_image() -> Result<()> {
    let bed = Bed::new("truth").await?;
    bed.release("v1.0.0").await?;
    let web = bed
        .web("1.0.0")
        .replicas(3)
        .annotation("belay.dev/bake", "0s")
        .pod_annotation("testbed/start", "1s");
    bed.create(&web, "helm").await?;
    let operator = bed.operator()?;
    bed.wait_for_healthy("web", "v1.0.0").await?;
    for tag in ["v1.1.0", "v1.2.0"] {
        bed.release(tag).await?;
        // Poll as often as possible.
        bed.wait(&format!("{tag} to be healthy"), || async {
            let release = release(&bed, "web", tag).await?;
            let conditions = release.status.unwrap_or_default().conditions;
            let is_healthy = reason(&conditions, "Healthy") == "Baked";
            // Reading it afterwards is safe, because pods do not disappear by themselves.
            let web = bed.deployments().get("web").await?;
            ensure!(is_healthy, "not yet");
            Ok(is_rolled_out(&web).then_some(()).with_context(|| format!("{:?}", web.status)))
        })
        .await??;
        assert_eq!(bed.live("web").await?, bed.image(tag.trim_start_matches('v')));
    }
    operator.stop().await
}

fn is_rolled_out(web: &Deployment) -> bool {
    let status = web.status.clone().unwrap_or_default();
    let all = Some(3);
    status.observed_generation >= web.metadata.generation
        && (status.replicas, status.updated_replicas, status.available_replicas) == (all, all, all)
}

#[tokio::test]
async fn a_release_whose_pods_crash_while_it_bakes_is_taken_back() -> Result<()> {
    let bed = Bed::new("bake").await?;
    let node = format!("kubelet-{}", bed.namespace);
    let kubelet = Kubelet::start(bed.world.cluster, &node, Pace::AtOnce)?;
    bed.release("v1.0.0").await?;
    bed.create(&bed.web("1.0.0").on_node(&node), "helm").await?;
    let operator = bed.operator()?;
    bed.wait_for_healthy("web", "v1.0.0").await?;
    bed.annotate("web", "bake", json!("10m")).await?;
    bed.release("v1.1.0").await?;
    wait_for_release(&bed, "web", "v1.1.0", ("Healthy", "Unknown", "Baking")).await?;
    let new = bed.image("1.1.0");
    let is_new = |pod: &&Pod| {
        let containers = pod.spec.iter().flat_map(|spec| &spec.containers);
        containers.into_iter().any(|container| container.image.as_ref() == Some(&new))
    };
    let pods = kubelet.pods(&bed.namespace);
    let pod = pods.iter().find(is_new).context("no pod of v1.1.0")?;
    kubelet.become_(pod, Fate::CrashLoop);
    let failed =
        wait_for_release(&bed, "web", "v1.1.0", ("Healthy", "False", "BakeFailed")).await?;
    let conditions = failed.status.unwrap_or_default().conditions;
    assert_eq!(reason(&conditions, "RollbackRequired"), "RolloutFailed");
    bed.annotate("web", "bake", json!("1s")).await?;
    wait_for_activation(&bed, "web", "v1.0.0", 2).await?;
    wait_for_release(&bed, "web", "v1.0.0", ("Healthy", "True", "Baked")).await?;
    wait_for_release(&bed, "web", "v1.1.0", ("Blocked", "True", "RolloutFailed")).await?;
    operator.stop().await
}

#[tokio::test]
async fn releases_are_kept_up_to_the_limit_of_the_namespace() -> Result<()> {
    let bed = Bed::new("cull").await?;
    let namespaces: Api<Namespace> = Api::all(bed.client.clone());
    let limit = json!({ "metadata": { "annotations": { "belay.dev/release-limit": "3" } } });
    namespaces.patch(&bed.namespace, &PatchParams::default(), &Patch::Merge(&limit)).await?;
    let operator = bed.following(Wiring::default()).await?;
    for tag in ["v1.1.0", "v1.2.0", "v1.3.0", "v1.4.0"] {
        roll(&bed, tag).await?;
    }
    let kept = bed
        .wait("three Releases", || async {
            let all = bed.releases().list(&ListParams::default()).await?.items;
            let tags = all.iter().flat_map(|release| &release.config().revisions);
            let mut tags: Vec<String> = tags.map(|revision| revision.id.clone()).collect();
            tags.sort();
            ensure!(tags.len() <= 3, "{tags:?}");
            Ok(tags)
        })
        .await?;
    assert_eq!(kept, ["v1.2.0", "v1.3.0", "v1.4.0"]);
    // A rollback must still work after older Releases were deleted.
    ask_for(&bed, rollback("web-back", ""), |_| {}).await?;
    ended(&bed, "web-back", "DeploymentSucceeded").await?;
    assert_eq!(bed.live("web").await?, bed.image("1.3.0"));
    operator.stop().await
}

mod exhaustive {
    use super::*;

    /// Kubernetes keeps the previous rollout's ProgressDeadlineExceeded, so other tools have taken
    /// the next rollout or the rollback for failed.
    #[tokio::test]
    async fn a_condition_of_the_rollout_before_is_no_evidence() -> Result<()> {
        let bed = Bed::new("stale").await?;
        bed.release("v1.0.0").await?;
        let web = bed
            .web("1.0.0")
            .progress_deadline(2)
            .annotation("belay.dev/deadline", "10m")
            .pod_annotation("testbed/start", "1s");
        bed.create(&web, "helm").await?;
        let operator = bed.operator()?;
        bed.wait_for_healthy("web", "v1.0.0").await?;
        bed.release("v1.1.0+never-ready").await?;
        // Kubernetes exceeds its progress deadline first, and that condition persists through the
        // rollback.
        let tag = "v1.1.0+never-ready";
        wait_for_activation(&bed, "web", tag, 1).await?;
        bed.wait("Kubernetes to give up", || async {
            let status = bed.deployments().get("web").await?.status.unwrap_or_default();
            let conditions = status.conditions.unwrap_or_default();
            let mut reasons = conditions.into_iter().filter_map(|condition| condition.reason);
            reasons.find(|reason| reason == "ProgressDeadlineExceeded").context("not yet")
        })
        .await?;
        miss_deadline(&bed, tag).await?;
        wait_for_activation(&bed, "web", "v1.0.0", 2).await?;
        wait_for_release(&bed, "web", "v1.0.0", ("Healthy", "True", "Baked")).await?;
        let own = format!("{}-failed-1", release_name(&bed, "web", tag).await?);
        ended(&bed, &own, "DeploymentSucceeded").await?;
        roll(&bed, "v1.2.0").await?;
        let all = bed.rollbacks().list(&ListParams::default()).await?.items;
        assert_eq!(all.len(), 1, "nothing else was taken back");
        operator.stop().await
    }
}
