//! Whom Belay suspects if a version fails that has been healthy.

use belay_api::annotations::AnnotationKey;
use belay_engine::notification::EventKind;
use rstest::rstest;
use serde_json::json;

use self::Change::{Crash, Edit, GoodValues, OnlyReplicas, Sidecar, Values};
use crate::{
    availability::on_unavailable,
    case::{Case, DAY, Fate, HOUR, at, image},
    failure_log::crashing,
    news::news,
};

const SUSPECT: &str = "Helm has changed the pod template since v1.0.0 was last healthy";

/// What happens between the last time that 1.0.0 was healthy and the update.
#[derive(Clone, Copy)]
enum Change {
    /// Helm changes the pod template, and its pods never become ready.
    Values,
    /// The same with the image of a container that Belay does not update.
    Sidecar,
    /// Helm changes the pod template, and its pods work.
    GoodValues,
    OnlyReplicas,
    /// A person changes the pod template, and its pods never become ready.
    Edit,
    /// All pods begin to crash.
    Crash,
}

fn installed() -> Case {
    let mut case = Case::new();
    let mut sidecar = case.workload().containers[0].clone();
    sidecar.live.name = "proxy".parse().unwrap();
    "registry.example/proxy:1".clone_into(&mut sidecar.live.image);
    case.workload().containers.push(sidecar);
    case.annotate(AnnotationKey::Container, "app");

    case.workload().template_hash = Some("installed".to_owned());
    case.workload().helm_wrote = Some(at(case.now - DAY));
    case.settle(HOUR);
    case
}

fn make(case: &mut Case, change: Change) {
    let now = at(case.now);
    let workload = case.workload();
    if !matches!(change, Edit | Crash) {
        workload.helm_wrote = Some(now);
    }
    match change {
        Values | GoodValues | Edit => workload.template_hash = Some(now.to_string()),
        Sidecar => workload.containers[1].live.image.push('1'),
        OnlyReplicas | Crash => {}
    }

    case.changed();
    match change {
        GoodValues => case.complete(),
        Values | Sidecar | Edit => case.hang(),
        Crash => {
            case.set_available(false);
            case.start_pod(&json!([crashing("app")]));
        }
        OnlyReplicas => {}
    }
    case.settle(HOUR);
}

#[rstest]
#[case::bad_values(&[Values], true)]
#[case::another_sidecar(&[Sidecar], true)]
#[case::bad_values_after_good_ones(&[GoodValues, Values], true)]
#[case::a_restart_after_bad_values(&[Values, Edit], true)]
#[case::an_outage(&[], false)]
#[case::an_outage_after_good_values(&[GoodValues], false)]
#[case::an_outage_after_scaling(&[OnlyReplicas], false)]
#[case::an_edit(&[GoodValues, Edit], false)]
#[case::an_edit_after_scaling(&[OnlyReplicas, Edit], false)]
#[case::scaling_after_an_edit(&[Edit, OnlyReplicas], false)]
fn a_helm_upgrade_is_the_suspect_only_if_its_pod_template_has_never_worked(
    #[case] changes: &[Change],
    #[case] is_suspect: bool,
) {
    let mut case = installed();
    for change in changes {
        make(&mut case, *change);
    }

    case.fate = Fate::Hangs;
    case.publish("v1.1.0");
    let events = news(&mut case, HOUR);

    assert_eq!(case.stalled().as_deref(), Some("RollbackFailed"));
    assert_eq!(case.message("Stalled").contains(SUSPECT), is_suspect);
    let failed = events.iter().find(|event| event.kind == EventKind::RollbackFailed).unwrap();
    let advises_undoing = failed.advice.as_ref().is_some_and(|advice| advice.starts_with("undo"));
    assert_eq!(advises_undoing, is_suspect, "{failed:?}");

    // No pod of 1.1.0 has ever been ready.
    assert!(events.iter().all(|event| event.situation.serving.as_deref() != Some("v1.1.0")));
}

#[test]
fn values_whose_pods_crash_soon_after_their_rollout_have_not_worked() {
    let mut case = installed();
    case.workload().helm_wrote = Some(at(case.now));
    case.workload().template_hash = Some("bad".to_owned());
    case.changed();
    case.complete();
    case.settle(20);
    case.start_pod(&json!([crashing("app")]));
    case.settle(HOUR);

    case.fate = Fate::Hangs;
    case.publish("v1.1.0");
    case.work(HOUR);

    assert!(case.message("Stalled").contains(SUSPECT), "{}", case.message("Stalled"));
}

#[test]
fn an_upgrade_that_was_undone_is_no_suspect_while_the_pods_still_fail() {
    let mut case = installed();
    make(&mut case, Values);
    case.fate = Fate::Hangs;
    case.publish("v1.1.0");
    case.work(HOUR);
    let message = case.message("Stalled");

    case.workload().template_hash = Some("installed".to_owned());
    case.workload().helm_wrote = Some(at(case.now));
    case.changed();
    case.work(60);

    let (failure, _) = message.split_once(&format!("; {SUSPECT}")).unwrap();
    assert_eq!(case.message("Stalled"), failure);
}

/// The changes are an hour apart, and `suspect` is the index of one.
#[rstest]
#[case::no_old_pod_is_left(&[Values, Crash], Some(0))]
#[case::after_good_values(&[GoodValues, Values, Crash], Some(1))]
#[case::scaled_since(&[Values, OnlyReplicas, Crash], Some(0))]
#[case::several_upgrades_back(&[Values, Crash, Values, Sidecar], Some(0))]
#[case::an_attempt_to_mend_it(&[Crash, Values], None)]
#[case::the_same_template(&[OnlyReplicas, Crash], None)]
fn the_suspect_is_the_last_change_of_the_template_before_the_failure(
    #[case] changes: &[Change],
    #[case] suspect: Option<i64>,
) {
    let mut case = installed();
    let time = suspect.map(|index| at(case.now + index * HOUR).strftime("%F %T UTC").to_string());
    for change in changes {
        make(&mut case, *change);
    }

    let message = case.message("Ready");
    let named = message.split_once("its upgrade of ").and_then(|(_, rest)| rest.split_once(" is"));
    assert_eq!(named.map(|(time, _)| time), time.as_deref(), "{message}");
}

#[rstest]
#[case::the_pods_come_back(true, "1.1.0")]
#[case::the_values_were_not_the_cause(false, "1.0.0")]
fn a_policy_waits_until_the_suspect_has_been_undone(
    #[case] recovers: bool,
    #[case] expected: &str,
) {
    let upgrade = |case: &mut Case, hash: &str| {
        case.workload().helm_wrote = Some(at(case.now));
        case.workload().template_hash = Some(hash.to_owned());
        case.changed();
        case.complete();
        case.set_available(false);
    };
    let mut case = installed();
    case.add_policy(&on_unavailable());
    case.publish("v1.1.0");
    case.settle(HOUR);

    // Without a readiness probe, the rollout completes.
    upgrade(&mut case, "bad");
    case.start_pod(&json!([crashing("app")]));
    case.settle(0);
    let events = news(&mut case, HOUR);
    assert_eq!(events[0].kind, EventKind::Unavailable);
    assert!(events.iter().all(|event| event.advice.as_ref().unwrap().starts_with("undo")));

    upgrade(&mut case, "installed");
    case.settle(300);
    assert_eq!((case.live(), case.ready()), (image("1.1.0"), "Unknown/Progressing".to_owned()));

    case.set_available(recovers);
    case.settle(301);
    assert_eq!(case.live(), image(expected));
}
