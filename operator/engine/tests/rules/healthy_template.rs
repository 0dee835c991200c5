//! What Belay says and does if pods fail after a change of their template.

use belay_api::{annotations::AnnotationKey, conditions::find};
use belay_engine::{
    advice::UNDO_CHANGE,
    notification::{Event, EventKind},
    observed::Fact,
    plan::Step,
};
use rstest::rstest;
use serde_json::{from_value, json};

use self::Move::{Crash, Down, Recreate, Replicas, Rolling, Serve, Sidecar, Template, Wait};
use crate::{
    availability::on_unavailable,
    case::{Case, Fate, HOUR, at, image},
    failure_log::crashing,
    news::{brief, news},
};

const CHANGED: &str = "the pod template has changed since";
/// The template with which both versions have been healthy.
const GOOD: Move = Template("good");
const BAD: Move = Template("bad");

#[derive(Clone, Copy)]
enum Move {
    /// Somebody changes the pod template. The next move says what its pods do.
    Template(&'static str),
    /// The same with the image of a container that Belay does not update.
    Sidecar,
    /// A new pod does not become ready, and the old ones serve.
    Rolling,
    /// The old pods are gone, and the new ones run without being ready.
    Recreate,
    /// All pods are new and available.
    Serve,
    /// No pod is available.
    Down,
    /// The new pods crash, and others stay as they are.
    Crash,
    Replicas(i32),
    Wait(i64),
}

/// 1.0.0 and then 1.1.0 have been healthy.
fn installed() -> Case {
    let mut case = Case::new();
    let mut sidecar = case.workload().containers[0].clone();
    sidecar.live.name = "proxy".parse().unwrap();
    "registry.example/proxy:1".clone_into(&mut sidecar.live.image);
    case.workload().containers.push(sidecar);
    case.annotate(AnnotationKey::Container, "app");

    play(&mut case, &[GOOD, Serve, Wait(HOUR)]);
    case.publish("v1.1.0");
    play(&mut case, &[Wait(HOUR)]);
    case
}

/// Returns the notifications.
fn play(case: &mut Case, moves: &[Move]) -> Vec<Event> {
    let mut events = Vec::new();
    for next in moves {
        match *next {
            Template(hash) => case.workload().template_hash = Some(hash.to_owned()),
            Sidecar => case.workload().containers[1].live.image.push('1'),
            Rolling => case.hang(),
            Recreate => {
                case.hang();
                case.set_available(false);
                case.workload().rollout.replicas = 1;
                case.start_pod(&json!([{ "name": "app", "running": true }]));
            }
            Serve => {
                case.complete();
                case.set_available(true);
            }
            Down => case.set_available(false),
            Crash => case.start_pod(&json!([crashing("app")])),
            Replicas(count) => case.workload().rollout.desired_replicas = count,
            Wait(seconds) => {
                // The annotation is written only while the operator is idle.
                let end = case.now + seconds;
                events.extend(news(case, 0));
                while case.now < end {
                    case.settle(0);
                    events.extend(news(case, (end - case.now).min(10 + seconds / 20)));
                }
                case.settle(0);
            }
        }
    }
    events
}

#[rstest]
#[case::crashing_values(&[BAD, Recreate, Crash, Wait(5)], true)]
#[case::old_pods_serve(&[BAD, Rolling, Crash, Wait(5)], true)]
#[case::another_sidecar(&[Sidecar, Rolling, Crash, Wait(5)], true)]
#[case::during_a_scale_up(&[Down, Wait(5), BAD, Recreate, Crash, Wait(5)], true)]
#[case::an_attempt_to_mend_it(&[Down, Crash, Wait(HOUR), BAD, Wait(5)], true)]
#[case::a_usual_start(&[BAD, Recreate, Wait(59)], false)]
#[case::no_pod_for_a_minute(&[BAD, Recreate, Wait(60)], true)]
#[case::crashing_within_a_bake(&[BAD, Serve, Wait(50), Down, Crash, Wait(HOUR)], true)]
#[case::crashing_after_a_bake(&[BAD, Serve, Wait(60), Down, Crash, Wait(5)], false)]
#[case::an_earlier_fix_is_lost(&[BAD, Serve, Wait(60), GOOD, Recreate, Crash, Wait(5)], true)]
#[case::undone(&[BAD, Recreate, Crash, Wait(90), GOOD, Wait(5)], false)]
#[case::an_outage(&[Down, Crash, Wait(HOUR)], false)]
#[case::changed_at_zero(&[Replicas(0), BAD, Serve, Wait(HOUR), Replicas(2), Down, Crash, Wait(5)], true)]
#[case::baked_in_bursts(
    &[BAD, Serve, Wait(40), Replicas(0), Serve, Wait(HOUR), Replicas(2), Down, Wait(5), Serve, Wait(20), Down, Crash, Wait(5)],
    false
)]
#[case::an_interrupted_bake(
    &[BAD, Serve, Wait(40), Down, Wait(5), Serve, Wait(40), Down, Crash, Wait(5)],
    true
)]
fn a_change_is_stated_until_it_has_served_for_a_bake(
    #[case] moves: &[Move],
    #[case] is_stated: bool,
) {
    let mut case = installed();
    play(&mut case, moves);

    let message = case.message("Ready");
    let sentence = format!("{CHANGED} v1.1.0 was last healthy");
    assert_eq!(message.matches(&sentence).count(), usize::from(is_stated), "{message}");
}

/// The next update fails, and so does the rollback.
#[rstest]
#[case::bad_values(&[BAD, Rolling, Wait(HOUR)], true)]
#[case::an_outage(&[], false)]
#[case::an_outage_after_other_values(&[BAD, Serve, Wait(HOUR)], false)]
fn a_failed_rollback_states_a_change_until_it_is_undone(
    #[case] moves: &[Move],
    #[case] is_stated: bool,
) {
    let mut case = installed();
    play(&mut case, moves);
    case.fate = Fate::Hangs;
    case.publish("v1.2.0");
    let events = play(&mut case, &[Wait(HOUR)]);

    assert_eq!(case.stalled().as_deref(), Some("RollbackFailed"));
    assert_eq!(case.message("Stalled").contains(CHANGED), is_stated);
    let failed = events.iter().find(|event| event.kind == EventKind::RollbackFailed).unwrap();
    assert_eq!(failed.advice.as_deref() == Some(UNDO_CHANGE.template()), is_stated, "{failed:?}");
    // No pod of 1.2.0 has ever been ready.
    assert!(events.iter().all(|event| event.situation.serving.as_deref() != Some("v1.2.0")));

    if is_stated {
        play(&mut case, &[GOOD, Wait(60)]);
        assert!(!case.message("Ready").contains(CHANGED), "{}", case.message("Ready"));
    }
}

#[test]
fn a_template_that_has_served_with_a_later_version_is_no_change_for_an_earlier_one() {
    let mut case = installed();
    play(&mut case, &[Template("other"), Serve, Wait(HOUR)]);
    case.add_policy(&on_unavailable());
    case.fate = Fate::Hangs;
    play(&mut case, &[Down, Wait(HOUR)]);

    assert_eq!((case.live(), case.stalled().as_deref()), (image("1.0.0"), Some("RollbackFailed")));
    assert!(!case.message("Ready").contains(CHANGED), "{}", case.message("Ready"));
}

#[rstest]
#[case::while_it_waited(&[BAD, Serve, Wait(5)], &[], false)]
#[case::in_its_bake(&[], &[BAD, Rolling], true)]
fn before_the_verdict_only_a_change_since_the_update_counts(
    #[case] before: &[Move],
    #[case] after: &[Move],
    #[case] is_stated: bool,
) {
    let mut case = installed();
    case.annotate(AnnotationKey::Approval, "all");
    case.publish("v1.2.0");
    play(&mut case, &[&[Wait(5)], before].concat());
    case.strip(AnnotationKey::Approval);
    play(&mut case, &[&[Wait(5)], after, &[Wait(5)]].concat());

    let sentence = format!("{CHANGED} v1.2.0 began to roll out");
    assert_eq!(case.live(), image("1.2.0"));
    assert_eq!(case.message("Ready").contains(&sentence), is_stated);
}

/// Belay reports an outage after a minute. The policy acts this many seconds after the last move.
#[rstest]
#[case::no_change(&[Down], 60)]
#[case::a_restart(&[Recreate, Crash], 60)]
#[case::a_change_that_has_served(&[BAD, Serve, Wait(60), Down], 60)]
#[case::bad_values(&[BAD, Recreate, Crash], 60 + HOUR)]
#[case::without_a_probe(&[BAD, Serve, Wait(20), Down, Crash], 60 + HOUR)]
#[case::undone(&[BAD, Recreate, Crash, Wait(660), GOOD, Recreate], HOUR - 600)]
#[case::changed_again(&[BAD, Recreate, Crash, Wait(660), Template("stamped"), Recreate], HOUR - 600)]
#[case::flapping(&[BAD, Recreate, Crash, Wait(660), Serve, Wait(40), Down, Crash], HOUR - 640)]
#[case::a_later_outage(
    &[BAD, Recreate, Crash, Wait(660), GOOD, Serve, Wait(90), BAD, Recreate, Crash],
    60 + HOUR
)]
fn after_a_change_a_policy_waits_for_the_outages_first_hour(
    #[case] moves: &[Move],
    #[case] seconds: i64,
) {
    let mut case = installed();
    case.add_policy(&on_unavailable());
    play(&mut case, moves);

    case.settle(seconds - 1);
    assert_eq!(case.live(), image("1.1.0"));
    case.work(1);
    assert_eq!(case.live(), image("1.0.0"));
}

#[test]
fn there_is_no_outage_while_old_pods_serve() {
    let mut case = installed();
    case.add_policy(&on_unavailable());
    let events = play(&mut case, &[BAD, Rolling, Crash, Wait(3 * HOUR)]);

    assert!(events.iter().all(|event| event.kind == EventKind::Stalled), "{events:?}");
    assert_eq!(case.live(), image("1.1.0"));
}

#[test]
fn an_outage_from_bad_values_gets_one_alarm_and_one_all_clear() {
    let mut case = installed();
    case.add_policy(&on_unavailable());
    let alarm = play(&mut case, &[BAD, Recreate, Crash, Wait(120)]);
    assert_eq!(brief(&alarm), ["Unavailable v1.0.0 v1.1.0"]);
    assert_eq!(alarm[0].advice.as_deref(), Some(UNDO_CHANGE.template()));
    let policy = case.observed.automation.policies[0].status.as_ref().unwrap();
    let blocked = find(&policy.conditions, "RollbackBlocked").unwrap();
    assert!(blocked.message.contains("so the policy waits until"), "{blocked:?}");

    // The good pods start slowly, and a bad one is Ready between two crashes.
    play(&mut case, &[GOOD, Recreate]);
    let old = json!({
        "name": "web-0", "isNew": false, "created": at(case.now), "ready": true,
        "containers": [{ "name": "app", "running": true, "restarts": 4, "started": at(case.now) }],
    });
    case.set_available(true);
    let Fact::Known { value: pods, .. } = &mut case.observed.pods else { panic!() };
    pods.retain(|pod| !pod.ready);
    pods.push(from_value(old).unwrap());
    case.workload().rollout.replicas = 2;
    assert_eq!(play(&mut case, &[Wait(20), Down, Wait(200)]), []);
    assert_eq!(case.ready(), "Unknown/Progressing");

    assert_eq!(play(&mut case, &[Serve, Wait(9)]), []);
    assert_eq!(brief(&play(&mut case, &[Wait(2 * HOUR)])), ["Available v1.0.0 v1.1.0"]);
    assert_eq!(case.live(), image("1.1.0"));
}

#[rstest]
#[case::its_own_pods(&[Down, Crash], true)]
#[case::another_tools_rollout(&[BAD, Recreate, Crash], false)]
fn only_an_outage_of_its_own_pods_counts_against_a_version(
    #[case] moves: &[Move],
    #[case] counts: bool,
) {
    use belay_engine::history::{has_lost_availability, is_unavailable, was_crashing};

    let mut case = installed();
    play(&mut case, &[moves, &[Wait(120)]].concat());

    let release = case.release_mut("v1.1.0");
    assert!(is_unavailable(release));
    assert_eq!(has_lost_availability(release.status.as_ref().unwrap()), counts);
    assert_eq!(was_crashing(release), counts);
}

/// On a busy operator, a target can wait long for its turn to copy a status.
#[test]
fn the_template_is_saved_before_any_copy_of_a_status() {
    let mut case = installed();
    case.publish("v1.2.0");
    case.work(HOUR);

    let mut steps = Vec::new();
    while let Some(step) = case.plan().idle_step {
        case.act(&step);
        steps.push(step);
    }
    let template = steps.iter().position(|step| matches!(step, Step::Annotate { .. }));
    let copy = steps.iter().position(|step| matches!(step, Step::SaveStatus { .. }));
    assert!(template.is_some() && template < copy, "{steps:?}");
}

#[test]
fn a_change_right_after_the_first_verdict_is_stated() {
    let mut case = Case::bare("1.0.0");
    play(&mut case, &[GOOD, Serve]);
    case.work(HOUR);
    assert_eq!(case.ready(), "True/Ready");

    play(&mut case, &[BAD, Rolling, Crash, Wait(5)]);

    let message = case.message("Ready");
    assert!(message.ends_with(&format!("{CHANGED} v1.0.0 was last healthy")), "{message}");
}

/// A hash without `ordinal` includes restarts, and therefore matches nothing.
#[test]
fn a_restart_under_an_earlier_belay_is_no_change() {
    let mut case = installed();
    play(&mut case, &[Replicas(0), Serve]);
    let annotations = case.release_mut("v1.1.0").metadata.annotations.as_mut().unwrap();
    annotations
        .insert("belay.dev/healthy-template".to_owned(), r#"{"hash":"restarted"}"#.to_owned());

    play(&mut case, &[Wait(HOUR), Replicas(2), Down, Crash, Wait(5)]);
    assert_eq!(
        case.message("Ready"),
        "v1.1.0 was healthy, but pod web-1 app keeps crashing: exit code 1"
    );
}
