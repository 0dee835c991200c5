//! Whom Belay suspects if the version that it returns to fails too.

use belay_api::annotations::AnnotationKey;
use belay_engine::notification::EventKind;
use rstest::rstest;
use serde_json::json;

use self::Change::{Edit, GoodValues, OnlyReplicas, Sidecar, Values};
use crate::{
    case::{Case, DAY, Fate, HOUR, at},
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
    if !matches!(change, Edit) {
        workload.helm_wrote = Some(now);
    }
    match change {
        Values | GoodValues | Edit => workload.template_hash = Some(now.to_string()),
        Sidecar => workload.containers[1].live.image.push('1'),
        OnlyReplicas => {}
    }

    case.changed();
    if matches!(change, GoodValues | OnlyReplicas) {
        case.complete();
    } else {
        case.hang();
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
