//! Who learns of it if the API server refuses Belay's own objects.

use anyhow::{Result, ensure};
use belay_api::{Duration, target::StalledReason};
use belay_suite::operator::Bed;
use belay_testkit::fault::{Answer, Calls, Fault, FaultPlan, Nth, Verb};
use http::StatusCode;

use crate::{
    notifications::Webhook,
    support::{stalled, traced, wait_until_unstalled},
};

#[tokio::test]
async fn a_refused_release_shows_in_the_metrics_and_once_it_can_in_the_status() -> Result<()> {
    let bed = Bed::new("quota").await?;
    let plan = FaultPlan::new();
    let webhook = Webhook::start()?;
    let mut wiring = webhook.wiring()?;
    wiring.client = Some(traced(&bed, &plan)?);
    wiring.settings.timings.write_timeout = Duration::from_secs(1);
    let operator = bed.following(wiring).await?;

    let quota = Answer::kubernetes(StatusCode::FORBIDDEN, "Forbidden", "exceeded quota");
    let refuse = |calls| plan.inject(calls, Nth::Every, Fault::Answer(quota.clone()));
    let new_releases = Calls::any().verb(Verb::Create).resource("releases");
    let is_unwritten = || !operator.handle.sample().unwritten_targets.is_empty();

    refuse(new_releases.clone());
    refuse(Calls::any().writes().resource("releasetargets"));
    refuse(Calls::any().writes().resource("releasetargets/status"));
    bed.release("v1.1.0").await?;
    bed.wait("the metric, and attempts after it", || async {
        ensure!(
            is_unwritten() && plan.trace().count(&new_releases) > 3,
            "{}",
            plan.trace().writes()
        );
        Ok(())
    })
    .await?;

    plan.clear();
    refuse(new_releases);
    let message = stalled(&bed, "web", StalledReason::WriteRefused).await?;
    assert!(message.contains("exceeded quota"), "{message}");
    webhook.heard(&bed, "target.stalled").await?;
    assert!(!is_unwritten());

    plan.clear();
    bed.wait_for_image("web", &bed.image("1.1.0")).await?;
    wait_until_unstalled(&bed, "web").await?;
    operator.stop().await
}
