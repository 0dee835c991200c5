//! StatefulSets and CronJobs, from their JSON to a verdict.

use belay_engine::{
    judge::{KindFacts, PodFacts, RolloutFacts, RolloutLimits, stuck_pods},
    workload::WorkloadObject,
};
use rstest::rstest;
use serde_json::{Value, from_value, json};

use super::samples::{at, crashing, pod, ready, replay, terms, unobserved, waiting, with_pods};

/// Builds a StatefulSet whose spec asks for three replicas.
fn stateful_set(spec: &Value, [replicas, updated, available]: [i32; 3]) -> RolloutFacts {
    let mut set = json!({
        "kind": "StatefulSet",
        "metadata": { "generation": 4 },
        "spec": spec,
        "status": {
            "observedGeneration": 4, "currentRevision": "db-a", "updateRevision": "db-b",
            "replicas": replicas, "updatedReplicas": updated, "availableReplicas": available,
        },
    });
    set["spec"]["replicas"] = json!(3);
    RolloutFacts {
        images_are_stored: true,
        ..from_value::<WorkloadObject>(set).unwrap().rollout_facts()
    }
}

#[rstest]
#[case::one_is_new([3, 1, 3], "rolling", true)]
#[case::one_is_being_replaced([2, 2, 2], "rolling", true)]
#[case::within_min_ready_seconds([3, 3, 2], "rolling", true)]
#[case::scaling_out([2, 2, 1], "rolling", true)]
#[case::two_are_down([3, 3, 1], "rolling", false)]
#[case::the_first_is_down([1, 1, 0], "rolling", false)]
#[case::complete([3, 3, 3], "baking", true)]
fn a_stateful_set_is_judged_by_its_counts(
    #[case] counts: [i32; 3],
    #[case] word: &str,
    #[case] is_available: bool,
) {
    let facts = stateful_set(&json!({}), counts);
    assert_eq!(facts.availability.unwrap().available, is_available);
    assert_eq!(replay(&terms(), &[(1, facts)]).0, [word]);
}

#[rstest]
#[case(json!({ "type": "OnDelete" }), Some("spec.updateStrategy.type is OnDelete"))]
#[case(json!({ "type": "RollingUpdate", "rollingUpdate": { "partition": 2 } }),
    Some("spec.updateStrategy.rollingUpdate.partition is 2"))]
#[case(json!({ "type": "RollingUpdate", "rollingUpdate": { "partition": 0 } }), None)]
#[case(json!({ "type": "RollingUpdate" }), None)]
fn a_strategy_that_holds_the_rollout_stops_the_deadline(
    #[case] strategy: Value,
    #[case] expected: Option<&str>,
) {
    let facts = stateful_set(&json!({ "updateStrategy": strategy }), [3, 1, 3]);
    let KindFacts::StatefulSet(set) = &facts.kind else { panic!("{facts:?}") };
    assert_eq!(set.unsupported_strategy.as_deref(), expected);
    let (words, _) = replay(&terms(), &[(1, facts.clone()), (900, facts)]);
    assert_eq!(words[1], expected.map_or("failed DeadlineExceeded", |_| "paused"));
}

fn old(pod: PodFacts) -> PodFacts {
    PodFacts { is_new: false, ..pod }
}

fn broken(name: &str) -> PodFacts {
    old(crashing(pod(name, -90), "app", 4))
}

#[rstest]
#[case::highest_first(vec![broken("db-10"), broken("db-2"), broken("db-9")], "db-10 db-9 db-2", true)]
#[case::cannot_pull(vec![old(waiting(pod("db-2", -90), "app", "ErrImagePull", ""))], "db-2", true)]
#[case::only_unready(vec![old(pod("db-2", -90))], "db-2", false)]
#[case::restarted_once(vec![old(crashing(pod("db-2", -90), "app", 1))], "db-2", false)]
#[case::broke_after_the_start(vec![broken("db-1"), ready(pod("db-2", 3))], "db-1", false)]
#[case::ready(vec![old(ready(pod("db-2", -90)))], "", false)]
#[case::new(vec![crashing(pod("db-2", -90), "app", 4)], "", false)]
#[case::terminating(vec![PodFacts { deleting: true, ..broken("db-2") }], "", false)]
#[case::node_is_lost(vec![PodFacts { disrupted: true, ..broken("db-2") }], "", false)]
fn an_unready_old_pod_blocks_an_ordered_rollout(
    #[case] pods: Vec<PodFacts>,
    #[case] expected: &str,
    #[case] also_forward: bool,
) {
    let names = |facts: &RolloutFacts, is_rollback, second| {
        let stuck = stuck_pods(facts, &RolloutLimits { is_rollback, ..terms() }, at(second));
        stuck.iter().map(|pod| pod.name.as_str()).collect::<Vec<_>>().join(" ")
    };
    let ordered = with_pods(stateful_set(&json!({}), [3, 2, 2]), &pods);
    assert_eq!(names(&ordered, true, 5), expected);
    assert_eq!(names(&ordered, false, 5), if also_forward { expected } else { "" });
    assert_eq!(names(&unobserved(ordered), true, 5), "");
    let parallel = stateful_set(&json!({ "podManagementPolicy": "Parallel" }), [3, 2, 2]);
    let parallel = with_pods(parallel, &pods);
    assert_eq!([names(&parallel, true, 29), names(&parallel, false, 40)], ["", ""]);
    assert_eq!(names(&parallel, true, 40), expected, "it has outlasted the rollback");
}

#[rstest]
#[case::one_pod(json!({}), 1)]
#[case::number(json!({ "rollingUpdate": { "maxUnavailable": 2 } }), 2)]
#[case::rounded_down(json!({ "rollingUpdate": { "maxUnavailable": "70%" } }), 2)]
#[case::at_least_one(json!({ "rollingUpdate": { "maxUnavailable": "10%" } }), 1)]
#[case::recreate(json!({ "type": "Recreate" }), 0)]
fn the_strategy_says_how_many_pods_may_be_down(#[case] strategy: Value, #[case] expected: i32) {
    let facts = stateful_set(&json!({ "updateStrategy": strategy }), [3, 2, 1]);
    assert_eq!((facts.max_unavailable, facts.paused), (expected, false));
    assert_eq!(facts.availability.unwrap().available, expected == 2);
}

#[rstest]
#[case::min_ready_seconds(900, None, 1_501)]
#[case::grace_period(0, Some(4_800), 5_400)]
fn waits_that_the_spec_asks_for_do_not_count_against_the_deadline(
    #[case] min_ready: i32,
    #[case] grace_ends: Option<i64>,
    #[case] deadline: i64,
) {
    let set = stateful_set(&json!({ "minReadySeconds": min_ready }), [3, 1, 2]);
    let deleting = grace_ends.is_some();
    let grace_ends = grace_ends.map(at);
    let ending = PodFacts { deleting, grace_ends, ..old(ready(pod("db-1", -90))) };
    let before = with_pods(set.clone(), &[ending]);
    let after = with_pods(set, &[]);
    let samples = [(1, before), (deadline - 1, after.clone()), (deadline, after)];
    assert_eq!(replay(&terms(), &samples).0, ["rolling", "rolling", "failed DeadlineExceeded"]);
}

#[test]
fn the_deadline_does_not_run_while_a_rollback_waits_for_a_stuck_pod() {
    let set = |pod| with_pods(stateful_set(&json!({}), [3, 2, 2]), &[pod]);
    let stuck = set(broken("db-2"));
    let replaced = set(pod("db-2", 5000));
    let samples =
        [(1, &stuck), (4000, &stuck), (5000, &replaced), (5599, &replaced), (5600, &replaced)];
    let terms = RolloutLimits { is_rollback: true, ..terms() };
    let (words, _) = replay(&terms, &samples.map(|(second, facts)| (second, facts.clone())));
    assert_eq!(words[..4], ["rolling"; 4]);
    assert_eq!(words[4], "failed DeadlineExceeded");
}

#[test]
fn a_cron_job_is_healthy_as_soon_as_it_has_the_image() {
    let pod = json!({ "spec": { "containers": [{ "name": "app", "image": "report:7" }] } });
    let job: WorkloadObject = from_value(json!({
        "kind": "CronJob",
        "metadata": { "generation": 2 },
        "spec": { "jobTemplate": { "spec": { "template": pod } } },
        "status": { "active": [{ "name": "report-1" }] },
    }))
    .unwrap();
    assert_eq!(job.containers()[0].image, "report:7");
    assert_eq!(replay(&terms(), &[(0, job.rollout_facts())]).0, ["healthy"]);
}
