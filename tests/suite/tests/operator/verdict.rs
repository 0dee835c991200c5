//! Verdicts on rollouts of the real controllers, regardless of stale conditions.

use anyhow::{Context as _, Result, ensure};
use belay_engine::block::Block;
use belay_suite::operator::{Bed, Wiring, condition, reason};
use belay_testkit::{
    fate::Fate,
    kubelet::{Kubelet, Pace},
};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::{
    apps::v1::Deployment,
    core::v1::{Namespace, Pod, ResourceQuota},
};
use kube::{
    Api, ResourceExt as _,
    api::{DeleteParams, ListParams, Patch, PatchParams, PostParams},
};
use serde_json::json;

use crate::support::{
    ask_for, ended, polls, release, release_name, roll, rollback, scale, wait_for_activation,
    wait_for_release, wait_for_target,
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
            .annotation("belay.dev/deadline", "10s")
            .pod_annotation("testbed/start", "1s");
        bed.create(&web, "helm").await?;
        let operator = bed.operator()?;
        bed.wait_for_healthy("web", "v1.0.0").await?;
        bed.release("v1.1.0+never-ready").await?;
        // Kubernetes exceeds its progress deadline first, and that condition persists through the
        // rollback.
        let tag = "v1.1.0+never-ready";
        wait_for_release(&bed, "web", tag, ("Blocked", "True", "RolloutFailed")).await?;
        wait_for_activation(&bed, "web", "v1.0.0", 2).await?;
        wait_for_release(&bed, "web", "v1.0.0", ("Healthy", "True", "Baked")).await?;
        let own = format!("{}-failed-1", release_name(&bed, "web", tag).await?);
        ended(&bed, &own, "DeploymentSucceeded").await?;
        roll(&bed, "v1.2.0").await?;
        let all = bed.rollbacks().list(&ListParams::default()).await?.items;
        assert_eq!(all.len(), 1, "nothing else was taken back");
        operator.stop().await
    }

    #[tokio::test]
    async fn a_release_that_its_liveness_probe_crashes_fails_although_it_stays_ready() -> Result<()>
    {
        let bed = Bed::new("liveness").await?;
        let operator = bed.following(Wiring::default()).await?;
        bed.annotate("web", "bake", json!("10m")).await?;
        bed.release("v1.1.0+not-live").await?;
        let failed = ("Healthy", "False", "BakeFailed");
        let release = wait_for_release(&bed, "web", "v1.1.0+not-live", failed).await?;
        let cause = release.status.and_then(|mut status| status.activations.pop()?.message);
        let cause = cause.context("no cause")?;
        assert!(
            cause.ends_with("keeps restarting: exit code 0 (Completed), 3 restarts"),
            "{cause}"
        );
        operator.stop().await
    }

    /// A quota rejects the surge pod. That is not the release's fault, so it is blocked for a while
    /// and then retried.
    #[tokio::test]
    async fn a_release_that_a_quota_refused_is_tried_again_after_a_while() -> Result<()> {
        let bed = Bed::new("quota").await?;
        let operator = bed.following(Wiring::default()).await?;
        let quotas: Api<ResourceQuota> = Api::namespaced(bed.client.clone(), &bed.namespace);
        let quota: ResourceQuota = serde_json::from_value(json!({
            "metadata": { "name": "small" }, "spec": { "hard": { "pods": "1" } },
        }))?;
        quotas.create(&PostParams::default(), &quota).await?;
        bed.wait("the quota to count", || async {
            let used = quotas.get("small").await?.status.and_then(|status| status.used);
            let pods = used.and_then(|used| used.get("pods").cloned()).context("not yet")?;
            ensure!(pods.0 == "1", "{}", pods.0);
            Ok(())
        })
        .await?;
        bed.release("v1.1.0").await?;
        wait_for_target(&bed, "web", "it says why", |status| {
            let doing = condition(&status.conditions, "Progressing")?;
            (doing.reason == "QuotaExceeded" && doing.message.contains("quota")).then_some(())
        })
        .await?;
        // A deadline that was short from the start could pass before the test has seen the reason.
        bed.annotate("web", "deadline", json!("3s")).await?;
        let temporarily = ("Blocked", "True", "BlockedTemporarily");
        wait_for_release(&bed, "web", "v1.1.0", temporarily).await?;
        // The rollback needs no short deadline.
        bed.annotate("web", "deadline", json!("5m")).await?;
        wait_for_target(&bed, "web", "it says until when", |status| {
            status.blocked.first()?.until.as_ref().map(|_| ())
        })
        .await?;
        wait_for_activation(&bed, "web", "v1.0.0", 2).await?;
        wait_for_release(&bed, "web", "v1.0.0", ("Healthy", "True", "Baked")).await?;
        quotas.delete("small", &DeleteParams::default()).await?;
        end_block_soon(&bed, "v1.1.0").await?;
        wait_for_activation(&bed, "web", "v1.1.0", 2).await?;
        wait_for_release(&bed, "web", "v1.1.0", ("Healthy", "True", "Baked")).await?;
        operator.stop().await
    }

    /// Stands in for the hour that a temporary block lasts. On a busy machine, a block that was
    /// short from the start could end before the test has seen it.
    async fn end_block_soon(bed: &Bed, tag: &str) -> Result<()> {
        const KEY: &str = "belay.dev/blocked";
        let blocked = release(bed, "web", tag).await?;
        let mut block = Block::parse(blocked.annotations().get(KEY).context("no block")?)?;
        block.until = Some(Timestamp::now() + SignedDuration::from_secs(2));

        let annotations = json!({ KEY: serde_json::to_string(&block)? });
        let patch = Patch::Merge(json!({ "metadata": { "annotations": annotations } }));
        bed.releases().patch(&blocked.name_any(), &PatchParams::default(), &patch).await?;
        Ok(())
    }

    /// Kubernetes never reports an exceeded deadline for a Deployment scaled up from zero with a
    /// bad image.
    #[tokio::test]
    async fn a_bad_image_that_was_scaled_up_from_zero_is_taken_back() -> Result<()> {
        let bed = Bed::new("zerobad").await?;
        let operator = bed.following(Wiring::default()).await?;
        bed.annotate("web", "deadline", json!("3s")).await?;
        scale(&bed, "web", 0).await?;
        bed.release("v1.1.0+never-ready").await?;
        let tag = "v1.1.0+never-ready";
        wait_for_release(&bed, "web", tag, ("Ready", "Unknown", "ScaledToZero")).await?;
        polls(&bed, 8).await?;
        wait_for_release(&bed, "web", tag, ("Ready", "Unknown", "ScaledToZero")).await?;
        scale(&bed, "web", 1).await?;
        wait_for_release(&bed, "web", tag, ("Blocked", "True", "RolloutFailed")).await?;
        // The rollback needs no short deadline.
        bed.annotate("web", "deadline", json!("5m")).await?;
        wait_for_activation(&bed, "web", "v1.0.0", 2).await?;
        bed.wait_for_healthy("web", "v1.0.0").await?;
        operator.stop().await
    }
}
