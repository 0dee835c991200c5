//! Which release is followed.

use anyhow::Result;
use belay_api::{gates::WaitReason, target::Gate};
use belay_suite::operator::{Bed, Wiring};
use belay_testkit::github::{MakeLatest, NewRelease};
use serde_json::json;

use crate::support::{REPO, gated, polls, wait_for_release, wait_for_target};

#[tokio::test]
async fn in_a_monorepo_only_the_tags_of_the_pattern_count() -> Result<()> {
    let bed = Bed::new("monorepo").await?;
    for tag in ["api/v7.0.0", "web/v1.0.0"] {
        bed.publish(tag)?;
    }
    bed.push("v1.0.0").await?;
    let web = bed
        .web("1.0.0")
        .annotation("belay.dev/tag-pattern", "web/v{version}")
        .annotation("belay.dev/tag-template", "{version}");
    bed.create(&web, "helm").await?;
    let operator = bed.operator()?;
    bed.wait_for_healthy("web", "web/v1.0.0").await?;
    bed.push("v1.1.0").await?;
    bed.publish("web/v1.1.0")?;
    bed.publish("api/v8.0.0")?;
    bed.wait_for_image("web", &bed.image("1.1.0")).await?;
    bed.wait_for_healthy("web", "web/v1.1.0").await?;
    gated(&bed, "web", "api/v8.0.0", Gate::Pattern).await?;
    operator.stop().await
}

#[tokio::test]
async fn a_release_is_taken_when_it_is_old_enough() -> Result<()> {
    let bed = Bed::new("age").await?;
    let operator = bed.following(Wiring::default()).await?;
    bed.annotate("web", "min-age", json!("5s")).await?;
    let published = jiff::Timestamp::now();
    bed.release("v1.1.0").await?;
    gated(&bed, "web", "v1.1.0", Gate::Age).await?;
    bed.wait_for_image("web", &bed.image("1.1.0")).await?;
    let waited = jiff::Timestamp::now().duration_since(published);
    assert!(waited.as_millis() >= 4_000, "{waited}: not before it is 5 s old");
    bed.wait_for_healthy("web", "v1.1.0").await?;
    operator.stop().await
}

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

mod exhaustive {
    use super::*;

    #[tokio::test]
    async fn a_variant_follows_the_prefix_of_its_release_past_a_backport() -> Result<()> {
        let bed = Bed::new("variant").await?;
        for tag in ["1.6.0", "1.6.0-slim", "1.7.0", "1.7.0-slim", "1.5.4-slim"] {
            bed.push(tag).await?;
        }
        for tag in ["web@1.6.0", "web@1.7.0", "chart-4.0.0", "web@1.5.4"] {
            bed.publish(tag)?;
        }
        bed.create(&bed.web("1.6.0-slim"), "helm").await?;
        let operator = bed.operator()?;
        bed.wait_for_healthy("web", "web@1.7.0").await?;
        assert_eq!(bed.live("web").await?, bed.image("1.7.0-slim"));
        operator.stop().await
    }

    #[tokio::test]
    async fn a_release_that_is_not_githubs_latest_waits_for_it_to_be() -> Result<()> {
        let bed = Bed::new("notlatest").await?;
        let operator = bed.following(Wiring::default()).await?;
        bed.push("v1.1.0").await?;
        bed.github.publish(REPO, NewRelease::new("v1.1.0").make_latest(MakeLatest::False))?;
        polls(&bed, 4).await?;
        assert_eq!(bed.live("web").await?, bed.image("1.0.0"));
        let edit = belay_testkit::github::ReleaseEdit {
            make_latest: Some(MakeLatest::True),
            ..belay_testkit::github::ReleaseEdit::default()
        };
        bed.github.edit(REPO, "v1.1.0", edit)?;
        bed.wait_for_healthy("web", "v1.1.0").await?;
        operator.stop().await
    }

    /// Tag and digest must always be written together, which Tagfish failed to do.
    #[tokio::test]
    async fn with_digest_the_tag_is_written_with_what_it_names() -> Result<()> {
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
}
