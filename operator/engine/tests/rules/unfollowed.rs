//! Rollbacks of a target without a workload.

use belay_api::{
    Rollback,
    conditions::find,
    reasons::Rejection,
    rollback::{Driver, InitiatorType::User, RollbackStatus},
};
use belay_engine::plan::Step;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use rstest::rstest;

use crate::case::{Case, at};

fn rollback(driver: Driver) -> Rollback {
    let mut case = Case::new();
    case.request_rollback("by-hand", "", User).driver = driver;
    case.rollback("by-hand")
}

fn step(rollback: &Rollback) -> Option<Step> {
    let mut case = Case::pipeline(&[]);
    case.now = 7;
    case.outside.drivers = Some(belay_engine::driver::Drivers::default());
    case.rollbacks().push(rollback.clone());
    case.plan().step
}

fn end(rollback: &Rollback) -> RollbackStatus {
    let step = step(rollback);
    let Some(Step::RollbackStatus { name, precondition, status }) = step else {
        panic!("{step:?}")
    };
    assert_eq!((name.as_str(), precondition.uid.as_str()), ("by-hand", "uid-by-hand"));
    *status
}

#[rstest]
#[case::native(Driver::Native, "Rejected", Some(Rejection::NotFollowed))]
#[case::noop(Driver::Noop, "DeploymentSucceeded", None)]
#[case::github(Driver::Github, "Rejected", Some(Rejection::NotAllowed))]
#[case::argocd(Driver::Argocd, "Rejected", Some(Rejection::NotAllowed))]
fn a_rollback_without_a_workload_ends_and_says_why(
    #[case] driver: Driver,
    #[case] outcome: &str,
    #[case] rejection: Option<Rejection>,
) {
    let status = end(&rollback(driver));
    assert!(status.is_terminal());
    assert_eq!(find(&status.conditions, "Succeeded").unwrap().reason, outcome);
    assert_eq!(status.rejection.as_ref().and_then(belay_api::Open::known), rejection);
    assert_eq!(status.completion_time, Some(Time(at(7))));
    assert!(!status.message.unwrap().is_empty());
    let id = (driver == Driver::Noop).then_some("noop-shop-by-hand");
    assert_eq!(status.deployment_id.as_deref(), id);
}

#[test]
fn a_started_rollback_fails_when_its_workload_is_gone() {
    let mut rollback = rollback(Driver::Native);
    rollback.status =
        Some(RollbackStatus { start_time: Some(Time(at(1))), ..RollbackStatus::default() });
    let status = end(&rollback);
    assert_eq!(find(&status.conditions, "Succeeded").unwrap().reason, "DeploymentFailed");
    assert_eq!((status.rejection, status.start_time), (None, Some(Time(at(1)))));
}

#[test]
fn a_finished_rollback_without_a_workload_stays_unchanged() {
    let mut rollback = rollback(Driver::Native);
    rollback.status = Some(end(&rollback));
    assert_eq!(step(&rollback), None);
}
