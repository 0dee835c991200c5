//! A refused write is tried again for as long as it is needed, and the target says who refuses it.

use belay_api::{
    annotations::AnnotationKey, conditions::find, rollback::InitiatorType::User, target::Gate,
};
use belay_engine::{
    history::{is_refused, rollback_name},
    notification::EventKind,
    observed::{FailedWrite, RefusalCause},
    plan::Step,
};
use rstest::rstest;

use crate::{
    act::{applies, writes_workload},
    case::{Case, Fate, HOUR, at, image, name_of},
    keda,
    news::{brief, news},
    pause,
    rollback::{OWN, history},
};

const DEADLINE: i64 = 600;
const TIMEOUT: i64 = 1_800;

fn denied() -> RefusalCause {
    RefusalCause::Denied { message: "the server says no".to_owned() }
}

fn failed() -> RefusalCause {
    RefusalCause::Failed { message: "the server says no".to_owned() }
}

/// 1.1.0 rolls out, and will fail at its deadline. Whatever follows it will work.
fn failing() -> Case {
    let mut case = Case::new();
    case.fate = Fate::Hangs;
    case.publish("v1.1.0");
    case.reconcile_until_idle();
    case.fate = Fate::Succeeds;
    case
}

/// 1.1.0 has failed, and 1.0.0 has no signature. Returns the name of the automatic Rollback too.
fn refused() -> (Case, String) {
    let mut case = failing();
    case.unsigned.insert(image("1.0.0"));
    case.work(DEADLINE + 5);

    let automatic = case.rollbacks()[0].clone();
    assert!(is_refused(&automatic));
    (case, rollback_name(&automatic).to_owned())
}

fn from_helm() -> Case {
    let mut case = Case::bare("1.0.0");
    case.work(HOUR);
    case
}

#[test]
fn a_refusal_belongs_to_the_rollback_that_met_it() {
    let mut case = history();
    case.refusals = vec![denied()];
    case.request_rollback("first", "", User);
    case.work(10);
    assert_eq!(case.outcome("first"), "DeploymentFailed");

    case.request_rollback("second", "", User);
    case.work(100);
    assert_eq!(
        (case.outcome("second"), case.live()),
        ("DeploymentSucceeded".into(), image("1.2.0"))
    );
}

#[rstest]
#[case::a_denial_stalls_at_once(denied(), 0)]
#[case::a_failure_stalls_at_the_third_attempt(failed(), 60)]
fn an_automatic_rollback_outlasts_the_trouble(
    #[case] cause: RefusalCause,
    #[case] stalls_after: i64,
    #[values(false, true)] restarts: bool,
) {
    let mut case = failing();
    case.refusals = vec![cause; 99];
    let mut events = news(&mut case, DEADLINE);
    assert_eq!(case.stalled().is_some(), stalls_after == 0);

    events.extend(news(&mut case, stalls_after));
    assert_eq!(case.stalled().as_deref(), Some("RollbackFailed"));
    assert!(case.message("Stalled").ends_with("keeps trying: the server says no"));
    assert_eq!(case.reason("Progressing").as_deref(), Some("Idle"));

    for _ in 0..15 {
        if restarts {
            case.forget_refusals();
        }
        events.extend(news(&mut case, 60));
    }
    assert!((8..=12).contains(&(99 - case.refusals.len())), "{}", case.refusals.len());
    assert_eq!(brief(&events[2..]), ["RollbackFailed v1.1.0 v1.0.0", "Stalled 1.1.0 1.0.0"]);

    case.refusals.clear();
    let kinds: Vec<_> = news(&mut case, 200).iter().map(|event| event.kind).collect();
    assert_eq!(kinds, [EventKind::Resumed, EventKind::RolledBack]);
    assert_eq!((case.live(), case.rollbacks().len()), (image("1.0.0"), 1));
}

#[test]
fn the_timeout_ends_it_with_the_servers_words() {
    let (mut case, automatic) = refused();
    case.work(TIMEOUT - 10);
    assert_eq!(case.outcome(&automatic), "Pending");

    case.work(10);
    assert_eq!(case.outcome(&automatic), "DeadlineExceeded");
    assert_eq!(case.stalled().as_deref(), Some("RollbackFailed"));
    assert!(case.message("Stalled").ends_with("1.0.0 is unsigned"));
    assert!(!writes_workload(&case.work(HOUR)));
}

#[test]
fn an_outage_gets_its_alarm_meanwhile() {
    let (mut case, _) = refused();
    let since = Some(at(case.now));
    let rollout = &mut case.workload().rollout;
    rollout.available = 0;
    rollout.availability = Some(belay_engine::judge::Availability { available: false, since });

    assert_eq!(brief(&news(&mut case, 900)), ["Unavailable v1.0.0 v1.1.0"]);
}

#[test]
fn keda_is_paused_only_once_an_attempt_has_succeeded() {
    let mut case = pause::rolling();
    case.unsigned.insert(image("1.0.0"));
    assert_eq!(keda::brief(&case.work(DEADLINE + 5)), ["rollback", "apply 1.0.0", "drop"]);

    let retries = keda::brief(&case.work(300));
    assert!(retries.len() > 3 && retries.iter().all(|step| step == "apply 1.0.0"), "{retries:?}");
    assert_eq!(case.pauses(), []);

    case.unsigned.clear();
    case.work(200);
    assert_eq!((case.live(), case.pauses().len()), (image("1.0.0"), 1));
}

#[rstest]
#[case::a_fix_with_helm("helm", "1.1.1")]
#[case::a_persons_edit("kubectl-edit", "1.1.1")]
#[case::its_own_destination("helm", "1.0.0")]
fn another_image_ends_it_and_stays(#[case] manager: &str, #[case] version: &str) {
    let (mut case, automatic) = refused();
    case.write(manager, false, &image(version));
    case.unsigned.clear();

    assert!(!writes_workload(&case.work(HOUR)));
    assert_eq!(case.outcome(&automatic), "DeploymentSuperseded");
    assert_ne!(case.stalled().as_deref(), Some("RollbackFailed"));
}

/// The API server may refuse the Rollback's own status for as long as that of the workload.
#[rstest]
#[case::before_its_start(0)]
#[case::before_its_first_attempt(1)]
fn a_fix_stays_even_before_the_first_refusal(#[case] status_writes: usize) {
    let mut case = failing();
    case.wait(DEADLINE);
    assert!((0..20).any(|_| matches!(case.reconcile().0.step, Some(Step::CreateRollback(_)))));
    for _ in 0..status_writes {
        assert!((0..5).any(|_| case.reconcile().0.step.is_some()));
    }

    case.wait(90);
    case.write("helm", false, &image("1.1.1"));
    assert!(!writes_workload(&case.work(HOUR)));
}

#[test]
fn a_newer_version_replaces_it() {
    let (mut case, automatic) = refused();
    case.publish("v1.1.1");

    assert_eq!(applies(&case.work(1)), [(image("1.1.1"), false)]);
    assert_eq!((case.outcome(&automatic), case.stalled()), ("DeploymentSuperseded".into(), None));
}

#[rstest]
#[case::a_gate(|case: &mut Case| case.annotate(AnnotationKey::Hold, "true"), Some(Gate::Hold), "1.0.0")]
#[case::its_dry_run(|case: &mut Case| _ = case.unsigned.insert(image("1.1.1")), None, "1.1.1")]
fn a_newer_version_that_cannot_start_does_not(
    #[case] stop: fn(&mut Case),
    #[case] gate: Option<Gate>,
    #[case] unsigned: &str,
) {
    let (mut case, automatic) = refused();
    stop(&mut case);
    case.publish("v1.1.1");

    let sent = applies(&case.work(300));
    assert!(sent.iter().all(|(sent, _)| *sent == image("1.0.0")), "{sent:?}");
    assert_eq!((case.gate("v1.1.1"), case.stalled()), (gate, Some("RollbackFailed".into())));
    assert!(case.message("Stalled").ends_with(&format!("{unsigned} is unsigned")));

    case.unsigned.remove(&image("1.0.0"));
    case.work(200);
    assert_eq!(case.outcome(&automatic), "DeploymentSucceeded");
}

#[test]
fn a_persons_rollback_replaces_it_sends_at_once_and_keeps_trying() {
    let (mut case, mut replaced) = refused();
    for name in [OWN, "again"] {
        case.request_rollback(name, "", User);
        assert_eq!(applies(&case.work(1)), [(image("1.0.0"), false)]);
        assert_eq!(case.outcome(&replaced), "DeploymentSuperseded");
        assert_eq!(brief(&news(&mut case, 600)), [] as [&str; 0]);
        assert_eq!(case.outcome(name), "Pending");
        replaced = name.to_owned();
    }

    case.unsigned.clear();
    case.work(200);
    assert_eq!((case.outcome("again"), case.stalled()), ("DeploymentSucceeded".into(), None));
}

#[rstest]
#[case::before_it_counts_as_refused(failed())]
#[case::during_a_refusal(denied())]
fn its_successor_keeps_trying_in_its_place(#[case] cause: RefusalCause) {
    let mut case = failing();
    case.refusals = vec![cause; 99];
    case.work(DEADLINE + 5);
    let automatic = rollback_name(&case.rollbacks()[0]).to_owned();

    case.request_rollback(OWN, &name_of("v1.0.0"), User);
    case.work(300);
    assert_eq!(case.outcome(&automatic), "DeploymentSuperseded");
    assert_eq!(
        (case.outcome(OWN), case.stalled()),
        ("Pending".into(), Some("RollbackFailed".into()))
    );

    case.refusals.clear();
    case.work(200);
    assert_eq!((case.outcome(OWN), case.live()), ("DeploymentSucceeded".into(), image("1.0.0")));
}

#[test]
fn a_rollback_without_a_destination_does_not_replace_it() {
    let (mut case, automatic) = refused();
    case.request_rollback(OWN, "web-mistyped", User);
    case.work(10);
    assert_eq!(
        (case.outcome(OWN), case.outcome(&automatic)),
        ("Rejected".into(), "Pending".into())
    );

    case.unsigned.clear();
    case.work(200);
    assert_eq!(case.outcome(&automatic), "DeploymentSucceeded");
}

/// `answers` are those to one try, the last one first.
#[rstest]
#[case::the_apply(Case::new(), vec![failed()])]
#[case::its_dry_run(Case::scaled(), vec![failed()])]
#[case::the_forced_apply(from_helm(), vec![failed(), RefusalCause::Conflict { managers: vec!["helm".into()] }])]
fn an_update_that_has_failed_for_a_minute_stalls_once(
    #[case] mut case: Case,
    #[case] answers: Vec<RefusalCause>,
) {
    case.refusals = vec![answers; 400].concat();
    case.publish("v1.1.0");
    assert_eq!(news(&mut case, 59), []);

    assert_eq!(brief(&news(&mut case, HOUR)), ["Stalled 1.0.0 1.1.0"]);
    assert_eq!(case.stalled().as_deref(), Some("WriteFailed"));
    assert!(case.message("Stalled").ends_with("the server says no"));

    case.refusals.clear();
    case.work(600);
    assert_eq!((case.live(), case.stalled()), (image("1.1.0"), None));
}

#[rstest]
#[case::denied(true, "WriteRefused")]
#[case::failed(false, "WriteFailed")]
fn a_step_that_keeps_failing_gets_a_status_that_then_rests(
    #[case] is_denied: bool,
    #[case] reason: &str,
) {
    let mut case = Case::new();
    case.publish("v1.1.0");
    case.reconcile();
    let failure = FailedWrite { error: "exceeded quota".to_owned(), is_denied, is_overdue: true };
    let stall = |case: &mut Case| {
        let plan = case.plan();
        assert!(matches!(plan.step, Some(Step::CreateRelease(_))), "{plan:?}");
        let now = at(case.now);
        *plan.report_failure(&failure, Some(case.status()), now).unwrap().status.unwrap()
    };

    let status = stall(&mut case);
    assert_eq!(status.candidates[0].tag, "v1.1.0");
    assert!(find(&status.conditions, "Ready").unwrap().message.ends_with("exceeded quota"));
    *case.status() = status.clone();
    assert_eq!(case.stalled().as_deref(), Some(reason));

    case.wait(60);
    assert_eq!(stall(&mut case), status);
    case.work(600);
    assert_eq!((case.live(), case.stalled()), (image("1.1.0"), None));
}

#[test]
fn a_target_is_not_ready_while_its_step_fails_for_less_than_a_minute() {
    let mut case = Case::new();
    let ready = case.status().clone();
    case.publish("v1.1.0");
    case.reconcile();
    let error = "exceeded quota".to_owned();
    let failure = FailedWrite { error, is_denied: true, is_overdue: false };

    let plan = case.plan().report_failure(&failure, Some(&ready), at(case.now)).unwrap();
    *case.status() = *plan.status.unwrap();
    assert_eq!((case.reason("Ready").as_deref(), case.stalled()), (Some("Progressing"), None));
    assert!(case.message("Ready").ends_with("exceeded quota"));

    let now = at(case.now);
    assert_eq!(case.plan().report_failure(&failure, Some(case.status()), now), None);
}
