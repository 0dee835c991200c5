//! A release is followed only once the registry has its image. The engine's tables have the other
//! rules of the selection.

use anyhow::Result;
use belay_api::{gates::WaitReason, target::Gate};
use belay_suite::operator::{Bed, Wiring};

use crate::support::{gated, polls, wait_for_release, wait_for_target};

/// The image is pushed after its release is published.
#[tokio::test]
async fn a_release_without_its_image_waits_for_it() -> Result<()> {
    let bed = Bed::new("noimage").await?;
    let operator = bed.following(Wiring::default()).await?;
    bed.publish("v1.1.0")?;
    gated(&bed, "web", "v1.1.0", Gate::WaitingForImage).await?;
    wait_for_target(&bed, "web", "waits for the image", |status| {
        let waiting = status.waiting.as_ref()?;
        (waiting.reason.known() == Some(WaitReason::ImageBackoff)).then_some(())
    })
    .await?;
    polls(&bed, 4).await?;
    assert_eq!(bed.live("web").await?, bed.image("1.0.0"));
    bed.push("v1.1.0").await?;
    bed.wait_for_image("web", &bed.image("1.1.0")).await?;
    wait_for_release(&bed, "web", "v1.1.0", ("Healthy", "True", "Baked")).await?;
    operator.stop().await
}
