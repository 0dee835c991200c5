//! A release is followed only once the registry has its image. The engine's tables have the other
//! rules of the selection.

use anyhow::Result;
use belay_api::target::{Gate, WaitReason};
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

#[tokio::test]
async fn with_digest_each_tag_is_written_with_the_digest_that_it_names() -> Result<()> {
    let bed = Bed::new("digest").await?;
    bed.release("v1.0.0").await?;
    bed.create(&bed.web("1.0.0").annotation("belay.dev/digest", "true"), "helm").await?;
    let operator = bed.operator()?;
    bed.wait_for_healthy("web", "v1.0.0").await?;

    for tag in ["v1.1.0", "v1.2.0"] {
        let digest = bed.push(tag).await?;
        bed.publish(tag)?;

        let image = format!("{}@{digest}", bed.image(tag.trim_start_matches('v')));
        bed.wait_for_image("web", &image).await?;
        let release = bed.wait_for_healthy("web", tag).await?;
        let recorded = release.status.unwrap_or_default().images;
        assert_eq!(recorded.first().and_then(|image| image.digest.clone()), Some(digest));
    }
    operator.stop().await
}
