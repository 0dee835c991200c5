//! When a person changes the image with kubectl.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result, ensure};
use belay_api::{
    names::SELECTOR_FIELD_MANAGER,
    target::{Gate, StalledReason},
};
use belay_suite::operator::{Bed, Running};
use belay_testkit::objects::Workload;
use kube::{ResourceExt as _, api::ListParams};
use serde_json::{Value, json};

use crate::support::{
    REPO, following_to, gated, kubectl, polls, roll, stalled, target, wait_for_activation,
    wait_for_event, wait_for_release, wait_until_unstalled, wired,
};

/// The field manager of `kubectl set image`.
const SET: &str = "kubectl-set";

async fn set_image(bed: &Bed, image: &str) -> Result<()> {
    kubectl(bed, &["set", "image", "deployment/web", &format!("app={image}")]).await.map(drop)
}

/// Argo CD Image Updater replaced a newer version that a user had set with the latest release,
/// which was older.
#[tokio::test]
async fn a_newer_image_of_a_person_is_never_lowered() -> Result<()> {
    let bed = Bed::new("hotfix").await?;
    let operator = following_to(&bed, wired(|_| {}), &["v1.1.0"]).await?;
    let hotfix = bed.image("1.1.1");
    set_image(&bed, &hotfix).await?;
    stalled(&bed, "web", StalledReason::ChangedByPerson).await?;
    gated(&bed, "web", "v1.1.0", Gate::Lower).await?;
    assert_eq!(target(&bed, "web").await?.blocked, [], "nothing was taken back");
    bed.annotate("web", "adopt", json!(format!("{SET}={hotfix}"))).await?;
    wait_until_unstalled(&bed, "web").await?;
    polls(&bed, 4).await?;
    assert_eq!(bed.live("web").await?, hotfix);
    roll(&bed, "v1.2.0").await?;
    operator.stop().await
}

#[tokio::test]
async fn kubectl_rollout_undo_is_respected_and_newer_releases_are_followed() -> Result<()> {
    let bed = Bed::new("undo").await?;
    let operator = following_to(&bed, wired(|_| {}), &["v1.1.0", "v1.2.0"]).await?;
    kubectl(&bed, &["rollout", "undo", "deployment/web"]).await?;
    bed.wait_for_image("web", &bed.image("1.1.0")).await?;
    let blocked = ("Blocked", "True", "RolledBackByPerson");
    wait_for_release(&bed, "web", "v1.2.0", blocked).await?;
    let again = wait_for_activation(&bed, "web", "v1.1.0", 2).await?;
    let who = again.initiator.unwrap_or_default();
    assert!(who.starts_with("kubectl"), "{who}");
    wait_for_release(&bed, "web", "v1.1.0", ("Healthy", "True", "Baked")).await?;
    polls(&bed, 4).await?;
    assert_eq!(bed.live("web").await?, bed.image("1.1.0"));
    wait_until_unstalled(&bed, "web").await?;
    roll(&bed, "v1.3.0").await?;
    operator.stop().await
}

/// Belay's annotations on `web`, without the prefix.
async fn annotations(bed: &Bed) -> Result<BTreeMap<String, String>> {
    let all = bed.deployments().get("web").await?.metadata.annotations.unwrap_or_default();
    let ours = all
        .into_iter()
        .filter_map(|(key, value)| Some((key.strip_prefix("belay.dev/")?.to_owned(), value)));
    Ok(ours.collect())
}

/// Changes a setting, and waits until Belay and the current ReplicaSet have a copy.
async fn edit(bed: &Bed, name: &str, value: Option<&str>) -> Result<()> {
    bed.annotate("web", name, json!(value)).await?;
    bed.wait("the copies of the settings", || async {
        let web = bed.deployments().get("web").await?;
        ensure!(
            web.status.and_then(|status| status.observed_generation) == web.metadata.generation
        );
        let copy = web.metadata.annotations.unwrap_or_default().remove("belay.dev/held");
        let copy = copy.context("no copy")?;
        ensure!(serde_json::from_str::<Value>(&copy)?["settings"][name] == json!(value), "{copy}");
        let releases = bed.releases().list(&ListParams::default()).await?;
        let mut saved =
            releases.iter().filter_map(|release| release.annotations().get("belay.dev/held"));
        ensure!(saved.any(|saved| *saved == copy));
        Ok(())
    })
    .await
}

#[tokio::test]
async fn kubectl_rollout_undo_changes_no_setting_and_brings_no_workload_back() -> Result<()> {
    let bed = Bed::new("undo-settings").await?;
    let operator = following_to(&bed, wired(|_| {}), &[]).await?;
    edit(&bed, "hold", Some("true")).await?;
    edit(&bed, "hold", None).await?;
    roll(&bed, "v1.1.0").await?;
    edit(&bed, "approval", Some("major")).await?;
    bed.release("v2.0.0").await?;
    gated(&bed, "web", "v2.0.0", Gate::Approval).await?;

    operator.stop().await?;
    kubectl(&bed, &["rollout", "undo", "deployment/web"]).await?;
    let undone = annotations(&bed).await?;
    assert!(undone.contains_key("hold") && !undone.contains_key("approval"), "{undone:?}");

    let operator = Running::start(&bed, wired(|_| {}))?;
    wait_for_event(&bed, "Restored", &["belay.dev/approval, belay.dev/hold"]).await?;
    wait_for_release(&bed, "web", "v1.1.0", ("Blocked", "True", "RolledBackByPerson")).await?;
    wait_for_release(&bed, "web", "v1.0.0", ("Healthy", "True", "Baked")).await?;
    gated(&bed, "web", "v2.0.0", Gate::Approval).await?;
    let restored = annotations(&bed).await?;
    assert!(!restored.contains_key("hold") && restored["approval"] == "major", "{restored:?}");
    assert_eq!(bed.live("web").await?, bed.image("1.0.0"));

    kubectl(&bed, &["annotate", "deployment/web", "belay.dev/repo-", "belay.dev/approval-"])
        .await?;
    kubectl(&bed, &["wait", "--for=delete", "releasetarget/web", "--timeout=1m"]).await?;
    kubectl(&bed, &["rollout", "undo", "deployment/web"]).await?;
    wait_for_event(&bed, "Restored", &["had left"]).await?;
    assert!(!annotations(&bed).await?.contains_key("repo"));
    assert!(bed.targets().get_opt("web").await?.is_none());
    assert_eq!(bed.live("web").await?, bed.image("1.1.0"));
    operator.stop().await
}

/// The chart's admission policy lets the operator change only a workload that has asked for it.
#[tokio::test]
async fn an_undo_before_the_first_update_does_not_end_the_following() -> Result<()> {
    let bed = Bed::new("undo-early").await?;
    let operator = bed.operator()?;
    bed.release("v1.0.0").await?;
    let plain = Workload::deployment("web").replicas(1).image("app", &bed.image("1.0.0"));
    bed.create(&plain, "helm").await?;
    // An undo that only removes fields leaves no trace, so this one changes a value.
    for variable in ["MODE=old", "MODE=new"] {
        kubectl(&bed, &["set", "env", "deployment/web", variable]).await?;
        kubectl(&bed, &["rollout", "status", "deployment/web"]).await?;
    }
    let repo = format!("belay.dev/repo={REPO}");
    kubectl(&bed, &["annotate", "deployment/web", &repo, "belay.dev/bake=1s"]).await?;
    bed.wait_for_healthy("web", "v1.0.0").await?;
    bed.wait("the operator to share the selector", || async {
        let web = bed.deployments().get("web").await?;
        let mut managers = web.managed_fields().iter().filter_map(|entry| entry.manager.as_ref());
        ensure!(managers.any(|manager| manager == SELECTOR_FIELD_MANAGER));
        Ok(())
    })
    .await?;

    operator.stop().await?;
    kubectl(&bed, &["rollout", "undo", "deployment/web"]).await?;
    assert_eq!(annotations(&bed).await?, BTreeMap::new());

    let operator = bed.operator()?;
    roll(&bed, "v1.1.0").await?;
    operator.stop().await
}

mod exhaustive {
    use super::*;

    /// The baseline's pod template has no Belay annotation, and the undo restores that.
    #[tokio::test]
    async fn kubectl_rollout_undo_to_the_first_image_is_respected() -> Result<()> {
        let bed = Bed::new("undofirst").await?;
        let operator = following_to(&bed, wired(|_| {}), &["v1.1.0"]).await?;
        kubectl(&bed, &["rollout", "undo", "deployment/web"]).await?;
        bed.wait_for_image("web", &bed.image("1.0.0")).await?;
        let blocked = ("Blocked", "True", "RolledBackByPerson");
        wait_for_release(&bed, "web", "v1.1.0", blocked).await?;
        wait_for_activation(&bed, "web", "v1.0.0", 2).await?;
        polls(&bed, 4).await?;
        assert_eq!(bed.live("web").await?, bed.image("1.0.0"));
        wait_until_unstalled(&bed, "web").await?;
        roll(&bed, "v1.1.1").await?;
        operator.stop().await
    }
}
