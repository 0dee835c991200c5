//! Another workload takes over a target. Either the workload is recreated, as by `helm uninstall`
//! and `helm install`, or the older of two workloads is deleted.

use belay_api::{
    annotations::AnnotationKey,
    release::{ActivationWorkload, Verdict},
};
use belay_engine::observed::Fact;
use rstest::rstest;

use crate::{
    act::{applies, writes_workload},
    case::{Case, DAY, HOUR, at, held_by, image, name_of},
};

/// 1.1.0 was healthy, then the workload was recreated with 1.0.0.
fn recreated(version: &str) -> Case {
    recreate(Case::moved(3 * HOUR, Some(2 * HOUR)), version)
}

pub(crate) fn recreate(mut case: Case, version: &str) -> Case {
    let now = case.now;
    let workload = case.workload();
    "uid-new".clone_into(&mut workload.uid);
    workload.created = at(now);
    workload.annotations.remove("belay.dev/release");
    workload.annotation_owners.clear();
    workload.containers[0].live.image = image(version);
    workload.containers[0].owners = vec![held_by("helm", false, now)];
    case.observed.target = Fact::known(None, at(now));
    case
}

#[test]
fn a_workload_that_came_back_lower_gets_the_good_release_back() {
    let mut case = recreated("1.0.0");
    let steps = case.work(120);
    assert_eq!(applies(&steps), [(image("1.1.0"), false), (image("1.1.0"), true)]);
    assert!(case.event_reasons.contains("Restored"));
    assert_eq!(case.verdict("v1.0.0"), Some(Verdict::Superseded));
    let conditions = case.release_mut("v1.1.0").status.clone().unwrap().conditions;
    assert_eq!(belay_api::conditions::find(&conditions, "Active").unwrap().reason, "Restored");
    // The image is restored only once.
    assert!(!writes_workload(&case.work(DAY)));
}

/// The chart says 1.0.1. The deleted workload ran 1.1.0 of `ghcr.io/acme/web`, from GitHub.
#[rstest]
#[case::another_application("ghcr.io/acme/till", "acme/till", false)]
#[case::another_image_of_the_source("ghcr.io/acme/till", "acme/web", false)]
#[case::a_mirror("mirror.example/acme/web", "acme/web", true)]
#[case::another_source("ghcr.io/acme/web", "oci://ghcr.io/acme/web", true)]
fn only_an_image_of_the_followed_repository_is_restored(
    #[case] repository: &str,
    #[case] source: &str,
    #[case] is_restored: bool,
) {
    let mut case = recreated("1.0.1");
    case.workload().containers[0].live.image = format!("{repository}:1.0.1");
    case.annotate(AnnotationKey::Repo, source);
    case.annotate(AnnotationKey::Range, "~1.0");
    case.work(HOUR);

    let expected = if is_restored { image("1.1.0") } else { format!("{repository}:1.0.1") };
    assert_eq!((case.live(), case.stalled()), (expected, None));
    assert_eq!(case.verdict("v1.1.0"), Some(Verdict::Healthy));
}

#[rstest]
#[case::with_a_release("1.0.0")]
#[case::without_one("0.9.0")]
fn an_old_version_that_cannot_start_is_not_waited_for(#[case] version: &str) {
    let mut case = recreated(version);
    case.hang();
    case.work(2);
    assert_eq!(case.live(), image("1.1.0"));
    assert!(case.event_reasons.contains("Restored"));
}

#[rstest]
#[case::higher("1.2.0")]
#[case::the_same("1.1.0")]
fn a_workload_that_came_back_no_lower_is_left(#[case] version: &str) {
    let mut case = recreated(version);
    assert!(!writes_workload(&case.work(DAY)));
    assert_eq!(case.live(), image(version));
}

#[rstest]
#[case::held_there(|case: &mut Case| case.annotate(AnnotationKey::Hold, "1.0.0"))]
#[case::paused(|case: &mut Case| case.workload().rollout.paused = true)]
#[case::owned_by_gitops(|case: &mut Case| {
    let now = case.now;
    case.workload().containers[0].owners = vec![held_by("argocd-controller", true, now)];
})]
fn a_gate_that_stops_an_update_also_stops_a_restore(#[case] change: fn(&mut Case)) {
    let mut case = recreated("1.0.0");
    change(&mut case);
    assert!(!writes_workload(&case.work(60)));
}

/// Reconciles until the first status write, by which time the active Release is recorded.
fn recorded(case: &mut Case) {
    while case.reconcile().0.step.is_some() {}
}

#[test]
fn a_workload_that_came_back_with_the_same_image_is_judged_again() {
    let mut case = recreated("1.1.0");
    // The new workload has no pods yet.
    let rollout = &mut case.workload().rollout;
    rollout.replicas = 1;
    rollout.updated = 1;
    rollout.available = 0;
    assert!(!writes_workload(&case.work(100)));
    assert_eq!(case.reason("Ready").as_deref(), Some("Progressing"));
    assert_eq!((case.last("v1.1.0").ordinal, case.verdict("v1.1.0")), (2, None));
    let first = case.release_mut("v1.1.0").status.clone().unwrap().activations.remove(0);
    assert_eq!(first.message.as_deref(), Some("the workload was recreated"));
    case.complete();
    assert!(!writes_workload(&case.work(30)));
    assert_eq!(case.reason("Ready").as_deref(), Some("Progressing"), "it bakes");
    assert!(!writes_workload(&case.work(100)));
    assert_eq!(case.reason("Ready").as_deref(), Some("Ready"));
    assert_eq!(case.verdict("v1.1.0"), Some(Verdict::Healthy));
}

#[test]
fn a_recreated_workload_that_fails_on_the_same_image_is_left_in_place() {
    let mut case = recreated("1.1.0");
    case.hang();
    assert!(!writes_workload(&case.work(HOUR)));
    assert_eq!(case.stalled().as_deref(), Some("Broken"));
    assert!(case.rollbacks().is_empty());
}

/// The older of two workloads is deleted an hour after 1.1.0 was applied to it. The newer one
/// existed all along with another image. Only the uid shows which of them the history describes.
fn twin(version: &str) -> Case {
    let mut case = recreated(version);
    case.workload().created = at(case.now - 20 * DAY);
    // The activations record the uid of the workload that ran them.
    for tag in ["v1.0.0", "v1.1.0"] {
        let status = case.release_mut(tag).status.as_mut().unwrap();
        for activation in &mut status.activations {
            activation.workload = Some(ActivationWorkload { uid: "uid-web".to_owned() });
        }
    }
    case
}

#[rstest]
#[case::by_helm("helm")]
#[case::by_a_person("kubectl-create")]
fn the_image_of_another_workload_is_no_move_back(#[case] manager: &str) {
    let mut case = twin("1.0.0");
    let now = case.now;
    case.workload().containers[0].owners = vec![held_by(manager, false, now - HOUR)];
    case.annotate(AnnotationKey::TakeOver, "helm");
    recorded(&mut case);
    case.work(30);
    assert_eq!(case.block("v1.1.0"), None);
    let ended = case.release_mut("v1.1.0").status.clone().unwrap().activations.remove(0);
    assert_eq!(ended.message.as_deref(), Some("the workload was recreated"));
    assert!(!case.event_reasons.contains("ImageChanged"), "{:?}", case.event_reasons);
}

#[test]
fn a_twin_gets_the_good_release_of_the_older_one() {
    let mut case = twin("1.0.0");
    let steps = case.work(120);
    assert_eq!(applies(&steps), [(image("1.1.0"), false), (image("1.1.0"), true)]);
    assert!(case.event_reasons.contains("Restored"));
    assert_eq!(case.block("v1.1.0"), None);
    assert_eq!(
        case.last("v1.1.0").workload.map(|workload| workload.uid),
        Some("uid-new".to_owned())
    );
    assert!(!writes_workload(&case.work(DAY)));
}

#[test]
fn a_twin_does_not_inherit_a_manual_change_of_the_older_workload() {
    let mut case = Case::moved(3 * HOUR, Some(2 * HOUR));
    case.write("kubectl-edit", false, &image("edge"));
    case.work(10);
    assert_eq!(case.last("v1.1.0").changed_by(), Some("kubectl-edit"));
    let now = case.now;
    let workload = case.workload();
    "uid-new".clone_into(&mut workload.uid);
    workload.created = at(now - 20 * DAY);
    workload.annotations.remove("belay.dev/release");
    workload.annotation_owners.clear();
    workload.containers[0].live.image = image("1.0.0");
    workload.containers[0].owners = vec![held_by("helm", false, now)];
    for tag in ["v1.0.0", "v1.1.0"] {
        let status = case.release_mut(tag).status.as_mut().unwrap();
        status.activations[0].workload = Some(ActivationWorkload { uid: "uid-web".to_owned() });
    }
    case.changed();
    let steps = case.work(120);
    assert_eq!(applies(&steps).last(), Some(&(image("1.1.0"), true)));
    assert!(
        case.event_reasons.contains("Restored") && !case.event_reasons.contains("ImageReverted")
    );
    assert_eq!((case.block("v1.1.0"), case.stalled()), (None, None));
    assert_eq!(case.status().active, Some(name_of("v1.1.0")));
}

#[test]
fn a_failure_is_blocked_even_if_the_workload_is_recreated_first() {
    let mut case = Case::moved(60, None);
    case.wait(HOUR);
    assert!((0..5).any(|_| {
        case.reconcile();
        case.verdict("v1.1.0") == Some(Verdict::Failed)
    }));
    assert_eq!(case.block("v1.1.0"), None);
    let mut case = recreate(case, "1.0.0");
    case.complete();
    assert!(!writes_workload(&case.work(HOUR)));
    assert!(case.block("v1.1.0").is_some());
}

#[test]
fn a_version_that_was_rolled_back_does_not_return_with_its_chart() {
    let mut case = Case::moved(3 * HOUR, Some(2 * HOUR));
    case.request_rollback("back", "", belay_api::rollback::InitiatorType::User);
    case.work(HOUR);
    let mut case = recreate(case, "1.1.0");
    case.work(HOUR);
    assert_eq!(case.live(), image("1.0.0"));
}

#[test]
fn a_version_that_was_still_baking_meets_no_gate_again() {
    let mut case = Case::new();
    case.publish("v1.1.0");
    case.work(30);
    case.annotate(AnnotationKey::Approval, "minor");
    let mut case = recreate(case, "1.0.0");
    case.work(HOUR);
    assert_eq!(case.live(), image("1.1.0"));
}
