//! How the operator works without a permission, and how it reports that.

use anyhow::Result;
use belay_api::{NamedValue as _, target::Note};
use belay_suite::operator::{Bed, condition};
use belay_testkit::fault::{Answer, Calls, Fault, FaultPlan, Nth, Verb};
use http::StatusCode;

use crate::support::{
    ask_for, ended, rollback, traced, wait_for_activation, wait_for_event, wait_for_target, wired,
};

#[tokio::test]
async fn pods_that_may_not_be_watched_are_listed_and_that_is_said_while_it_is_so() -> Result<()> {
    let bed = Bed::new("nowatch").await?;
    let plan = FaultPlan::new();
    let refused = Answer::kubernetes(StatusCode::FORBIDDEN, "Forbidden", "not yours to watch");
    let watches = Calls::any().verb(Verb::Watch).resource("pods");
    plan.inject(watches, Nth::Every, Fault::Answer(refused));
    let mut wiring = wired(|_| {});
    wiring.client = Some(traced(&bed, &plan)?);
    let operator = bed.following(wiring).await?;
    bed.release("v1.1.0+never-ready").await?;
    // The baseline's bake has the same note, and nothing to roll back from.
    wait_for_activation(&bed, "web", "v1.1.0+never-ready", 1).await?;
    let note = Note::PodsListed.as_str();
    let message = wait_for_target(&bed, "web", note, |status| {
        condition(&status.conditions, note).map(|condition| condition.message.clone())
    })
    .await?;
    assert!(message.contains("no right to watch pods"), "{message}");
    wait_for_event(&bed, "PodsNotWatched", &["Warning", "no right to watch pods"]).await?;
    // The rollout is over, and nothing is listed any more.
    ask_for(&bed, rollback("web-back", ""), |_| {}).await?;
    ended(&bed, "web-back", "DeploymentSucceeded").await?;
    wait_for_target(&bed, "web", "at rest", |status| {
        condition(&status.conditions, note).is_none().then_some(())
    })
    .await?;
    operator.stop().await
}
