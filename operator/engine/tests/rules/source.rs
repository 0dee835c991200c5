//! A source that cannot be read.

use belay_api::{annotations::AnnotationKey, rollback::InitiatorType};
use belay_engine::observed::{Fact, SourceAnswer};
use rstest::rstest;

use crate::case::{Case, DAY, HOUR, at, image};

const READ: &str = "was last read at 2027-01-15T07:59:00Z";

/// Returns the answer from before.
fn fail(case: &mut Case, answer: Result<SourceAnswer, &str>) -> Fact<SourceAnswer> {
    let read = at(case.now);
    case.observed.source_read.get_or_insert(at(case.now - 60));
    let fact = match answer {
        Ok(answer) => Fact::known(answer, read),
        Err(why) => Fact::Unknown { reason: why.to_owned(), read },
    };
    std::mem::replace(&mut case.observed.source, fact)
}

#[rstest]
#[case::failing(Err("it answered 502"), "502", false)]
#[case::throttled(Ok(SourceAnswer::Throttled { until: at(1_800_003_000) }), "rate-limiting", false)]
#[case::revoked(Ok(SourceAnswer::Denied { is_anonymous: false, status: 401 }), "401", true)]
#[case::deleted(Ok(SourceAnswer::NotFound), "no repository", true)]
fn a_source_failure_is_shown_at_once_and_stalls_the_target_if_it_lasts(
    #[case] answer: Result<SourceAnswer, &str>,
    #[case] words: &str,
    #[case] is_refusal: bool,
    #[values("acme/web", "oci://ghcr.io/acme/web")] repo: &str,
) {
    let mut case = Case::new();
    case.annotate(AnnotationKey::Repo, repo);
    case.annotate(AnnotationKey::Range, "^1");
    let good = fail(&mut case, answer);
    case.work(299);
    let message = case.message("Ready");
    assert!(message.contains(words) && message.ends_with(READ), "{message}");
    assert_eq!(case.reason("Ready").unwrap(), if is_refusal { "Stalled" } else { "Unknown" });
    case.work(1);
    let reason = if is_refusal { "RepositoryNotFound" } else { "SourceUnavailable" };
    assert_eq!(case.condition("Stalled"), Some((reason.to_owned(), message)));
    let stalled = case.status().clone();
    case.work(600);
    assert_eq!(*case.status(), stalled, "nothing is written while it lasts");

    // A restart does not end the stall, and does not forget when it began.
    fail(&mut case, Err("no answer yet"));
    case.observed.source_read = None;
    case.work(DAY);
    assert_eq!(case.stalled().unwrap(), reason);
    assert!(case.message("Stalled").ends_with(READ));

    case.observed.source = good;
    case.work(1);
    assert_eq!((case.stalled(), case.reason("SourceUnread")), (None, None));
    assert_eq!(case.reason("Ready").unwrap(), "Ready");
}

#[rstest]
#[case(false, "check that the service is up")]
#[case(true, "have the proxy allow this host")]
fn a_proxy_that_refuses_the_password_gets_its_own_advice(
    #[case] is_refused: bool,
    #[case] advice: &str,
) {
    let mut case = Case::new();
    fail(&mut case, Err("no answer"));
    case.observed.limitations.proxy_refuses_password = is_refused;
    case.work(HOUR);

    let steps = crate::forward::steps_for_stall(&mut case);
    assert!(steps[0].starts_with(advice), "{steps:?}");
}

#[test]
fn source_failures_with_a_success_between_them_do_not_add_up() {
    let mut case = Case::new();
    for _ in 0..3 {
        let good = fail(&mut case, Err("timeout"));
        case.work(200);
        assert_eq!(case.stalled(), None);
        case.observed.source = good;
        case.work(1);
    }
}

#[test]
fn a_rollback_works_during_an_outage_and_does_not_end_it() {
    let mut case = Case::moved(3 * HOUR, Some(2 * HOUR));
    fail(&mut case, Err("timeout"));
    case.work(HOUR);
    case.request_rollback("back", "", InitiatorType::User);
    for _ in 0..100 {
        case.reconcile();
        case.wait(1);
        assert_eq!(case.stalled().as_deref(), Some("SourceUnavailable"));
    }
    assert_eq!((case.live(), case.outcome("back")), (image("1.0.0"), "DeploymentSucceeded".into()));
}

#[rstest]
#[case::host_allowed(SourceAnswer::NotAllowed, None)]
#[case::name_corrected(SourceAnswer::NotFound, Some("RepositoryNotFound"))]
#[case::pull_secrets_turned_on(
    SourceAnswer::Denied { is_anonymous: true, status: 401 },
    Some("RepositoryNotFound")
)]
fn the_next_obstacle_replaces_one_that_is_gone(
    #[case] first: SourceAnswer,
    #[case] stall: Option<&str>,
) {
    let mut case = Case::new();
    case.annotate(AnnotationKey::Repo, "oci://ghcr.io/acme/web");
    case.annotate(AnnotationKey::Range, "^1");
    case.observed.source = Fact::known(first, at(case.now));
    case.work(1);
    assert!(case.stalled().is_some());

    case.observed.source = Fact::Unknown { reason: "the next one".to_owned(), read: at(case.now) };
    case.work(1);

    assert_eq!(case.stalled().as_deref(), stall);
    assert!(case.message("Ready").starts_with("the next one"), "{}", case.message("Ready"));
}

#[test]
fn a_failed_poll_does_not_end_the_stall_for_a_private_repository() {
    let mut case = Case::new();
    case.observed.source = Fact::known(SourceAnswer::NotAllowed, at(case.now));
    case.work(1);

    case.observed.source = Fact::Unknown { reason: "timeout".to_owned(), read: at(case.now) };
    case.work(1);

    assert_eq!(case.stalled().as_deref(), Some("NotAllowed"));
}
