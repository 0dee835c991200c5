//! Garbage collection of Releases and Rollbacks.

use belay_api::{
    release::Verdict,
    rollback::InitiatorType::{System, User},
};
use belay_engine::{observed::ReleaseLimit, plan::Step};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use rstest::rstest;

use crate::case::{Case, DAY, HOUR, at, image, name_of};

/// `count` healthy Releases, one a day; the last one is active.
fn many(count: i64) -> Case {
    let mut case = Case::bare(&version(count - 1));
    for number in 0..count {
        let start = -(count - number) * DAY;
        let end = (number + 1 < count).then_some(start + DAY);
        case.has_run(&tag(number), start, end, Some(Verdict::Healthy));
        case.publish(&tag(number));
    }
    case.mark_healthy(&tag(count - 1), Some(12 * HOUR));
    case.run(&tag(count - 1), -DAY);
    case
}

fn version(number: i64) -> String {
    format!("2.{number}.0")
}

fn tag(number: i64) -> String {
    format!("v{}", version(number))
}

fn deleted(steps: &[Step]) -> Vec<String> {
    steps
        .iter()
        .filter_map(|step| match step {
            Step::DeleteRelease { name, .. } | Step::DeleteRollback { name, .. } => {
                Some(name.clone())
            }
            _ => None,
        })
        .collect()
}

#[rstest]
#[case::default(None, 32, 2, false)]
#[case::as_many_as_are_kept(None, 30, 0, false)]
#[case::written(Some("5"), 8, 3, false)]
#[case::zero(Some("0"), 32, 2, true)]
#[case::negative(Some("-3"), 32, 2, true)]
#[case::words(Some("few"), 32, 2, true)]
#[case::huge(Some("99999999999999999999999"), 32, 2, true)]
fn the_oldest_releases_beyond_the_limit_are_deleted(
    #[case] limit: Option<&str>,
    #[case] count: i64,
    #[case] gone: i64,
    #[case] is_noted: bool,
) {
    let mut case = many(count);
    // Parse the limit in the format of a debug file.
    case.neighbours().release_limit = serde_json::from_value(limit.into()).unwrap();
    let expected: Vec<_> = (0..gone).map(|number| name_of(&tag(number))).collect();
    assert_eq!(deleted(&case.work(DAY)), expected);
    let note = case.condition("ReleaseLimitInvalid");
    assert_eq!(note.is_some(), is_noted);
    if let (Some((_, message)), Some(limit)) = (note, limit) {
        assert!(message.contains(limit) && message.contains("30"), "{message}");
    }
}

#[test]
fn a_release_that_a_finalizer_keeps_is_not_deleted_again() {
    let mut case = many(5);
    case.limit_releases("3");
    let oldest = std::sync::Arc::make_mut(&mut case.releases()[0]);
    assert_eq!(oldest.metadata.name, Some(name_of(&tag(0))));
    oldest.metadata.deletion_timestamp = Some(Time(at(0)));

    assert_eq!(deleted(&case.reconcile_until_idle()), [name_of(&tag(1))]);
}

#[test]
fn the_age_of_a_release_counts_from_its_last_activation() {
    let mut case = many(4);
    case.has_run(&tag(0), -3 * HOUR, Some(-2 * HOUR), Some(Verdict::Healthy));
    case.limit_releases("3");
    assert_eq!(deleted(&case.reconcile_until_idle()), [name_of(&tag(1))]);
}

/// Timestamps have a resolution of one second, and names are hashes, so neither gives a reliable
/// order.
#[rstest]
#[case::which_ended_first(true)]
#[case::or_has_the_lower_version(false)]
fn releases_from_the_same_second_are_deleted_in_a_defined_order(#[case] has_ends: bool) {
    let mut case = many(9);
    let now = case.now;
    for number in 0..8 {
        let status = case.release_mut(&tag(number)).status.as_mut().unwrap();
        let last = status.activations.last_mut().unwrap();
        last.start_time = Time(at(now - 5 * DAY));
        // If the end times differ, the higher version ended first.
        let end = if has_ends { 4 * DAY + number } else { 4 * DAY };
        last.end_time = Some(Time(at(now - end)));
    }
    case.limit_releases("3");
    let mut expected: Vec<_> = (0..8).map(|number| name_of(&tag(number))).collect();
    if has_ends {
        expected.reverse();
    }
    expected.truncate(6);
    assert_eq!(deleted(&case.reconcile_until_idle()), expected);
}

#[test]
fn the_active_release_and_the_newest_healthy_one_are_never_culled() {
    let mut case = many(5);
    case.limit_releases("1");
    // The active Release and its predecessor have both failed.
    for number in [3, 4] {
        let status = case.release_mut(&tag(number)).status.as_mut().unwrap();
        status.activations.last_mut().unwrap().verdict = Some(Verdict::Failed.into());
    }
    case.annotate(belay_api::annotations::AnnotationKey::OnFailure, "stop");
    case.work(100);
    assert!(case.has_release(&tag(4)) && case.has_release(&tag(2)));
    assert_eq!(case.releases().len(), 2);
}

#[test]
fn a_release_that_failed_after_being_healthy_is_not_kept_as_the_newest_healthy_one() {
    let mut case = many(4);
    case.limit_releases("1");
    case.has_run(&tag(1), -3 * HOUR, Some(-2 * HOUR), Some(Verdict::Failed));
    let status = case.release_mut(&tag(3)).status.as_mut().unwrap();
    status.activations.last_mut().unwrap().verdict = Some(Verdict::Failed.into());
    case.annotate(belay_api::annotations::AnnotationKey::OnFailure, "stop");
    case.work(100);
    assert!(case.has_release(&tag(2)) && !case.has_release(&tag(1)));
}

#[test]
fn a_blocked_release_is_kept_until_a_higher_one_runs() {
    let mut case = many(4);
    case.request_rollback("by-hand", &name_of(&tag(1)), User);
    case.work(HOUR);
    assert_eq!(case.live(), image(&version(1)));
    case.limit_releases("1");
    case.work(HOUR);
    // The Rollback's two Releases and the next way back are kept, but not the one that it skipped.
    assert_eq!(
        [0, 1, 2, 3].map(|number| case.has_release(&tag(number))),
        [true, true, false, true]
    );
    case.publish("v2.9.0");
    case.work(HOUR);
    assert_eq!(case.live(), image("2.9.0"));
    assert!(!case.has_release(&tag(3)));
}

#[test]
fn the_destination_of_a_waiting_rollback_is_kept() {
    let mut case = many(6);
    case.limit_releases("2");
    case.workload().rollout.paused = true;
    case.request_rollback("waits", &name_of(&tag(0)), User);
    let gone = deleted(&case.work(60));
    assert!(!gone.contains(&name_of(&tag(0))), "{gone:?}");
    assert!(case.has_release(&tag(0)));
}

// --- Rollbacks.

/// Creates `count` user Rollbacks, which are all rejected.
fn rejected(case: &mut Case, count: usize) {
    for number in 0..count {
        case.request_rollback(&format!("r{number:02}"), "web-0000000", User);
        case.work(10);
    }
}

#[test]
fn the_ten_newest_finished_rollbacks_are_kept() {
    let mut case = many(3);
    rejected(&mut case, 13);
    let names: Vec<_> =
        case.rollbacks().iter().map(|rollback| rollback.metadata.name.clone().unwrap()).collect();
    let expected: Vec<_> = (3..13).map(|number| format!("r{number:02}")).collect();
    assert_eq!(names, expected);
}

#[test]
fn the_rollback_to_the_active_release_is_kept_and_counts_towards_the_limit() {
    let mut case = many(3);
    case.request_rollback("a-first", "", User);
    case.work(HOUR);
    rejected(&mut case, 13);
    assert_eq!(case.rollbacks().len(), 10);
    assert_eq!(case.outcome("a-first"), "DeploymentSucceeded");
}

#[test]
fn rollbacks_that_the_breaker_counts_are_kept_for_a_day() {
    let mut case = many(4);
    for number in 0..2 {
        case.request_rollback(&format!("s{number}"), "", System);
        case.work(100);
    }
    case.publish("v2.9.0");
    assert!(!crate::act::writes_workload(&case.work(200)));
    rejected(&mut case, 13);
    assert!(
        case.rollbacks().iter().any(|rollback| rollback.metadata.name.as_deref() == Some("s0"))
    );
    case.publish("v2.9.1");
    case.work(100);
    assert_eq!(case.stalled().as_deref(), Some("BreakerOpen"));
    case.work(2 * DAY);
    for number in 20..23 {
        case.request_rollback(&format!("r{number}"), "web-0000000", User);
        case.work(10);
    }
    assert!(
        case.rollbacks().iter().all(|rollback| rollback.metadata.name.as_deref() != Some("s0"))
    );
}

#[test]
fn no_release_goes_while_the_limit_is_unknown() {
    let mut case = many(32);
    case.neighbours().release_limit = ReleaseLimit::Unknown { reason: "timed out".to_owned() };
    assert_eq!(deleted(&case.work(DAY)), [""; 0]);
}
