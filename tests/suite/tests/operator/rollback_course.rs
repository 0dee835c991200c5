//! The course of a Rollback: waiting, pre-empting, retrying, and coming too late.

use anyhow::{Context as _, Result};
use belay_api::target::StalledReason;
use belay_suite::operator::Bed;
use belay_testkit::fault::{Answer, Calls, Fault, FaultPlan, Nth, PatchKind, Verb};
use http::StatusCode;
use rstest::rstest;

use crate::{
    notifications::Webhook,
    support::{
        ask_for, ended, following_to, polls, release, retag, roll, rollback, stalled, traced,
        wait_for_activation, wait_for_release, wired,
    },
};

fn applies() -> Calls {
    Calls::any().verb(Verb::Patch(PatchKind::Apply)).resource("deployments")
}

fn unavailable() -> Fault {
    Fault::Answer(Answer::kubernetes(StatusCode::SERVICE_UNAVAILABLE, "ServiceUnavailable", "no"))
}

/// Tagfish changed the tag but not the digest, or the reverse, so that neither described what ran.
#[tokio::test]
async fn a_tag_that_names_another_image_by_now_is_gone_back_to_by_digest() -> Result<()> {
    let bed = Bed::new("moved").await?;
    let operator = following_to(&bed, wired(|_| {}), &["v1.1.0"]).await?;
    let good = release(&bed, "web", "v1.1.0").await?.status.unwrap_or_default();
    let good = good.images.first().and_then(|image| image.digest.clone()).context("no digest")?;
    let other = bed.push("v9.9.9").await?;
    retag(&bed, "9.9.9", "1.1.0").await?;
    assert_ne!(good, other);
    bed.release("v1.2.0+no-pull").await?;
    wait_for_activation(&bed, "web", "v1.1.0", 2).await?;
    let repository = bed.image("");
    let repository = repository.trim_end_matches(':');
    bed.wait_for_image("web", &format!("{repository}@{good}")).await?;
    wait_for_release(&bed, "web", "v1.1.0", ("Healthy", "True", "Baked")).await?;
    // The version is still v1.1.0, and later releases are compared with it.
    polls(&bed, 4).await?;
    roll(&bed, "v1.3.0").await?;
    operator.stop().await
}

mod exhaustive {
    use super::*;

    #[rstest]
    #[case::once(1, Some(2), "DeploymentSucceeded")]
    #[case::always(u32::MAX, Some(3), "DeploymentFailed")]
    #[tokio::test]
    async fn a_rollback_is_tried_three_times_at_most(
        #[case] failures: u32,
        #[case] attempts: Option<i32>,
        #[case] outcome: &str,
    ) -> Result<()> {
        let bed = Bed::new("attempts").await?;
        let plan = FaultPlan::new();
        let webhook = Webhook::start()?;
        let mut wiring = webhook.wiring()?;
        wiring.client = Some(traced(&bed, &plan)?);
        let operator = following_to(&bed, wiring, &["v1.1.0"]).await?;
        let before = plan.trace().count(&applies());
        plan.inject(applies(), Nth::First(failures), unavailable());
        ask_for(&bed, rollback("web-back", ""), |_| {}).await?;
        let end = ended(&bed, "web-back", outcome).await?;
        assert_eq!(end.attempt_count, attempts, "{end:?}");
        plan.clear();
        if outcome == "DeploymentFailed" {
            let message = end.message.unwrap_or_default();
            assert!(message.contains("503") || message.contains("no"), "{message}");
            let made = plan.trace().count(&applies()) - before;
            assert_eq!(made, 3, "{}", plan.trace().of(&applies()));
            stalled(&bed, "web", StalledReason::RollbackFailed).await?;
            webhook.heard(&bed, "rollback.failed").await?;
            assert_eq!(bed.live("web").await?, bed.image("1.1.0"));
            roll(&bed, "v1.2.0").await?;
        } else {
            assert_eq!(bed.live("web").await?, bed.image("1.0.0"));
        }
        operator.stop().await
    }
}
