//! Releases that a pipeline records.

use belay_api::{
    reasons::Rejection,
    rollback::{Driver, InitiatorType::User},
};
use belay_engine::driver::DeployState;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use rstest::rstest;

use crate::case::{Case, DAY, at, name_of};

fn previous(case: &mut Case, id: &str) -> String {
    case.release_mut(id).status.clone().unwrap().previous_release.unwrap().release_ref.name
}

#[rstest]
#[case::new(&[""], "Unknown/NotActivated", "True/Valid")]
#[case::never(&["false"], "Unknown/NotActivated", "True/Valid")]
#[case::active(&["true"], "True/Annotated", "True/Valid")]
#[case::removed(&["true", ""], "False/Superseded", "True/Valid")]
#[case::misspelt(&["yes"], "Unknown/NotActivated", "False/Unparsable")]
fn active_follows_its_annotation_and_then_nothing_is_written(
    #[case] values: &[&str],
    #[case] active: &str,
    #[case] valid: &str,
) {
    let mut case = Case::pipeline(&[]);
    for value in values {
        case.record("a", "active", value);
        case.reconcile_until_idle();
    }
    assert_eq!([case.says("a", "Active").0, case.says("a", "AnnotationsValid").0], [active, valid]);
    assert_eq!(case.release_mut("a").status.clone().unwrap().signature.unwrap().len(), 10);
    case.wait(DAY);
    assert_eq!(case.reconcile_until_idle(), []);
}

#[rstest]
#[case::in_another_zone("1970-01-01T02:01:00.5+02:00", 60, Some(60))]
#[case::removed("", 30, None)]
#[case::unparsable("yesterday", 30, Some(30))]
#[case::the_zero_time_of_go("0001-01-01T00:00:00Z", 30, Some(30))]
fn times_follow_their_annotations(
    #[case] text: &str,
    #[case] start: i64,
    #[case] end: Option<i64>,
) {
    let mut case = Case::pipeline(&["a"]);
    for text in ["1970-01-01T00:00:30Z", text] {
        case.record("a", "deployment-start-time", text);
        case.record("a", "deployment-end-time", text);
        case.reconcile_until_idle();
    }
    let progress = case.release_mut("a").status.clone().unwrap().progress.unwrap_or_default();
    assert_eq!(
        (case.last("a").start_time.0, progress.succeeded_time),
        (at(start), end.map(at).map(Time))
    );
    assert_eq!(case.says("a", "AnnotationsValid").1.contains("expected a time"), end == Some(30));
}

#[test]
fn of_several_active_releases_the_last_to_turn_active_wins() {
    let mut case = Case::pipeline(&["a"]);
    for (id, end) in [("d", 30), ("b", 10), ("c", 20)] {
        case.record(id, "active", "true");
        case.record(id, "deployment-end-time", &at(end).to_string());
    }
    case.reconcile_until_idle();
    for (id, next) in [("a", "b"), ("b", "c"), ("c", "d")] {
        assert_eq!(
            case.says(id, "Active"),
            ("False/Superseded".to_owned(), format!("replaced by {}", name_of(next)))
        );
        assert_eq!(previous(&mut case, next), name_of(id));
    }
    case.deploy("b");
    assert_eq!(
        [case.says("b", "Active").0, case.says("d", "Active").0],
        ["True/Annotated", "False/Superseded"]
    );
}

#[test]
fn previous_release_counts_at_the_first_activation() {
    let mut case = Case::pipeline(&["a", "b"]);
    for named in ["a", "b"] {
        case.record("c", "previous-release", &name_of(named));
        case.deploy("c");
        assert_eq!(previous(&mut case, "c"), name_of("a"));
    }
}

#[test]
fn releases_that_are_not_the_pipelines_are_left_alone() {
    let mut left_behind = Case::moved(DAY, Some(DAY));
    let mut case = Case::pipeline(&["a"]);
    left_behind.outside.drivers.clone_from(&case.outside.drivers);
    left_behind.limit_releases("1");
    assert_eq!(left_behind.reconcile_until_idle(), []);
    case.record("b", "active", "true");
    case.release_mut("b").metadata.deletion_timestamp = Some(Time(at(9)));
    assert_eq!(case.reconcile_until_idle(), []);
    case.settings.prefix = "other.example".parse().unwrap();
    assert_eq!(case.reconcile_until_idle(), []);
}

#[rstest]
#[case::over("3", "bcd")]
#[case::at_the_limit("4", "abcd")]
#[case::the_way_back_stays("1", "cd")]
#[case::invalid("0", "abcd")]
fn the_oldest_are_culled_at_the_limit(#[case] limit: &str, #[case] kept: &str) {
    let mut case = Case::pipeline(&["a", "b", "c", "d"]);
    case.limit_releases(limit);
    case.reconcile_until_idle();
    assert_eq!(
        case.releases()
            .iter()
            .map(|release| &*release.config().revisions[0].id)
            .collect::<String>(),
        kept
    );
}

#[rstest]
#[case::latest(&["bad", "a", "b"], "", Ok("a"))]
#[case::past_an_unhealthy_one(&["a", "bad", "b"], "", Ok("a"))]
#[case::from_one_that_was_deployed_again(&["a", "b", "bad", "a"], "", Ok("b"))]
#[case::nowhere(&["bad", "a"], "", Err(Rejection::NoReleaseToGoTo))]
#[case::named(&["a", "b", "bad"], &name_of("a"), Ok("a"))]
#[case::unhealthy(&["bad", "a"], &name_of("bad"), Err(Rejection::NotHealthy))]
#[case::active(&["bad", "a"], &name_of("a"), Err(Rejection::AlreadyActive))]
#[case::missing(&["bad"], &name_of("a"), Err(Rejection::ReleaseNotFound))]
#[case::of_another_target(&["bad"], "api-1234567", Err(Rejection::OtherTarget))]
fn a_rollback_goes_to_the_latest_healthy_release_or_where_it_says(
    #[case] deployed: &[&str],
    #[case] named: &str,
    #[case] to: Result<&str, Rejection>,
) {
    let mut case = Case::pipeline(deployed);
    case.judge("bad", "Healthy", "False");
    case.request_rollback("back", named, User).driver = Driver::Github;
    case.reconcile_until_idle();
    let status = case.rollback("back").status.unwrap();
    assert_eq!(
        status.to_release_ref.map(|to| to.name).ok_or_else(|| status
            .rejection
            .unwrap()
            .known()
            .unwrap()),
        to.map(name_of)
    );
}

#[test]
fn the_oldest_release_is_the_one_whose_deployment_ended_first() {
    let mut case = Case::pipeline(&[]);
    for (id, end) in [("c", 30), ("b", 20), ("a", 10)] {
        case.wait(60);
        case.record(id, "deployment-end-time", &at(end).to_string());
    }
    case.deploy("d");
    case.limit_releases("3");
    case.reconcile_until_idle();
    assert_eq!(["a", "b", "c"].map(|id| case.has_release(id)), [false, true, true]);
}

#[rstest]
#[case::a_new_release("c", "", "b")]
#[case::an_earlier_one("a", "", "b")]
#[case::named("c", &name_of("b"), "b")]
#[case::further_back("c", &name_of("a"), "a")]
fn after_a_half_failed_deployment_the_last_good_release_can_be_deployed_again(
    #[case] failed: &str,
    #[case] named: &str,
    #[case] to: &str,
) {
    let mut case = Case::pipeline(&["a", "b"]);
    case.record(failed, "deployment-start-time", &at(case.now).to_string());
    case.outside.state = Some(DeployState::Succeeded);
    case.wait(60);
    case.request_rollback("back", named, User).driver = Driver::Github;
    case.reconcile_until_idle();
    assert_eq!(
        (&*case.outcome("back"), &*case.says(to, "Active").0),
        ("DeploymentSucceeded", "True/Annotated")
    );
    case.request_rollback("again", &name_of(to), User).driver = Driver::Github;
    case.reconcile_until_idle();
    assert_eq!((&*case.outcome("again"), case.outside.requests.len()), ("Rejected", 1));
}
