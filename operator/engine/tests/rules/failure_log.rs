//! When the operator reads the log of a failing version, which one, and for how long it keeps it.

use belay_api::{annotations::AnnotationKey, release::Verdict, rollback::InitiatorType};
use belay_engine::{
    judge::PodFacts,
    observed::Fact,
    plan::{Lookup, Plan},
    stored::failure_log::{FailureLog, FailureState, LogQuery, LogRecord},
};
use rstest::rstest;
use serde_json::{Value, from_value, json};

use crate::case::{Case, DAY, Fate, HOUR, START, at, image};

impl Case {
    /// Does what the controller does with a log that has lines.
    pub(crate) fn read_log(&mut self, query: &LogQuery) {
        let log = query.source.as_ref().map(|_| &b"panic"[..]).map_err(String::as_str);
        let facts = &mut self.observed.automation.failure_log;
        facts.attempted = Some(query.subject.clone());
        if let Some(log) = FailureLog::new(query, log, at(self.now)) {
            facts.stored = Some(log.record);
        }
    }

    /// Gives the workload one unready pod of the current template, with these containers.
    pub(crate) fn start_pod(&mut self, containers: &Value) {
        let pod = json!({
            "name": "web-1", "isNew": true, "created": at(self.now), "ready": false,
            "containers": containers,
        });
        let pod: PodFacts = from_value(pod).unwrap();
        self.observed.pods = Fact::known(vec![pod], at(self.now));
    }
}

pub(crate) fn crashing(name: &str) -> Value {
    json!({ "name": name, "waiting": "CrashLoopBackOff", "restarts": 3, "exit": { "code": 1 } })
}

/// A container that has run since `started`, in seconds after the update, and whose earlier runs
/// each lasted ten seconds.
fn running(name: &str, restarts: i32, started: i64) -> Value {
    let started = START + started;
    let exit = json!({ "code": 137, "started": at(started - 10), "finished": at(started) });
    json!({
        "name": name, "running": true, "restarts": restarts, "started": at(started),
        "exit": (restarts > 0).then_some(exit),
    })
}

/// An update to 1.1.0 has begun, whose pod has these containers.
fn updating(containers: &Value) -> Case {
    let mut case = Case::new();
    case.settings.failure_logs = true;
    case.fate = Fate::Hangs;
    case.publish("v1.1.0");
    case.reconcile_until_idle();
    case.start_pod(containers);
    case.fate = Fate::Succeeds;
    case
}

/// The update to 1.1.0 has crashed, and 1.0.0 is healthy again.
fn rolled_back() -> Case {
    let mut case = updating(&json!([crashing("app")]));
    case.settle(HOUR);
    assert_eq!(case.live(), image("1.0.0"));
    case
}

fn query(plan: &Plan) -> Option<&LogQuery> {
    plan.lookups.iter().find_map(|lookup| match lookup {
        Lookup::FailureLog(query) => Some(&**query),
        _ => None,
    })
}

fn stored(case: &Case) -> Option<&LogRecord> {
    case.observed.automation.failure_log.stored.as_ref()
}

/// The version whose lines are stored, and what has become of its failure.
fn kept(case: &Case) -> Option<(&str, FailureState)> {
    let subject = &stored(case)?.subject;
    let releases = case.observed.releases.value().unwrap();
    let releases: Vec<_> = releases.iter().map(AsRef::as_ref).collect();
    Some((&subject.version, subject.state(&releases).unwrap()))
}

#[rstest]
#[case::crash(json!([running("proxy", 0, 0), crashing("app")]), "app --previous")]
#[case::just_exited(json!([{ "name": "app", "restarts": 3, "exit": { "code": 1 } }]), "app")]
#[case::init_container(json!([crashing("init:setup"), { "name": "app" }]), "setup --previous")]
#[case::hanging_init_container(json!([running("init:setup", 0, 0), { "name": "app" }]), "setup")]
#[case::sidecar(json!([running("app", 0, 0), crashing("proxy")]), "proxy --previous")]
#[case::both(json!([crashing("app"), crashing("proxy")]), "app --previous")]
#[case::liveness_probe(json!([running("app", 5, 595)]), "app --previous")]
#[case::never_ready(json!([running("app", 0, 0), running("proxy", 0, 0)]), "app")]
#[case::never_ready_after_a_crash(json!([running("app", 1, 20)]), "app")]
#[case::no_image(
    json!([{ "name": "app", "waiting": "ImagePullBackOff" }, running("proxy", 0, 0)]),
    "its container never started"
)]
#[case::no_container(json!([]), "no container was running and failing")]
fn the_verdict_waits_for_the_log_of_the_run_that_failed(
    #[case] containers: Value,
    #[case] expected: &str,
) {
    let mut case = updating(&containers);
    case.wait(600);

    let plan = case.plan();
    let query = query(&plan).unwrap();
    let source = query.source.as_ref().map(|source| {
        format!("{}{}", source.container, if source.previous { " --previous" } else { "" })
    });
    assert_eq!(source.unwrap_or_else(Clone::clone), expected);
    assert_eq!((&plan.step, &plan.status, plan.events.len()), (&None, &None, 0));
    assert!(plan.watches_pods);
}

#[test]
fn a_read_that_stores_nothing_lets_the_same_steps_follow_as_without_the_setting() {
    let mut with_logs = updating(&json!([crashing("app")]));
    with_logs.wait(600);
    let subject = query(&with_logs.plan()).unwrap().subject.clone();
    with_logs.observed.automation.failure_log.attempted = Some(subject);

    let mut without = updating(&json!([crashing("app")]));
    without.settings.failure_logs = false;
    without.wait(600);

    assert_eq!(with_logs.work(HOUR), without.work(HOUR));
    assert_eq!((stored(&with_logs), stored(&without)), (None, None));
    assert_eq!(without.observed.automation.failure_log.attempted, None);
}

#[test]
fn a_crash_is_read_once_before_its_verdict_so_that_a_person_can_roll_back() {
    let mut case = updating(&json!([crashing("app")]));
    assert!(case.plan().status.is_some());
    case.settle(60);
    assert_eq!(kept(&case), Some(("v1.1.0", FailureState::InPlace)));

    // A restart of the operator repeats no read.
    case.observed.automation.failure_log.attempted = None;
    assert_eq!(query(&case.plan()), None);

    case.request_rollback("back", "", InitiatorType::User);
    case.settle(HOUR);
    assert_eq!(case.verdict("v1.1.0"), Some(Verdict::RolledBack));
    assert_eq!(kept(&case), Some(("v1.1.0", FailureState::Undone)));
}

#[test]
fn the_lines_of_a_version_that_becomes_healthy_after_all_are_deleted() {
    let mut case = updating(&json!([crashing("app")]));
    case.settle(60);
    case.complete();
    case.settle(HOUR);
    assert_eq!((case.verdict("v1.1.0"), kept(&case)), (Some(Verdict::Healthy), None));
}

#[rstest]
#[case::crashes(json!([crashing("app")]), Some(("v1.1.0", FailureState::Undone)))]
#[case::only_starts(json!([running("app", 0, 0)]), None)]
fn a_rollback_after_the_bake_keeps_only_the_log_of_a_crash(
    #[case] containers: Value,
    #[case] expected: Option<(&str, FailureState)>,
) {
    let mut case = Case::moved(DAY, Some(DAY));
    case.settings.failure_logs = true;
    case.start_pod(&containers);
    case.settle(0);
    assert_eq!(kept(&case), None);

    case.request_rollback("back", "", InitiatorType::User);
    case.settle(HOUR);
    assert_eq!(kept(&case), expected);
}

#[test]
fn a_failed_rollback_keeps_the_lines_of_the_version_that_failed_first() {
    let mut case = updating(&json!([crashing("app")]));
    case.fate = Fate::Hangs;
    case.work(600);
    case.start_pod(&json!([crashing("app")]));

    case.settle(60);
    assert_eq!(kept(&case), Some(("v1.1.0", FailureState::Undone)));
    case.settle(600);
    assert_eq!(case.stalled().as_deref(), Some("RollbackFailed"));
    assert_eq!(kept(&case), Some(("v1.1.0", FailureState::Undone)));
}

#[rstest]
#[case::while_it_may_be_starting(14, None)]
#[case::first(15, Some(15))]
#[case::at_helms_default_timeout(300, Some(240))]
fn an_unready_container_is_read_ever_less_often_and_before_a_rollback(
    #[case] seconds: i64,
    #[case] last_read: Option<i64>,
) {
    let read_at = |case: &Case| stored(case).map(|stored| stored.time.as_second() - START);
    let mut case = updating(&json!([running("app", 0, 0)]));
    case.settle(seconds);
    assert_eq!(read_at(&case), last_read);

    case.request_rollback("back", "", InitiatorType::User);
    case.settle(HOUR);
    assert_eq!(read_at(&case), Some(seconds));
    assert_eq!(kept(&case), Some(("v1.1.0", FailureState::Undone)));
}

#[test]
fn a_first_rollout_that_crashes_keeps_its_lines_until_a_version_runs() {
    let mut case = Case::bare("1.0.0");
    case.settings.failure_logs = true;
    case.hang();
    case.start_pod(&json!([crashing("app")]));
    case.settle(60);
    assert_eq!(kept(&case), Some(("v1.0.0", FailureState::InPlace)));

    case.publish("v1.0.1");
    case.settle(HOUR);
    assert_eq!((case.live(), kept(&case)), (image("1.0.1"), None));
}

#[rstest]
#[case::at_rest(|_: &mut Case| {}, true)]
#[case::hold(|case: &mut Case| case.annotate(AnnotationKey::Hold, "true"), true)]
#[case::next_release(|case: &mut Case| case.publish("v1.1.1"), false)]
#[case::second_try(|case: &mut Case| case.annotate(AnnotationKey::Allow, "v1.1.0"), false)]
#[case::turned_off(|case: &mut Case| case.settings.failure_logs = false, false)]
#[case::turned_off_with_invalid_settings(
    |case: &mut Case| {
        case.annotate(AnnotationKey::Bake, "soon");
        case.settings.failure_logs = false;
    },
    false
)]
fn the_lines_stay_until_another_version_runs_or_the_setting_is_off(
    #[case] change: fn(&mut Case),
    #[case] stays: bool,
) {
    let mut case = rolled_back();
    let before = stored(&case).cloned().unwrap();

    change(&mut case);
    case.settle(DAY);

    assert_eq!(stored(&case), stays.then_some(&before));
    assert_eq!(query(&case.plan()), None);
}
