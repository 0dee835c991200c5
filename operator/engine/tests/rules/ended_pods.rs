//! Pods that a kubelet has ended, and that their ReplicaSet has replaced.

use belay_api::{annotations::AnnotationKey, reasons::AtFaultReason, release::Verdict};
use belay_engine::{history::reason, judge::PodFacts, observed::Fact};
use rstest::rstest;
use serde_json::{Value, from_value, json};

use crate::{
    availability::on_unavailable,
    case::{Case, DAY, Fate, HOUR, at, image},
};

const DISK: &str = "Pod ephemeral local storage usage exceeds the total limit of containers 1Gi.";

fn exited(code: i32, reason: &str) -> Value {
    json!([{ "name": "app", "state": { "terminated": { "exitCode": code, "reason": reason } } }])
}

fn over_its_limit() -> Value {
    json!({ "phase": "Failed", "reason": "Evicted", "message": DISK })
}

fn stopped_cleanly() -> Value {
    json!({ "phase": "Succeeded", "containerStatuses": exited(0, "Completed") })
}

fn rejected(reason: &str) -> Value {
    json!({
        "phase": "Failed", "reason": reason, "message": "Pod was rejected: no",
        "containerStatuses": exited(255, "Unknown"),
    })
}

/// Pods that were created at `created`, and have this status.
fn ended(count: usize, created: i64, status: &Value) -> Vec<PodFacts> {
    let pod = |number| {
        let metadata = json!({
            "name": format!("web-{number}"), "creationTimestamp": at(created),
            "ownerReferences": [{ "kind": "ReplicaSet" }],
        });
        let is_new = true;
        PodFacts::from_pod(
            &from_value(json!({ "metadata": metadata, "status": status })).unwrap(),
            is_new,
        )
    };
    (1..=count).map(pod).collect()
}

/// Shows the operator these pods, and two of the present template.
fn show(case: &mut Case, mut pods: Vec<PodFacts>, ready: bool) {
    let pod = PodFacts { is_new: true, ready, created: at(case.now), ..PodFacts::default() };
    pods.extend([pod.clone(), pod]);
    case.observed.pods = Fact::known(pods, at(case.now));
}

/// The update to 1.1.0 has just begun, and fails fast.
fn updating(fate: Fate) -> Case {
    let mut case = Case::new();
    case.annotate(AnnotationKey::FailFast, "true");
    case.fate = fate;
    case.publish("v1.1.0");
    case.work(1);
    case.fate = Fate::Succeeds;
    case
}

fn failure(case: &mut Case) -> Option<String> {
    case.release_mut("v1.1.0").status.as_ref()?.activations[0].message.clone()
}

#[rstest]
#[case::its_own_limit(3, over_its_limit(), Some(DISK))]
#[case::stopped_cleanly(3, stopped_cleanly(), Some("exit code 0 (Completed)"))]
#[case::init_container(
    3,
    json!({ "phase": "Failed", "initContainerStatuses": exited(1, "Error") }),
    Some("exit code 1 (Error)")
)]
#[case::only_two(2, over_its_limit(), None)]
#[case::rejected_after_a_reboot(3, rejected("NodeAffinity"), None)]
#[case::rejected_under_pressure(3, rejected("Evicted"), None)]
#[case::its_node_was_full(
    3,
    json!({ "phase": "Failed", "reason": "Evicted", "conditions": [{ "type": "DisruptionTarget", "status": "True" }] }),
    None
)]
fn three_pods_that_end_by_their_own_fault_are_a_crash_loop(
    #[values(Fate::Hangs, Fate::Succeeds)] fate: Fate,
    #[case] count: usize,
    #[case] status: Value,
    #[case] quoted: Option<&str>,
) {
    let mut case = updating(fate);
    let pods = ended(count, case.now, &status);
    show(&mut case, pods, fate == Fate::Succeeds);
    case.work(40);

    let expected =
        quoted.map(|quoted| format!("its pods keep ending; pod web-3 has ended: {quoted}"));
    assert_eq!(failure(&mut case), expected);
}

#[rstest]
#[case::scaled_in(0, true)]
#[case::from_an_earlier_rollout(-HOUR, false)]
fn deleted_and_earlier_pods_do_not_count(#[case] created: i64, #[case] deleting: bool) {
    let mut case = updating(Fate::Succeeds);
    let pods = ended(3, case.now + created, &stopped_cleanly());
    show(&mut case, pods.into_iter().map(|pod| PodFacts { deleting, ..pod }).collect(), true);
    case.work(100);

    assert_eq!(case.verdict("v1.1.0"), Some(Verdict::Healthy));
}

#[test]
fn a_late_verdict_quotes_the_kubelet_that_rejects_the_pods() {
    let mut case = updating(Fate::Hangs);
    let pods = ended(5, case.now, &rejected("OutOfcpu"));
    show(&mut case, pods, false);
    case.work(600);

    let failure = failure(&mut case).unwrap();
    assert!(failure.ends_with("pod web-5 has ended: Pod was rejected: no"), "{failure}");
}

#[rstest]
#[case::only_the_new_version(0, AtFaultReason::DidWorse)]
#[case::both_versions(2, AtFaultReason::PreviousFailedToo)]
fn the_comparison_counts_the_ended_pods_of_both_versions(
    #[case] ended_after_rollback: usize,
    #[case] expected: AtFaultReason,
) {
    let mut case = updating(Fate::Succeeds);
    let pods = ended(3, case.now, &over_its_limit());
    show(&mut case, pods, true);
    case.wait(5);
    case.work(5);
    assert_eq!(case.live(), image("1.0.0"));

    let pods = ended(ended_after_rollback, case.now, &over_its_limit());
    show(&mut case, pods, true);
    case.work(200);
    assert_eq!(reason(case.release_mut("v1.1.0"), "AtFault"), Some(expected));
}

#[test]
fn after_the_bake_ended_pods_are_no_outage_while_their_replacements_start() {
    let mut case = Case::moved(DAY, Some(DAY));
    case.add_policy(&on_unavailable());
    let pods = ended(3, case.now - HOUR, &stopped_cleanly());
    show(&mut case, pods, false);
    case.set_available(false);
    case.work(300);

    assert_eq!((case.live(), case.ready()), (image("1.1.0"), "Unknown/Progressing".to_owned()));
}
