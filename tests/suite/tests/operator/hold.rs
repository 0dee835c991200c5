//! A user holds a target, or has it only observed.

use anyhow::Result;
use belay_suite::operator::{Bed, Running, Wiring};
use belay_testkit::fault::FaultPlan;
use serde_json::json;

use crate::support::{gated, polls, traced, wait_for_target, wired, writes};

#[tokio::test]
async fn an_observed_target_is_only_written_about() -> Result<()> {
    let bed = Bed::new("observe").await?;
    bed.release("v1.0.0").await?;
    bed.release("v1.1.0").await?;
    let web = bed.web("1.0.0").annotation("belay.dev/mode", "observe");
    bed.create(&web, "helm").await?;
    let plan = FaultPlan::new();
    let wiring = Wiring { client: Some(traced(&bed, &plan)?), ..wired(|_| {}) };
    let operator = Running::start(&bed, wiring)?;
    gated(&bed, "web", "v1.1.0", None).await?;
    let wanted = wait_for_target(&bed, "web", "what is wanted", |status| {
        status.wanted.as_ref()?.image.clone()
    })
    .await?;
    assert_eq!(wanted, bed.image("1.1.0"));
    polls(&bed, 4).await?;
    assert_eq!(bed.live("web").await?, bed.image("1.0.0"));
    let others = writes(&plan)
        .filter(|call| call.id.resource().is_none_or(|path| path.resource != "releasetargets"));
    assert_eq!(others.calls(), [], "{others}");
    bed.annotate("web", "mode", json!("apply")).await?;
    bed.wait_for_image("web", &bed.image("1.1.0")).await?;
    operator.stop().await
}
