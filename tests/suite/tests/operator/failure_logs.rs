//! The log of a failed version is stored before its verdict, and no fault of it stops the rollback.

use anyhow::{Context as _, Result, ensure};
use belay_engine::stored::failure_log::FailureLog;
use belay_operator::admin::Inspect as _;
use belay_suite::operator::{Bed, Running, Wiring};
use belay_testkit::{
    fault::{Answer, Calls, Fault, FaultPlan, Nth},
    logs::{STACK_TRACE, STARTING},
};
use http::StatusCode;
use kube::ResourceExt as _;
use rstest::rstest;

use crate::support::{traced, wait_for_activation, wait_for_release, wired};

const CRASHING: &str = "v1.1.0+crash-loop";

fn log_reads() -> Calls {
    Calls::any().resource("pods/log")
}

async fn follow(bed: &Bed, plan: &FaultPlan, failure_logs: bool) -> Result<Running> {
    let wiring = wired(|settings| settings.failure_logs = failure_logs);
    bed.following(Wiring { client: Some(traced(bed, plan)?), ..wiring }).await
}

async fn stored(bed: &Bed) -> Result<Option<FailureLog>> {
    let target = bed.targets().get("web").await?;
    Ok(target.annotations().get("belay.dev/failure-log").and_then(|text| FailureLog::parse(text)))
}

#[tokio::test]
async fn the_lines_are_stored_by_the_verdict_and_reach_no_debug_page() -> Result<()> {
    let bed = Bed::new("lines").await?;
    let plan = FaultPlan::new();
    let operator = follow(&bed, &plan, true).await?;
    assert_eq!(plan.trace().count(&log_reads()), 0);

    bed.release(CRASHING).await?;
    wait_for_release(&bed, "web", CRASHING, ("Healthy", "False", "CrashLoopBackOff")).await?;
    let log = stored(&bed).await?.context("no log")?;
    assert_eq!(log.lines().join("\n"), format!("{STARTING}\n{STACK_TRACE}"), "{log:?}");
    assert!(!log.record.subject.provisional);

    bed.wait_for_condition("web", "Ready", "RolledBack").await?;
    let page = operator.handle.debug_page(&bed.namespace, "web").context("no page")?;
    let record = &page["observed"]["automation"]["failureLog"]["stored"];
    assert_eq!(*record, serde_json::to_value(&log.record)?);
    let annotation: serde_json::Value = serde_json::from_str(&log.to_annotation())?;
    let encoded = annotation["lines"].as_str().context("no lines")?;
    let page = page.to_string();
    ensure!(!page.contains(encoded) && !page.contains("discount_code"), "{page}");
    ensure!(plan.trace().count(&log_reads()) <= 2, "{}", plan.trace());
    operator.stop().await
}

#[rstest]
#[case::refused(
    Fault::Answer(Answer::kubernetes(
        StatusCode::FORBIDDEN,
        "Forbidden",
        "pods/log is forbidden"
    )),
    "the API server answered 403: pods/log is forbidden"
)]
#[case::empty(Fault::Answer(Answer::new(StatusCode::OK).body("")), "the log is empty")]
#[case::slow(Fault::Hang, "no whole answer within 10 s")]
#[tokio::test]
async fn a_log_that_cannot_be_read_leaves_its_reason(
    #[case] fault: Fault,
    #[case] reason: &str,
) -> Result<()> {
    let bed = Bed::new("no-lines").await?;
    let plan = FaultPlan::new();
    plan.inject(log_reads(), Nth::Every, fault);
    let operator = follow(&bed, &plan, true).await?;

    bed.release(CRASHING).await?;
    wait_for_activation(&bed, "web", "v1.0.0", 2).await?;

    bed.wait("the reason to be stored", || async {
        let problem = stored(&bed).await?.and_then(|log| log.record.problem);
        ensure!(problem.as_ref().is_some_and(|problem| problem.ends_with(reason)), "{problem:?}");
        Ok(())
    })
    .await?;
    operator.stop().await
}

#[rstest]
#[case::while_the_write_hangs(true)]
#[case::while_the_setting_is_off(false)]
#[tokio::test]
async fn a_rollback_needs_no_stored_log(#[case] failure_logs: bool) -> Result<()> {
    let bed = Bed::new("no-log").await?;
    let plan = FaultPlan::new();
    let operator = follow(&bed, &plan, failure_logs).await?;
    plan.inject(Calls::any().writes().resource("releasetargets"), Nth::Every, Fault::Hang);

    bed.release(CRASHING).await?;
    bed.wait_for_condition("web", "Ready", "RolledBack").await?;

    assert_eq!(stored(&bed).await?, None);
    assert_eq!(plan.trace().count(&log_reads()) > 0, failure_logs);
    operator.stop().await
}
