//! A StatefulSet that waits for a pod, in a rollout that Belay has not begun.

use belay_engine::{
    judge::{KindFacts, StatefulSetFacts},
    observed::Fact,
    plan::Step,
};
use rstest::rstest;
use serde_json::{Value, from_value, json};

use crate::{
    case::{Case, DAY, at},
    failure_log::crashing,
};

/// `pods` has a letter for each pod. A capital one is of the present template. It `s`erves,
/// `c`rashes or is `u`nready.
pub(crate) fn make_stateful_set(case: &mut Case, pods: &str) {
    let pod = |(ordinal, letter): (usize, char)| {
        json!({
            "name": format!("web-{ordinal}"), "isNew": letter.is_uppercase(),
            "created": at(case.now - 2 * DAY), "readyChanged": at(case.now), "ready": "sS".contains(letter),
            "containers": Vec::from_iter("cC".contains(letter).then(|| crashing("app"))),
        })
    };
    let observed: Value = pods.char_indices().map(pod).collect();
    case.observed.pods = Fact::known(from_value(observed).unwrap(), at(case.now));

    let rollout = &mut case.workload().rollout;
    rollout.kind = KindFacts::StatefulSet(StatefulSetFacts {
        is_ordered: true,
        ..StatefulSetFacts::default()
    });
    rollout.replicas = pods.len().try_into().unwrap();
    rollout.desired_replicas = rollout.replicas;
}

#[rstest]
#[case::one_replica("c", 0, Some("web-0"))]
#[case::three_replicas("SSc", 0, Some("web-2"))]
#[case::never_ready("SSu", 30, Some("web-2"))]
#[case::only_just_unready("SSu", 29, None)]
#[case::highest_first("Scc", 0, Some("web-2 web-1"))]
#[case::not_undone_yet("ssC", 100, None)]
#[case::the_new_template_fails_too("scC", 100, None)]
fn a_stuck_pod_is_named_but_not_deleted(
    #[case] pods: &str,
    #[case] seconds: i64,
    #[case] expected: Option<&str>,
) {
    let mut case = Case::moved(DAY, Some(DAY));
    case.settings.delete_stuck_pods = true;
    make_stateful_set(&mut case, pods);
    let steps = case.settle(seconds);

    assert_eq!(case.stalled().as_deref(), expected.map(|_| "StuckPod"));
    if let Some(names) = expected {
        assert_eq!(case.message("NextCommand"), format!("kubectl delete pod {names} -n shop"));
        assert_eq!(case.message("Stalled").contains("only slow"), pods.contains('u'));
    }
    assert!(!steps.iter().any(|step| matches!(step, Step::DeletePod { .. })), "{steps:?}");
}
