//! State that is restored from a backup, and the stored causes of runs.

use std::{mem::take, sync::Arc};

use belay_api::{Release, rollback::InitiatorType, target::Gate};
use belay_engine::{
    history::{activations, written_by},
    observed::Fact,
    stored::run_causes::{Began, Cause},
};
use rstest::rstest;

use crate::{
    act::applies,
    case::{Case, DAY, HOUR, at, held_by, image, name_of},
};

/// The causes of the runs of a Release.
fn causes(case: &mut Case, tag: &str) -> Vec<(Began, Option<String>)> {
    let release = case.release_mut(tag);
    let causes = activations(release).iter().map(|run| Cause::from_run(release, run));
    causes.map(|cause| (cause.began, cause.changed_by)).collect()
}

#[rstest]
fn a_run_keeps_its_causes_in_an_annotation_or_else_in_its_texts(
    #[values(true, false)] is_annotated: bool,
) {
    let mut case = Case::new();
    case.publish("v1.1.0");
    case.work(2 * HOUR);
    case.write("helm", false, &image("1.0.0"));
    case.work(HOUR);

    let release = case.release_mut("v1.1.0");
    if is_annotated {
        for run in &mut release.status.as_mut().unwrap().activations {
            run.initiator = Some("reworded".to_owned());
            run.message = None;
        }
    } else {
        release.metadata.annotations.as_mut().unwrap().remove("belay.dev/run-causes").unwrap();
    }
    let expected = [(Began::Update, Some("helm".to_owned())), (Began::Repair, None)];
    assert_eq!(causes(&mut case, "v1.1.0"), expected);
}

#[test]
fn a_rollback_is_no_repair_whatever_its_principal_is_called() {
    let mut case = Case::moved(3 * HOUR, Some(2 * HOUR));
    let rollback = case.request_rollback("back", "", InitiatorType::User);
    "repair".clone_into(&mut rollback.initiated_by.principal);
    case.work(HOUR);
    assert_eq!(causes(&mut case, "v1.0.0").pop(), Some((Began::Rollback, None)));
}

#[test]
fn a_rollback_is_no_write_of_helm_whatever_its_principal_is_called() {
    let mut case = Case::moved(3 * HOUR, Some(2 * HOUR));
    let rollback = case.request_rollback("back", "", InitiatorType::User);
    "helm".clone_into(&mut rollback.initiated_by.principal);
    case.work(HOUR);

    let release = case.release_mut("v1.0.0");
    let run = activations(release).last().unwrap();
    assert_eq!((run.initiator.as_deref(), written_by(release, run)), (Some("helm"), None));
}

#[test]
fn a_run_without_a_stored_cause_has_the_group_of_its_message_while_it_is_open() {
    let mut case = Case::moved(3 * HOUR, Some(2 * HOUR));
    let release = case.release_mut("v1.1.0");
    release.metadata.annotations = None;
    let mut conditions = release.status.as_mut().unwrap().conditions.iter_mut();
    let active = conditions.find(|condition| condition.type_ == "Active").unwrap();
    "updated with the group shop".clone_into(&mut active.message);

    let mut run = activations(release).last().unwrap().clone();
    assert_eq!(Cause::from_run(release, &run).group.as_deref(), Some("shop"));
    run.end_time = Some(run.start_time.clone());
    assert_eq!(Cause::from_run(release, &run).group, None);
}

/// Saves all statuses, and then drops them as a restore does.
fn back_up(case: &mut Case) {
    for _ in 0..20 {
        if let Some(step) = case.plan().idle_step {
            case.act(&step);
        }
    }
    assert_eq!(case.plan().idle_step, None);
    case.releases().iter_mut().for_each(|release| Arc::make_mut(release).status = None);
    case.rollbacks().iter_mut().for_each(|rollback| rollback.status = None);
    case.wait(DAY);
    let now = case.now;
    case.observed.target = Fact::known(None, at(now));
    let workload = case.workload();
    workload.uid = String::from("restored");
    workload.created = at(now);
}

/// The target ran 1.0.0 to 1.3.0, and a user rolled back to 1.1.0.
fn rolled_back() -> Case {
    let mut case = Case::new();
    for tag in ["v1.1.0", "v1.2.0", "v1.3.0"] {
        case.publish(tag);
        case.work(HOUR);
    }
    for (name, to) in [("first", "v1.0.0"), ("second", "v1.1.0")] {
        case.request_rollback(name, &name_of(to), InitiatorType::User).force = true;
        case.work(HOUR);
    }
    back_up(&mut case);
    case
}

#[rstest]
fn a_restore_in_any_order_moves_nothing_and_leaves_a_way_back(
    #[values(true, false)] keeps_owners: bool,
    #[values([0, 1, 2, 3, 4], [4, 3, 2, 1, 0], [1, 4, 2, 0, 3])] order: [usize; 5],
) {
    let mut case = rolled_back();
    if !keeps_owners {
        let owner = vec![held_by("velero", false, case.now)];
        case.workload().annotation_owners.clone_from(&owner);
        case.workload().containers[0].owners = owner;
    }
    let releases = take(case.releases());
    let mut rollbacks = take(case.rollbacks());
    for next in order {
        assert_eq!(applies(&case.work(90)), []);
        match releases.get(next) {
            Some(release) => case.releases().push(release.clone()),
            None => case.rollbacks().append(&mut rollbacks),
        }
    }
    assert_eq!(applies(&case.work(DAY)), []);
    assert_eq!((case.gate("v1.3.0"), case.releases().len()), (Some(Gate::Blocked), 4));
    assert_eq!(case.outcome("first"), "DeploymentSucceeded");
    case.request_rollback("new", "", InitiatorType::User);
    case.work(HOUR);
    assert_eq!(case.live(), image("1.0.0"));
}

#[test]
fn a_saved_status_that_is_damaged_or_forged_deploys_nothing() {
    let mut case = rolled_back();
    let Release { metadata, .. } = case.release_mut("v1.0.0");
    let saved = metadata.annotations.as_mut().unwrap().get_mut("belay.dev/saved-status").unwrap();
    *saved = saved.replace("ghcr.io", "other.example");
    case.rollbacks()[0]
        .metadata
        .annotations
        .as_mut()
        .unwrap()
        .values_mut()
        .for_each(|text| text.truncate(20));
    case.request_rollback("new", "", InitiatorType::User);
    assert_eq!(applies(&case.work(DAY)), []);
    assert_eq!([case.outcome("first"), case.outcome("new")], ["DeploymentFailed", "Rejected"]);
}

#[test]
fn a_restored_rollback_of_a_pipeline_does_not_deploy_again() {
    let mut case = Case::pipeline(&["a", "b", "c"]);
    case.outside.state = Some(belay_engine::driver::DeployState::Succeeded);
    case.request_rollback("back", "", InitiatorType::User).driver =
        belay_api::rollback::Driver::Github;
    case.work(HOUR);
    let before = (case.outside.requests.len(), case.says("c", "Active"));
    assert_eq!(before.1.0, "False/RolledBack");
    back_up(&mut case);
    case.work(HOUR);
    assert_eq!((case.outside.requests.len(), case.says("c", "Active")), before);
}

#[test]
fn a_rollback_that_claims_to_have_started_does_not_run() {
    let mut case = rolled_back();
    case.request_rollback("forged", "", InitiatorType::User);
    let to = serde_json::json!({ "target": "web", "name": name_of("v1.3.0") });
    let saved = serde_json::json!({ "name": "forged", "status": { "startTime": at(case.now + 600), "toReleaseRef": to } });
    case.rollbacks().last_mut().unwrap().metadata.annotations =
        Some([("belay.dev/saved-status".to_owned(), saved.to_string())].into());
    assert_eq!(applies(&case.work(DAY)), []);
    assert_eq!(case.outcome("forged"), "DeploymentFailed");
}
