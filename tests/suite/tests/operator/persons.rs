//! When a person changes the image with kubectl.

use anyhow::Result;
use belay_api::target::{Gate, StalledReason};
use belay_suite::operator::Bed;
use serde_json::json;

use crate::support::{
    following_to, gated, kubectl, polls, roll, stalled, target, wait_for_activation,
    wait_for_release, wait_until_unstalled, wired,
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
