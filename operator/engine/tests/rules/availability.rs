//! A workload that loses its availability after the bake.

use belay_api::{annotations::AnnotationKey, conditions::find};
use belay_engine::{
    judge::Availability,
    observed::{Fact, WorkloadFacts},
};
use rstest::rstest;
use serde_json::{from_value, json};

use crate::{
    case::{Case, DAY, HOUR, at, image},
    news::{brief, news},
};

impl Case {
    pub(crate) fn set_available(&mut self, available: bool) {
        let since = Some(at(self.now));
        let rollout = &mut self.workload().rollout;
        rollout.available = if available { rollout.desired_replicas } else { 0 };
        rollout.availability = Some(Availability { available, since });
    }

    pub(crate) fn ready(&mut self) -> String {
        let ready = find(&self.status().conditions, "Ready").unwrap();
        format!("{}/{}", ready.status, ready.reason)
    }

    pub(crate) fn add_policy(&mut self, trigger: &serde_json::Value) {
        let policy = json!({
            "metadata": { "name": "web", "creationTimestamp": at(self.now) },
            "spec": { "targetName": "web", "enabled": true, "trigger": trigger },
        });
        self.observed.automation.policies.push(from_value(policy).unwrap());
    }
}

fn baked() -> Case {
    Case::moved(DAY, Some(DAY))
}

pub(crate) fn on_unavailable() -> serde_json::Value {
    json!({ "conditionType": "Available", "conditionStatus": "False" })
}

/// The condition changed at second 10, and the status was last written at second 20.
#[rstest]
#[case::too_few(4, 1, "False", (false, Some(10)))]
#[case::enough(4, 3, "True", (true, Some(10)))]
#[case::none_although_the_strategy_allows_it(1, 0, "True", (false, Some(20)))]
#[case::no_replicas(0, 0, "False", (true, None))]
fn availability_is_read_from_the_deployment(
    #[case] wanted: i32,
    #[case] available: i32,
    #[case] condition: &str,
    #[case] expected: (bool, Option<i64>),
) {
    let deployment = json!({
        "metadata": { "managedFields": [
            { "manager": "kube-controller-manager", "subresource": "status", "time": at(20) },
            { "manager": "helm", "time": at(30) },
        ]},
        "spec": { "replicas": wanted, "strategy": { "rollingUpdate": { "maxUnavailable": 1 } } },
        "status": {
            "availableReplicas": available,
            "conditions": [{ "type": "Available", "status": condition, "lastTransitionTime": at(10) }],
        },
    });
    let facts =
        WorkloadFacts::from_object(&from_value(deployment).unwrap(), "belay.dev/release").rollout;
    let expected = Availability { available: expected.0, since: expected.1.map(at) };
    assert_eq!(facts.availability, Some(expected));
}

#[rstest]
#[case::following(false, "True/Ready")]
#[case::held(true, "Unknown/Held")]
fn a_target_is_not_ready_after_a_minute_of_unavailability_until_it_recovers(
    #[case] held: bool,
    #[case] usual: &str,
) {
    let mut case = baked();
    if held {
        case.annotate(AnnotationKey::Hold, "true");
    }
    case.set_available(false);
    assert_eq!(case.work(59), []);
    assert_eq!(case.ready(), usual);
    assert_eq!(case.work(1).len(), 1);
    assert_eq!(case.ready(), "False/Failed");
    assert!(case.message("Ready").contains("too few pods"));
    assert_eq!(case.work(DAY), []);
    case.set_available(true);
    assert_eq!(case.work(10).len(), 1);
    assert!(!case.plan().watches_pods);
    assert_eq!(case.ready(), usual);
}

#[rstest]
#[case::short_outages(0, 50, "True/Ready")]
#[case::ready_for_a_moment(60, 300, "False/Failed")]
fn brief_losses_of_availability_are_not_written(
    #[case] first: i64,
    #[case] down: i64,
    #[case] expected: &str,
) {
    let mut case = baked();
    case.set_available(false);
    case.work(first);
    let status = case.status().clone();
    for (available, seconds) in [(true, 3), (false, down)].repeat(5) {
        case.set_available(available);
        assert_eq!(case.work(seconds), []);
        assert_eq!(*case.status(), status);
    }
    assert_eq!(case.ready(), expected);
}

#[test]
fn a_newer_release_rolls_out_to_an_unavailable_workload() {
    let mut case = baked();
    case.set_available(false);
    case.work(HOUR);
    case.publish("v1.1.1");
    case.work(5);
    case.set_available(true);
    case.work(100);
    assert_eq!((case.live(), case.ready()), (image("1.1.1"), "True/Ready".to_owned()));
}

#[rstest]
#[case::on_availability(on_unavailable(), "1.0.0")]
#[case::default_trigger(json!({}), "1.1.0")]
fn an_unavailable_workload_is_rolled_back_only_by_a_policy_that_asks_for_it(
    #[case] trigger: serde_json::Value,
    #[case] expected: &str,
) {
    let mut case = baked();
    case.add_policy(&trigger);
    case.set_available(false);
    case.work(61);
    assert_eq!(case.live(), image(expected));
}

#[test]
fn a_later_healthy_release_rearms_the_policy() {
    let mut case = baked();
    case.add_policy(&on_unavailable());
    for tag in ["v1.2.0", "v1.3.0"] {
        case.set_available(false);
        case.work(61);
        assert_eq!(case.live(), image("1.0.0"));
        case.set_available(true);
        case.work(2 * DAY);
        case.publish(tag);
        case.work(HOUR);
        assert_eq!(case.live(), image(&tag[1..]));
    }
}

/// Both pods were created 45 seconds before the end of the bake. The times count from that end.
#[rstest]
#[case::without_a_node(None, None, false, true)]
#[case::got_its_node_in_the_bake(Some(-30), Some(-30), false, true)]
#[case::got_its_node_afterwards(Some(30), Some(30), false, true)]
#[case::ready_but_not_counted_yet(Some(-30), Some(50), true, true)]
#[case::lost_its_readiness(Some(-30), Some(30), false, false)]
fn a_pod_that_has_never_served_gets_its_deadline(
    #[case] started: Option<i64>,
    #[case] ready_changed: Option<i64>,
    #[case] ready: bool,
    #[case] is_starting: bool,
) {
    let mut case = Case::new();
    case.add_policy(&on_unavailable());
    case.publish("v1.1.0");
    case.work(60);
    assert_eq!(case.ready(), "True/Ready");

    let after_bake = |seconds: i64| at(case.now + seconds);
    let pod = json!({
        "name": "web-1", "isNew": true, "created": after_bake(-45), "ready": ready,
        "started": started.map(after_bake), "readyChanged": ready_changed.map(after_bake),
    });
    case.observed.pods = Fact::known(from_value(json!([pod, pod])).unwrap(), at(case.now));
    case.set_available(false);

    assert_eq!(brief(&news(&mut case, 550)).is_empty(), is_starting);
    case.work(10);
    assert_eq!(case.live(), image("1.0.0"));
}

#[rstest]
#[case::at_rest(|_: &mut Case| {})]
#[case::during_another_tools_rollout(Case::hang)]
fn an_outage_and_its_end_are_each_announced_once(#[case] begin: fn(&mut Case)) {
    let mut case = baked();
    begin(&mut case);
    case.set_available(false);
    assert_eq!(brief(&news(&mut case, 60)), ["Unavailable v1.0.0 v1.1.0"]);

    // Neither a stall nor the end of the rollout is the end of the outage.
    case.annotate(AnnotationKey::Bake, "soon");
    assert_eq!(news(&mut case, 60).len(), 1);
    case.annotate(AnnotationKey::Bake, "60s");
    assert_eq!(news(&mut case, 60).len(), 1);
    case.complete();
    case.set_available(false);
    assert_eq!(news(&mut case, 120), []);

    case.set_available(true);
    assert_eq!(brief(&news(&mut case, HOUR)), ["Available v1.0.0 v1.1.0"]);
}

#[test]
fn a_worker_that_exits_with_0_is_not_said_to_crash() {
    let mut case = baked();
    let exit = json!({ "code": 0 });
    case.start_pod(
        &json!([{ "name": "app", "waiting": "CrashLoopBackOff", "restarts": 3, "exit": exit }]),
    );
    case.work(5);

    let expected = "v1.1.0 was healthy, but pod web-1 app keeps exiting with code 0, and the kubelet \
                    delays its restarts unless it runs for ten minutes";
    assert_eq!(
        (case.ready(), case.message("Ready")),
        ("False/Failed".to_owned(), expected.to_owned())
    );
}

#[test]
fn a_slow_rollout_with_recreate_raises_no_alarm() {
    let mut case = baked();
    case.add_policy(&on_unavailable());
    case.observed.pods = Fact::known(Vec::new(), at(case.now));
    case.hang();
    case.set_available(false);
    let rollout = &mut case.workload().rollout;
    rollout.recreates = true;
    rollout.replicas = 0;
    rollout.updated = 0;
    assert_eq!(news(&mut case, 120), []);

    case.start_pod(&json!([]));
    assert_eq!(news(&mut case, 300), []);
    case.complete();
    case.set_available(true);
    assert_eq!(news(&mut case, HOUR), []);
}

#[test]
fn a_pod_on_a_lost_node_is_no_rollout_with_recreate() {
    let mut case = baked();
    case.workload().rollout.recreates = true;
    let pod = json!({
        "name": "web-0", "isNew": true, "created": at(0), "ready": false, "disrupted": true,
    });
    case.observed.pods = Fact::known(vec![from_value(pod).unwrap()], at(case.now));
    case.set_available(false);
    assert_eq!(brief(&news(&mut case, 60)), ["Unavailable v1.0.0 v1.1.0"]);
}
