//! A namespace that is not in `writeNamespaces`.

use belay_api::{
    annotations::AnnotationKey,
    rollback::{Driver, InitiatorType::User},
};
use belay_engine::plan::Step;
use rstest::rstest;
use serde_json::json;

use crate::{
    availability::on_unavailable,
    case::{Case, DAY, Fate, HOUR, image},
    drivers::asked,
    pause::rolling,
    stuck_pods::make_stateful_set,
};

const ADVICE: &str = "add shop to writeNamespaces";

fn list(case: &mut Case, namespace: &str) {
    case.settings.write_namespaces = Some([namespace.to_owned()].into());
}

#[rstest]
#[case::a_release(|case: &mut Case| case.publish("v1.2.0"))]
#[case::a_hold(|case: &mut Case| case.annotate(AnnotationKey::Hold, "true"))]
#[case::helms_old_image(|case: &mut Case| case.write("helm", false, &image("1.0.0")))]
#[case::an_undo(|case: &mut Case| case.undo("v1.0.0"))]
#[case::invalid_settings(|case: &mut Case| case.annotate(AnnotationKey::Bake, "soon"))]
#[case::lost_copies(|case: &mut Case| {
    case.strip(AnnotationKey::Repo);
    case.workload().lacks_copied_settings = true;
})]
fn nothing_is_written_but_belays_own_records(#[case] change: fn(&mut Case)) {
    let mut case = rolling();
    case.settle(0);
    list(&mut case, "billing");
    change(&mut case);

    let steps = case.settle(DAY);
    assert!(steps.iter().all(|step| matches!(step, Step::DeleteTarget { .. })), "{steps:?}");
}

#[test]
fn a_namespace_keeps_its_blocks_and_gets_its_updates_once_it_is_listed_again() {
    let mut case = Case::moved(DAY, Some(DAY));
    case.request_rollback("back", "", User);
    case.settle(HOUR);

    list(&mut case, "billing");
    case.request_rollback("again", "", User);
    case.settle(HOUR);
    assert_eq!(
        (case.ready(), case.outcome("again")),
        ("Unknown/Observed".into(), "Rejected".into())
    );
    assert!(case.message("Ready").contains(ADVICE));
    assert!(case.message("NamespaceNotListed").contains("`kubectl release leave web -n shop`"));

    list(&mut case, "shop");
    case.settle(HOUR);
    assert_eq!(case.live(), image("1.0.0"));
    case.publish("v1.1.1");
    case.settle(HOUR);
    assert_eq!(case.live(), image("1.1.1"));
}

#[test]
fn the_status_names_a_command_for_a_pause_and_a_rollout_that_are_left() {
    let mut case = rolling();
    list(&mut case, "billing");
    case.settle(HOUR);
    assert!(case.message("NextCommand").starts_with("kubectl annotate scaledobject web -n shop "));

    case.observed.claims.clear();
    case.settle(0);
    assert_eq!(case.message("NextCommand"), "kubectl rollout undo deployment/web -n shop");

    case.fate = Fate::Succeeds;
    case.complete();
    case.settle(0);
    assert_eq!(case.stalled(), None);
}

#[test]
fn a_stuck_pod_that_is_left_is_named_but_not_deleted() {
    let mut case = rolling();
    case.settings.delete_stuck_pods = true;
    list(&mut case, "billing");
    make_stateful_set(&mut case, "SSc");

    let steps = case.settle(HOUR);
    assert!(steps.is_empty(), "{steps:?}");
    assert!(case.plan().watches_pods);
    assert_eq!(case.message("NextCommand"), "kubectl delete pod web-2 -n shop");
    assert!(case.message("Stalled").contains("does not replace an unready pod"));
}

#[rstest]
fn no_driver_runs(#[values(Driver::Github, Driver::Argocd)] driver: Driver) {
    let mut case = asked(driver, json!({}));
    list(&mut case, "billing");
    case.work(HOUR);
    assert!(case.rollback("back").status.unwrap().message.unwrap().contains(ADVICE));
    assert_eq!(case.outside.requests, []);
}

#[test]
fn a_policy_says_that_it_cannot_roll_back() {
    let mut case = Case::new();
    case.add_policy(&on_unavailable());
    list(&mut case, "billing");
    case.work(0);
    let status = case.observed.automation.policies[0].status.as_ref().unwrap();
    assert!(status.conditions.iter().any(|condition| condition.message.contains(ADVICE)));
}
