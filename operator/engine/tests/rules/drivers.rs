//! Rollbacks by GitHub Deployments and Argo CD.

mod argocd;

use belay_api::rollback::{
    Driver::{self, Argocd, Github},
    InitiatorType::User,
};
use belay_engine::driver::{DeployState, DriverAnswer, DriverDeployment, github};
use rstest::rstest;
use serde_json::{Value, from_value, json};

use crate::case::{Case, DAY, at, name_of};

/// A Rollback from `b` to `1234567` that the operator has not seen yet.
pub(crate) fn asked(driver: Driver, options: Value) -> Case {
    let mut case = Case::pipeline(&["1234567", "b"]);
    let spec = case.request_rollback("back", "", User);
    spec.driver = driver;
    spec.deployment_options = from_value(options).unwrap();
    spec.reason = "é".repeat(200);
    case
}

fn deployment(driver: Driver, options: Value) -> DriverDeployment {
    let mut case = asked(driver, options);
    case.reconcile_until_idle();
    case.outside.requests.remove(0).deployment
}

fn on_github(options: Value) -> github::GithubDeployment {
    let DriverDeployment::Github(deployment) = deployment(Github, options) else { panic!() };
    deployment
}

#[rstest]
#[case::succeeded(DeployState::Succeeded, "DeploymentSucceeded", 1, 1)]
#[case::three_attempts(DeployState::Failed, "DeploymentFailed", 3, 4)]
#[case::refused_twice_and_withdrawn_until_the_timeout(
    DeployState::Refused,
    "DeploymentFailed",
    1,
    121
)]
#[case::abandoned(DeployState::Abandoned, "DeploymentFailed", 1, 2)]
#[case::superseded(DeployState::Superseded, "DeploymentSuperseded", 1, 1)]
#[case::polled_every_15_seconds_until_the_timeout(DeployState::Pending, "DeadlineExceeded", 1, 122)]
fn a_rollback_ends_as_its_driver_says(
    #[case] state: DeployState,
    #[case] outcome: &str,
    #[case] attempts: i32,
    #[case] calls: usize,
) {
    let mut case = asked(Github, json!({}));
    case.outside.state = Some(state);
    case.work(14);
    assert_eq!(case.outside.requests.iter().filter(|request| !request.withdraw).count(), 1);
    case.work(DAY);
    let status = case.rollback("back").status.unwrap();
    assert_eq!(
        (&*case.outcome("back"), status.attempt_count, case.outside.requests.len()),
        (outcome, Some(attempts), calls)
    );
    assert_eq!(
        (status.deployment_id, status.deployment_url.is_some()),
        (Some(attempts.to_string()), true)
    );
    let (active, event) = if state == DeployState::Succeeded {
        ("1234567", "RolledBack")
    } else {
        ("b", "RollbackFailed")
    };
    assert_eq!(case.says(active, "Active").0, "True/Annotated");
    assert!(case.event_reasons.contains("RollingBack") && case.event_reasons.contains(event));
}

#[rstest]
fn a_crash_at_any_point_asks_for_the_same_deployment(#[values(Github, Argocd)] driver: Driver) {
    for passes in 0..16 {
        let mut case = asked(driver, json!({}));
        case.outside.state = Some(DeployState::Succeeded);
        (0..passes).for_each(|_| drop(case.reconcile()));
        case.outside.answer = None;
        case.reconcile_until_idle();
        assert_eq!(case.outcome("back"), "DeploymentSucceeded");
        case.outside.requests.dedup_by_key(|request| request.deployment.clone());
        assert_eq!(case.outside.requests.len(), 1);
    }
}

#[rstest]
#[case::its_release_is_deleted(|case: &mut Case| drop(case.releases().remove(0)), "DeploymentFailed")]
#[case::the_pipeline_deploys_another(|case: &mut Case| case.deploy("c"), "Pending")]
#[case::the_workflow_records_it(|case: &mut Case| case.deploy("1234567"), "Pending")]
#[case::a_second_rollback_waits(|case: &mut Case| case.request_rollback("again", "", User).driver = Argocd, "Pending")]
fn a_change_during_a_driver_rollback_gives_the_expected_outcome(
    #[case] change: fn(&mut Case),
    #[case] outcome: &str,
) {
    let mut case = asked(Github, json!({}));
    case.reconcile_until_idle();
    change(&mut case);
    case.reconcile_until_idle();
    assert_eq!(case.outcome("back"), outcome);
    assert!(case.outside.requests.iter().all(|request| request.rollback_uid == "uid-back"));
}

#[rstest]
#[case::one_refusal_is_not_believed(DeployState::Refused, 0, "Pending")]
#[case::two_are(DeployState::Refused, 15, "DeploymentFailed")]
#[case::a_bad_token(DeployState::Abandoned, 0, "DeploymentFailed")]
#[case::an_outage(DeployState::Pending, DAY, "DeadlineExceeded")]
fn a_rollback_can_end_before_its_driver_has_changed_anything(
    #[case] state: DeployState,
    #[case] seconds: i64,
    #[case] outcome: &str,
) {
    let mut case = asked(Argocd, json!({}));
    case.outside.first_state = Some(state);
    case.work(seconds);
    assert_eq!((&*case.outcome("back"), case.outside.requests.len()), (outcome, 0));
}

#[rstest]
#[case::ours_ends_last(DeployState::Succeeded, 1, "DeploymentSucceeded", "1234567")]
#[case::ours_ended_first(DeployState::Succeeded, -100, "DeploymentSuperseded", "c")]
#[case::ours_fails(DeployState::Failed, 1, "DeploymentSuperseded", "c")]
#[case::ours_never_ends(DeployState::Pending, 1, "DeploymentSuperseded", "c")]
fn when_the_pipeline_deploys_meanwhile_the_last_deployment_is_active(
    #[case] state: DeployState,
    #[case] finished: i64,
    #[case] outcome: &str,
    #[case] active: &str,
) {
    let mut case = asked(Github, json!({}));
    case.reconcile_until_idle();
    case.deploy("c");
    case.outside.state = Some(state);
    case.outside.finished = Some(at(case.now + finished));
    case.work(DAY);
    assert_eq!(
        (&*case.outcome("back"), &*case.says(active, "Active").0),
        (outcome, "True/Annotated")
    );
    assert!(case.outside.requests.iter().all(|request| request.attempt == 1));
}

#[rstest]
#[case::timeout(|_: &mut Case| ())]
#[case::release_deleted(|case: &mut Case| drop(case.releases().remove(0)))]
#[case::driver_switched_off(|case: &mut Case| case.outside.drivers.as_mut().unwrap().github_repos = None)]
#[case::consent_withdrawn(|case: &mut Case| case.outside.drivers.as_mut().unwrap().github_repos = Some(vec![]))]
fn an_end_without_an_outcome_says_what_is_left_behind(#[case] change: fn(&mut Case)) {
    let mut case = asked(Github, json!({}));
    case.reconcile_until_idle();
    change(&mut case);
    case.work(DAY);
    let message = case.rollback("back").status.unwrap().message.unwrap();
    assert!(message.ends_with("it may go on"), "{message}");
}

#[rstest]
#[case(Github, json!({ "deployment_revision_name": "x" }), "github", "acme/web", "must name one of")]
#[case(Github, json!({ "environment": 1 }), "github", "acme/web", "environment must be a string")]
#[case(Github, json!({}), "git", "acme/web", "no revision of type github")]
#[case(Github, json!({}), "github", "acme/web/../x", "expected owner/name")]
#[case(Github, json!({}), "github", "acme/bank", "lacks shop=acme/bank")]
#[case(Argocd, json!({ "argocd_app_name": "../x" }), "git", "x", "not a valid name")]
#[case(Argocd, json!({ "target_revision": "main" }), "git", "x", "target_revision is not one of")]
fn a_release_that_cannot_be_deployed_is_rejected_without_a_call(
    #[case] driver: Driver,
    #[case] options: Value,
    #[case] kind: &str,
    #[case] source: &str,
    #[case] why: &str,
) {
    let mut case = asked(driver, options);
    let revision = &mut case.release_mut("1234567").spec.config.revisions[0];
    revision.type_ = Some(kind.to_owned());
    revision.source = Some(source.to_owned());
    case.reconcile_until_idle();
    let message = case.rollback("back").status.unwrap().message.unwrap();
    assert!(message.contains(why), "{message}");
    assert_eq!((&*case.outcome("back"), case.outside.requests.len()), ("Rejected", 0));
}

#[test]
fn options_keep_their_types_and_replace_none_of_belays_keys() {
    let body = on_github(json!({ "skip_queue": true, "creator": "bob", "environment": "eu" })).body;
    let fields = "ref auto_merge required_contexts environment payload/skip_queue payload/creator payload/rollback_from/name";
    let values: Vec<_> =
        fields.split(' ').map(|field| body.pointer(&format!("/{field}"))).collect();
    assert_eq!(json!(values), json!(["1234567", false, [], "eu", true, "alice", name_of("b")]));
    assert_eq!(body["description"].as_str().unwrap().chars().count(), 140);
    assert_eq!(on_github(json!({})).body.get("environment"), None);
}

#[rstest]
#[case(&[], DeployState::Pending)]
#[case(&["waiting", "in_progress", "queued", "pending"], DeployState::Pending)]
#[case(&["failure"], DeployState::Failed)]
#[case(&["error", "success"], DeployState::Failed)]
#[case(&["inactive", "success"], DeployState::Succeeded)]
#[case(&["inactive", "pending"], DeployState::Superseded)]
fn the_newest_final_status_on_github_decides(
    #[case] states: &[&str],
    #[case] expected: DeployState,
) {
    let statuses: Vec<_> = states.iter().map(|state| json!({ "state": state })).collect();
    assert_eq!(on_github(json!({})).interpret_statuses(7, &statuses).state, expected);
}

#[test]
fn only_temporary_errors_are_retried() {
    let passes = |status: &u16| {
        DriverAnswer::from_status("GET /", *status, &Value::Null).state == DeployState::Pending
    };
    assert!(
        [429, 500, 502].iter().all(passes) && ![301, 401, 403, 404, 409, 422].iter().any(passes)
    );
}
