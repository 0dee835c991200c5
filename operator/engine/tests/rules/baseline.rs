//! Rolling back to the version that ran before Belay's first update.

use belay_api::{reasons::BlockedReason, rollback::InitiatorType};
use belay_engine::reverted::find_revert;
use rstest::rstest;

use crate::case::{Case, DAY, Fate, HOUR, at, image};

#[rstest]
#[case::one_release(&["v1.1.0"])]
#[case::past_another_that_never_ran(&["v1.1.0", "v1.2.0"])]
fn a_baseline_first_seen_without_replicas_is_the_way_back(#[case] published: &[&str]) {
    let mut case = Case::bare("1.0.0");
    case.workload().rollout.desired_replicas = 0;
    case.complete();
    case.work(HOUR);
    for tag in published {
        case.publish(tag);
        case.work(HOUR);
        assert_eq!(case.live(), image(&tag[1..]));
    }
    case.workload().rollout.desired_replicas = 2;
    case.hang();
    case.work(HOUR);
    assert_eq!((case.live(), case.stalled()), (image("1.0.0"), None));
    assert_eq!(case.reason("Ready").as_deref(), Some("RolledBack"));
}

#[test]
fn a_baseline_that_failed_is_no_way_back() {
    let mut case = Case::bare("1.0.0");
    case.work(5);
    case.hang();
    case.work(HOUR);
    case.fate = Fate::Hangs;
    case.publish("v1.1.0");
    case.work(HOUR);
    assert_eq!((case.live(), case.stalled().as_deref()), (image("1.1.0"), Some("Broken")));
}

#[test]
fn a_helm_upgrade_starts_the_deadline_of_a_failed_first_rollout_over() {
    let mut case = Case::bare("1.0.0");
    case.hang();
    case.work(HOUR);
    assert_eq!(case.stalled().as_deref(), Some("Broken"));

    let now = at(case.now);
    case.workload().helm_wrote = Some(now);
    case.work(599);
    assert_eq!(case.stalled(), None);

    case.work(1);
    assert_eq!(case.stalled().as_deref(), Some("Broken"));

    // A fix does not wait for that deadline again.
    let now = at(case.now);
    case.workload().helm_wrote = Some(now);
    case.publish("v1.1.0");
    case.work(10);
    assert_eq!(case.live(), image("1.1.0"));
}

#[rstest]
#[case::during_the_rollout(5)]
#[case::after_the_bake(DAY)]
fn an_undo_of_the_first_update_is_accepted(#[case] after: i64) {
    let mut case = Case::bare("1.0.0");
    case.work(HOUR);
    case.publish("v1.1.0");
    case.work(after);
    // The baseline's ReplicaSet has no `release` annotation, so kubectl removes it.
    case.write("kubectl", false, &image("1.0.0"));
    case.workload().annotations.remove("belay.dev/release");
    case.workload().annotation_owners.clear();
    case.work(HOUR);
    assert_eq!((case.live(), case.stalled()), (image("1.0.0"), None));
    assert_eq!(case.block("v1.1.0").unwrap().reason, BlockedReason::RolledBackByPerson);
    case.publish("v1.1.1");
    case.work(HOUR);
    assert_eq!(case.live(), image("1.1.1"));
}

#[rstest]
#[case::helm(|case: &mut Case| case.write("helm", false, &image("1.0.0")), true)]
#[case::undo(|case: &mut Case| case.undo("v1.0.0"), true)]
#[case::never_released(|case: &mut Case| case.write("kubectl-set", false, &image("0.7.0")), true)]
#[case::a_rollback(|case: &mut Case| _ = case.request_rollback("back", "", InitiatorType::User), false)]
fn an_image_that_others_put_back_counts_as_reverted_while_it_runs(
    #[case] go_back: fn(&mut Case),
    #[case] expected: bool,
) {
    let mut case = Case::moved(600, Some(500));
    go_back(&mut case);
    case.work(HOUR);
    assert!(case.block("v1.1.0").is_some());
    assert_eq!(find_revert("web", case.status()).is_some(), expected);
    case.write("helm", false, &image("1.2.0"));
    case.work(HOUR);
    assert_eq!(find_revert("web", case.status()), None);
}
