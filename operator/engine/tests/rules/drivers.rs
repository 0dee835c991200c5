//! Rollbacks by GitHub Deployments and Argo CD.

use belay_api::rollback::{
    Driver::{self, Argocd, Github},
    InitiatorType::User,
};
use belay_engine::driver::{Answer, Deployment, State, argocd::Action, github};
use rstest::rstest;
use serde_json::{Value, from_value, json};

use crate::case::{Case, DAY, name_of};

/// A Rollback from `b` to `1234567` that the operator has not seen yet.
fn asked(driver: Driver, options: Value) -> Case {
    let mut case = Case::pipeline(&["1234567", "b"]);
    let spec = case.ask_back("back", "", User);
    (spec.driver, spec.deployment_options, spec.reason) =
        (driver, from_value(options).unwrap(), "é".repeat(200));
    case
}

fn deployment(driver: Driver, options: Value) -> Deployment {
    let mut case = asked(driver, options);
    case.passes();
    case.outside.requests.remove(0).deployment
}

fn on_github(options: Value) -> github::Deployment {
    let Deployment::Github(deployment) = deployment(Github, options) else { panic!() };
    deployment
}

#[rstest]
#[case::succeeded(State::Succeeded, "DeploymentSucceeded", 1, 1)]
#[case::three_attempts(State::Failed, "DeploymentFailed", 3, 3)]
#[case::refused(State::Refused, "DeploymentFailed", 1, 1)]
#[case::superseded(State::Superseded, "DeploymentSuperseded", 1, 1)]
#[case::polled_every_15_seconds_until_the_timeout(State::Pending, "DeadlineExceeded", 1, 120)]
fn a_rollback_ends_as_its_driver_says(
    #[case] state: State,
    #[case] outcome: &str,
    #[case] attempts: i32,
    #[case] calls: usize,
) {
    let mut case = asked(Github, json!({}));
    case.outside.state = Some(state);
    case.work(14);
    assert_eq!(case.outside.requests.len(), 1);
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
    let (active, event) =
        if state == State::Succeeded { ("1234567", "RolledBack") } else { ("b", "RollbackFailed") };
    assert_eq!(case.says(active, "Active").0, "True/Annotated");
    assert!(case.told.contains("RollingBack") && case.told.contains(event));
}

#[rstest]
fn a_crash_at_any_point_asks_for_the_same_deployment(#[values(Github, Argocd)] driver: Driver) {
    for passes in 0..12 {
        let mut case = asked(driver, json!({}));
        case.outside.state = Some(State::Succeeded);
        (0..passes).for_each(|_| drop(case.pass()));
        case.outside.answer = None;
        case.passes();
        assert_eq!(case.outcome("back"), "DeploymentSucceeded");
        case.outside.requests.dedup_by_key(|request| request.deployment.clone());
        assert_eq!(case.outside.requests.len(), 1);
    }
}

#[rstest]
#[case::its_release_is_deleted(|case: &mut Case| drop(case.releases().remove(0)), "DeploymentFailed")]
#[case::the_pipeline_deploys_another(|case: &mut Case| case.deploy("c"), "DeploymentSuperseded")]
#[case::the_workflow_records_it(|case: &mut Case| case.deploy("1234567"), "Pending")]
#[case::a_second_rollback_waits(|case: &mut Case| case.ask_back("again", "", User).driver = Argocd, "Pending")]
fn the_world_may_move_meanwhile(#[case] change: fn(&mut Case), #[case] outcome: &str) {
    let mut case = asked(Github, json!({}));
    case.passes();
    change(&mut case);
    case.passes();
    assert_eq!(case.outcome("back"), outcome);
    assert!(case.outside.requests.iter().all(|request| request.rollback == "uid-back"));
}

#[rstest]
#[case(Github, json!({ "deployment_revision_name": "x" }), "github", "acme/web", "must name one of")]
#[case(Github, json!({ "environment": 1 }), "github", "acme/web", "environment must be a string")]
#[case(Github, json!({}), "git", "acme/web", "no revision of type github")]
#[case(Github, json!({}), "github", "acme/web/../x", "expected owner/name")]
#[case(Github, json!({}), "github", "acme/bank", "lacks shop=acme/bank")]
#[case(Argocd, json!({ "argocd_app_name": "../x" }), "git", "x", "not a valid name")]
#[case(Argocd, json!({ "target_revision": "main" }), "git", "x", "target_revision is none of")]
fn what_cannot_be_deployed_is_rejected_without_a_call(
    #[case] driver: Driver,
    #[case] options: Value,
    #[case] kind: &str,
    #[case] source: &str,
    #[case] why: &str,
) {
    let mut case = asked(driver, options);
    let revision = &mut case.release_mut("1234567").spec.config.revisions[0];
    (revision.type_, revision.source) = (Some(kind.to_owned()), Some(source.to_owned()));
    case.passes();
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
#[case(&[], State::Pending)]
#[case(&["waiting", "in_progress", "queued", "pending"], State::Pending)]
#[case(&["failure"], State::Failed)]
#[case(&["error", "success"], State::Failed)]
#[case(&["inactive", "success"], State::Succeeded)]
#[case(&["inactive", "pending"], State::Superseded)]
fn the_newest_final_status_on_github_decides(#[case] states: &[&str], #[case] expected: State) {
    let statuses: Vec<_> = states.iter().map(|state| json!({ "state": state })).collect();
    assert_eq!(on_github(json!({})).answer(7, &statuses).state, expected);
}

#[test]
fn only_errors_that_may_pass_are_waited_out() {
    let passes =
        |status: &u16| Answer::of_status("GET /", *status, &Value::Null).state == State::Pending;
    assert!(
        [429, 500, 502].iter().all(passes) && ![301, 401, 403, 404, 409, 422].iter().any(passes)
    );
}

fn next(spec: &Value, status: &Value, consent: &str, was_started: bool) -> Action {
    let Deployment::Argocd(deployment) = deployment(Argocd, json!({})) else { panic!() };
    let metadata = json!({ "annotations": { "belay.dev/moved-by": consent } });
    deployment.next(&json!({ "metadata": metadata, "spec": spec, "status": status }), was_started)
}

#[rstest]
#[case::first_the_patch("b", "Succeeded", "", false, "Patch")]
#[case::then_the_sync("1234567", "Succeeded", "", false, "Sync")]
#[case::after_an_earlier_attempt("1234567", "Failed", "uid-back/0", false, "Sync")]
#[case::somebody_elses_sync("b", "Running", "", false, "Pending")]
#[case::ours_runs("1234567", "Running", "uid-back/1", false, "Pending")]
#[case::ours_is_found_after_a_crash("1234567", "Succeeded", "uid-back/1", false, "Succeeded")]
#[case::ours_failed("1234567", "Error", "uid-back/1", true, "Failed")]
#[case::another_revision("c", "Succeeded", "uid-back/1", true, "Superseded")]
#[case::a_later_operation("1234567", "Succeeded", "", true, "Superseded")]
fn an_application_says_what_comes_next(
    #[case] revision: &str,
    #[case] phase: &str,
    #[case] mark: &str,
    #[case] was_started: bool,
    #[case] expected: &str,
) {
    let state = json!({ "phase": phase, "operation": { "info": [{ "name": "belay-rollback", "value": mark }] } });
    let action = match next(
        &json!({ "source": { "targetRevision": revision } }),
        &json!({ "operationState": state }),
        "shop/web",
        was_started,
    ) {
        Action::Report(answer) => format!("{:?}", answer.state),
        action => format!("{action:?}"),
    };
    assert!(action.starts_with(expected), "{action}");
}

#[rstest]
#[case("shop/web", "https://git.example/acme/web.git", true)]
#[case("shop/web", "git@git.example:acme/web", true)]
#[case("shop/web", "https://git.example/not-acme/web", false)]
#[case("bank/web", "https://git.example/acme/web", false)]
fn only_the_releases_own_source_is_moved_and_only_with_consent(
    #[case] consent: &str,
    #[case] url: &str,
    #[case] is_moved: bool,
) {
    let spec = |revision| json!({ "sources": [{ "chart": "base", "targetRevision": "1" }, { "repoURL": url, "targetRevision": revision }] });
    match next(&spec("b"), &Value::Null, consent, false) {
        Action::Patch(request) if is_moved => {
            assert_eq!(request["patch"], json!({ "spec": spec("1234567") }).to_string());
        }
        Action::Report(answer) if !is_moved => assert_eq!(answer.state, State::Refused),
        action => panic!("{action:?}"),
    }
}
