//! When Helm, a GitOps controller or nobody in particular owns the image.

use anyhow::{Context as _, Result, ensure};
use belay_api::target::StalledReason;
use belay_engine::settings::Settings;
use belay_ownership::{Identity, Operation, Ownership};
use belay_suite::operator::Bed;
use belay_testkit::{
    exhaustive,
    fault::{Call, Calls, FaultPlan, PatchKind, Verb},
};
use kube::api::{Patch, PatchParams, PostParams};
use rstest::rstest;
use serde_json::json;

use crate::support::{
    APP, events, following_to, gated, live, polls, roll, scale, stalled, target, traced,
    wait_for_activation, wait_for_event, wait_for_release, wait_for_target, wait_until_unstalled,
    wired,
};

/// How Helm writes an image.
#[derive(Debug, Clone, Copy)]
enum How {
    /// Helm 3: a strategic merge patch.
    Patch,
    /// `--force` of Helm 3: a replacement.
    Put,
    /// Helm 4 with `--force-conflicts`: a server-side apply.
    Apply,
}

async fn helm(bed: &Bed, how: How, image: &str) -> Result<()> {
    match how {
        How::Patch => bed.set_image("web", image, "helm").await,
        How::Put => put(bed, image).await,
        How::Apply => apply(bed, "helm", Some(image)).await,
    }
}

/// Replaces the Deployment by one with another image, whatever its version is by then.
async fn put(bed: &Bed, image: &str) -> Result<()> {
    let mut object = bed.deployments().get("web").await?;
    object.metadata.resource_version = None;
    object.metadata.managed_fields = None;
    let pod = object.spec.as_mut().and_then(|spec| spec.template.spec.as_mut());
    let container = pod.and_then(|pod| pod.containers.first_mut()).context("no container")?;
    container.image = Some(image.to_owned());
    let params = PostParams { field_manager: Some("helm".to_owned()), ..PostParams::default() };
    bed.deployments().replace("web", &params, &object).await?;
    Ok(())
}

/// Applies a chart's whole Deployment by force, with or without the image.
async fn apply(bed: &Bed, manager: &str, image: Option<&str>) -> Result<()> {
    let mut body = bed.web("unused").json().clone();
    match image {
        Some(image) => body["spec"]["template"]["spec"]["containers"][0]["image"] = json!(image),
        None => body["spec"]["template"]["spec"]["containers"] = json!([{ "name": APP }]),
    }
    let params = PatchParams::apply(manager).force();
    bed.deployments().patch("web", &params, &Patch::Apply(&body)).await?;
    Ok(())
}

/// A healthy Release counts as meant to stay immediately.
fn without_delay(settings: &mut Settings) {
    settings.revert_window = belay_api::Duration::from_secs(0);
}

#[rstest]
#[tokio::test]
async fn an_image_that_helm_puts_back_is_applied_again(
    #[values(How::Patch, exhaustive(How::Put), exhaustive(How::Apply))] how: How,
) -> Result<()> {
    let bed = Bed::new("reverted").await?;
    let operator = following_to(&bed, wired(without_delay), &["v1.1.0"]).await?;
    let old = bed.image("1.0.0");
    helm(&bed, how, &old).await?;
    let revert = wait_for_target(&bed, "web", "a revert is recorded", |status| {
        status.reverts.first().cloned()
    })
    .await?;
    assert_eq!((revert.manager.as_str(), revert.value.as_str()), ("helm", old.as_str()));
    wait_for_event(&bed, "ImageReverted", &["Warning", "helm", &old, "post-renderer"]).await?;
    bed.wait_for_image("web", &bed.image("1.1.0")).await?;
    let again = wait_for_activation(&bed, "web", "v1.1.0", 2).await?;
    assert!(again.start_time >= revert.time, "applied again only after a while");
    wait_for_release(&bed, "web", "v1.1.0", ("Healthy", "True", "Baked")).await?;
    let status = target(&bed, "web").await?;
    assert_eq!((status.reverts.len(), status.blocked.len()), (1, 0));
    operator.stop().await
}

#[rstest]
#[tokio::test]
async fn a_helm_rollback_of_a_fresh_release_is_respected(
    #[values(How::Patch, exhaustive(How::Apply))] how: How,
) -> Result<()> {
    let bed = Bed::new("helmback").await?;
    let operator = following_to(&bed, wired(|_| {}), &["v1.1.0"]).await?;
    helm(&bed, how, &bed.image("1.0.0")).await?;
    wait_for_release(&bed, "web", "v1.1.0", ("Blocked", "True", "RolledBackByHelm")).await?;
    let again = wait_for_activation(&bed, "web", "v1.0.0", 2).await?;
    assert_eq!(again.initiator.as_deref(), Some("helm"));
    wait_for_release(&bed, "web", "v1.0.0", ("Healthy", "True", "Baked")).await?;
    gated(&bed, "web", "v1.1.0", belay_api::target::Gate::Blocked).await?;
    polls(&bed, 4).await?;
    assert_eq!(bed.live("web").await?, bed.image("1.0.0"));
    assert_eq!(target(&bed, "web").await?.reverts, []);
    // The operator still follows releases newer than the one that was reverted.
    roll(&bed, "v1.2.0").await?;
    operator.stop().await
}

/// The Git repository stops setting the image. Another manager then owns it, and Belay may update
/// it.
#[tokio::test]
async fn an_image_that_a_gitops_controller_lets_go_of_is_followed() -> Result<()> {
    let bed = Bed::new("letgo").await?;
    bed.release("v1.0.0").await?;
    apply(&bed, "argocd-controller", Some(&bed.image("1.0.0"))).await?;
    let operator = bed.operator()?;
    bed.wait_for_healthy("web", "v1.0.0").await?;
    stalled(&bed, "web", StalledReason::ManagedByGitOps).await?;
    apply(&bed, "helm", Some(&bed.image("1.0.0"))).await?;
    apply(&bed, "argocd-controller", None).await?;
    wait_until_unstalled(&bed, "web").await?;
    roll(&bed, "v1.1.0").await?;
    operator.stop().await
}

#[tokio::test]
async fn the_image_of_an_unknown_manager_is_never_forced() -> Result<()> {
    let bed = Bed::new("conflict").await?;
    let plan = FaultPlan::new();
    let mut wiring = wired(|_| {});
    wiring.client = Some(traced(&bed, &plan)?);
    bed.release("v1.0.0").await?;
    bed.create(&bed.web("1.0.0"), "terraform").await?;
    let operator = belay_suite::operator::Running::start(&bed, wiring)?;
    bed.wait_for_healthy("web", "v1.0.0").await?;
    bed.release("v1.1.0").await?;
    let message = stalled(&bed, "web", StalledReason::FieldConflict).await?;
    assert!(message.contains("terraform"), "{message}");
    polls(&bed, 4).await?;
    assert_eq!(bed.live("web").await?, bed.image("1.0.0"));
    let applies = |plan: &FaultPlan| {
        let apply = Calls::any().verb(Verb::Patch(PatchKind::Apply)).resource("deployments");
        plan.trace().of(&apply)
    };
    let forced = |plan: &FaultPlan| {
        let is_forced = |(key, value): &(String, String)| key == "force" && value == "true";
        applies(plan).filter(|call| call.query.iter().any(is_forced)).calls().len()
    };
    assert_eq!((applies(&plan).calls().len(), forced(&plan)), (1, 0), "{}", applies(&plan));
    // The workload's owner allows the takeover.
    bed.annotate("web", "take-over", json!("terraform")).await?;
    bed.wait_for_image("web", &bed.image("1.1.0")).await?;
    bed.wait_for_healthy("web", "v1.1.0").await?;
    assert_eq!(forced(&plan), 1, "{}", applies(&plan));
    operator.stop().await
}

/// The operator applies without force first, and forces only a conflict with a manager that it may
/// take over from.
///
/// In Envoy Gateway, a forced apply that included `replicas` undid the autoscaler's value every
/// time. Belay owns only images and its annotation.
#[tokio::test]
async fn after_each_apply_nothing_but_the_image_and_two_annotations_is_ours() -> Result<()> {
    let bed = Bed::new("fields").await?;
    let plan = FaultPlan::new();
    let mut wiring = wired(without_delay);
    wiring.client = Some(traced(&bed, &plan)?);
    let operator = bed.following(wiring).await?;
    scale(&bed, "web", 3).await?;
    roll(&bed, "v1.1.0").await?;
    ours(&bed).await?;
    helm(&bed, How::Patch, &bed.image("1.0.0")).await?;
    wait_for_activation(&bed, "web", "v1.1.0", 2).await?;
    ours(&bed).await?;
    wait_for_release(&bed, "web", "v1.1.0", ("Healthy", "True", "Baked")).await?;
    roll(&bed, "v1.2.0").await?;
    ours(&bed).await?;
    assert_eq!(live(&bed, "web").await?["spec"]["replicas"], 3);
    let apply = Calls::any().verb(Verb::Patch(PatchKind::Apply)).resource("deployments");
    let is_forced =
        |call: &Call| call.query.iter().any(|(key, value)| key == "force" && value == "true");
    let mut forced: Vec<bool> = plan.trace().of(&apply).calls().iter().map(is_forced).collect();
    // An apply that raced with a change of the Deployment is retried unchanged.
    forced.dedup();
    // The third update has no conflict.
    assert_eq!(forced, [false, true, false, true, false], "{}", plan.trace().of(&apply));
    wait_for_event(&bed, "ImageReverted", &["helm"]).await?;
    assert_eq!(events(&bed, "UnexpectedOwnership").await?, [""; 0]);
    operator.stop().await
}

async fn ours(bed: &Bed) -> Result<()> {
    let entries = bed.deployments().get_metadata("web").await?.metadata.managed_fields;
    let ownership = Ownership::decode(&entries.unwrap_or_default());
    let all = ownership.entries();
    let of_belay: Vec<_> = all.filter(|entry| entry.manager().starts_with("belay")).collect();
    ensure!(of_belay.len() == 1, "{of_belay:?}");
    let identity = Identity::new("belay-operator", Operation::Apply, "", "apps/v1");
    let entry = ownership.entry(&identity).context("no entry of belay-operator")?;
    let paths: Vec<String> = entry.paths().iter().map(ToString::to_string).collect();
    let container = format!(".spec.template.spec.containers[name=\"{APP}\"]");
    let expected = [
        ".metadata.annotations['belay.dev/followed']".to_owned(),
        ".metadata.annotations['belay.dev/release']".to_owned(),
        container.clone(),
        format!("{container}.image"),
        format!("{container}.name"),
    ];
    ensure!(paths == expected, "{paths:?}");
    Ok(())
}

#[rstest]
#[case::pulumis_helm("pulumi-resource-kubernetes", false)]
#[case::exhaustive_kubectl_apply_server_side("kubectl", true)]
#[tokio::test]
async fn what_a_tool_created_or_applied_is_updated_without_adopt(
    #[case] manager: &str,
    #[case] applies: bool,
) -> Result<()> {
    let bed = Bed::new("tool").await?;
    bed.release("v1.0.0").await?;
    if applies {
        apply(&bed, manager, Some(&bed.image("1.0.0"))).await?;
    } else {
        bed.create(&bed.web("1.0.0"), manager).await?;
    }
    let _operator = bed.operator()?;
    bed.wait_for_healthy("web", "v1.0.0").await?;
    roll(&bed, "v1.1.0").await?;
    if applies {
        // The post-renderer has kept the image, so kubectl becomes its second owner.
        apply(&bed, manager, Some(&bed.image("1.1.0"))).await?;
        roll(&bed, "v1.2.0").await?;
    }
    Ok(())
}

mod exhaustive {
    use super::*;

    /// The controller writes as soon as it sees another image, before the operator can record
    /// anything.
    #[tokio::test]
    async fn a_controller_that_puts_its_image_back_at_once_is_given_up_on() -> Result<()> {
        let bed = Bed::new("hotloop").await?;
        let plan = FaultPlan::new();
        let mut wiring = wired(without_delay);
        wiring.client = Some(traced(&bed, &plan)?);
        let operator = following_to(&bed, wiring, &["v1.1.0"]).await?;
        bed.annotate("web", "take-over", json!("shipper")).await?;
        let applies = || {
            let apply = Calls::any().verb(Verb::Patch(PatchKind::Apply)).resource("deployments");
            // How many applies lose a race with a status write depends on the machine.
            plan.trace().of(&apply).filter(Call::is_taken).calls().len()
        };
        let before = applies();
        let fight = async {
            use futures::StreamExt as _;
            use kube::runtime::{WatchStreamExt as _, watcher};
            let events = watcher(bed.deployments(), watcher::Config::default()).applied_objects();
            let mut events = std::pin::pin!(events);
            let old = bed.image("0.9.0");
            let new = bed.image("1.1.0");
            bed.set_image("web", &old, "shipper").await?;
            while let Some(event) = events.next().await {
                event?;
                if bed.live("web").await? == new {
                    bed.set_image("web", &old, "shipper").await?;
                }
            }
            anyhow::Ok(())
        };
        tokio::select! {
            ended = fight => ended.context("the other controller")?,
            stalled = stalled(&bed, "web", StalledReason::TugOfWar) => drop(stalled?),
        }
        let taken = applies() - before;
        assert!((1..=4).contains(&taken), "{taken} applies\n{}", plan.trace().writes());
        operator.stop().await
    }
}
