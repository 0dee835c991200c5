//! Claims that remain after they expire.

use belay_engine::observed::RefusalCause;
use rstest::rstest;

use super::rolling;
use crate::{
    case::{Case, Fate, HOUR},
    keda::brief,
};

/// How long a claim lasts with the default deadline.
const CLAIM_SECONDS: i64 = 2 * 600 + 300;

/// The rollout has succeeded, and the API server refuses `drops` attempts to drop its pause.
fn refused(drops: usize) -> Case {
    let mut case = rolling();
    case.keda.refusals = vec![RefusalCause::Denied { message: "no".to_owned() }; drops];
    case.fate = Fate::Succeeds;
    case.complete();
    case.changed();
    case
}

#[test]
fn an_overdue_pause_is_reported_once_with_its_cause_until_it_is_gone() {
    let mut case = refused(8);
    let ends = case.now + CLAIM_SECONDS;
    case.work(CLAIM_SECONDS - 1);
    assert_eq!(case.reason("PauseOverdue"), None);
    assert!(!case.event_reasons.contains("PauseOverdue"));
    case.work(1);
    assert_eq!(case.now, ends);
    let message = case.message("PauseOverdue");
    assert!(message.starts_with("the pause of the ScaledObject web ended at "), "{message}");
    assert!(message.ends_with("Z, and it cannot be dropped: no"), "{message}");
    let mut event_count = usize::from(case.event_reasons.contains("PauseOverdue"));
    for _ in 0..20 {
        case.wait(1);
        let (decided, _) = case.reconcile();
        event_count +=
            decided.events.iter().filter(|notice| notice.reason == "PauseOverdue").count();
    }
    assert_eq!(event_count, 1);
    // An overdue pause does not affect readiness.
    assert_eq!(case.reason("Ready").as_deref(), Some("Ready"));
    case.work(HOUR);
    assert_eq!(case.pauses(), []);
    assert_eq!(case.reason("PauseOverdue"), None);
}

/// Claims that are not overdue.
#[rstest]
#[case::before_its_time(refused(2), 600)]
#[case::dropped_in_time(refused(2), CLAIM_SECONDS + 1)]
#[case::renewed_in_time(rolling(), 599)]
fn a_pause_that_is_not_overdue_is_not_reported(#[case] mut case: Case, #[case] seconds: i64) {
    case.work(seconds);
    assert_eq!(case.reason("PauseOverdue"), None);
    assert!(!case.event_reasons.contains("PauseOverdue"));
}

/// The claim expired while the operator was down.
#[rstest]
#[case::dropped(1, None)]
#[case::refused(3, Some("and it cannot be dropped: no"))]
fn a_restarted_operator_tries_the_drop_before_it_reports_an_overdue_pause(
    #[case] drops: usize,
    #[case] told: Option<&str>,
) {
    let mut case = refused(drops);
    case.reconcile_until_idle();
    assert_eq!(case.pauses().len(), 1);
    case.wait(HOUR);
    let mut messages = Vec::new();
    for _ in 0..20 {
        let (decided, _) = case.reconcile();
        messages
            .extend(decided.events.into_iter().filter(|notice| notice.reason == "PauseOverdue"));
    }
    let causes: Vec<_> =
        messages.iter().map(|notice| notice.message.split_once(", ").unwrap().1).collect();
    assert_eq!(causes, Vec::from_iter(told));
}

/// The API server refuses to renew the claim of a running rollout.
#[test]
fn a_renewal_that_is_refused_is_told_when_the_time_is_over() {
    let mut case = rolling();
    case.annotate(belay_api::annotations::AnnotationKey::Deadline, "2h");
    case.keda.refusals = vec![RefusalCause::Denied { message: "no".to_owned() }; 100];
    let steps = brief(&case.work(CLAIM_SECONDS));
    assert!(steps.iter().all(|step| step == "claim scale-in"), "{steps:?}");
    let message = case.message("PauseOverdue");
    assert!(message.ends_with("Z, and it cannot be renewed: no"), "{message}");
    case.keda.refusals.clear();
    assert_eq!(brief(&case.work(300)), ["claim scale-in"]);
    assert_eq!(case.reason("PauseOverdue"), None);
}
