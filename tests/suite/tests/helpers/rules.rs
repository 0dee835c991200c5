//! The rules of the crash tests notice each breach.

use belay_suite::crashes::{
    rules::{RuleInputs, breaches},
    timeline::{Kind, Seen},
};
use serde_json::{Value, json};

fn seen(version: u64, kind: Kind, name: &str, object: Value) -> Seen {
    Seen { version, kind, name: name.to_owned(), gone: false, object }
}

fn deployment(version: u64, tag: &str, release: Option<&str>) -> Seen {
    let fields = json!({ "f:spec": { "f:image": {} } });
    let ours = json!({ "manager": "belay-operator", "operation": "Apply", "fieldsV1": fields });
    let managers = if release.is_some() { json!([ours]) } else { json!([]) };
    let object = json!({
        "metadata": {
            "annotations": { "belay.dev/release": release },
            "managedFields": managers,
        },
        "spec": { "replicas": 1, "template": { "spec": {
            "containers": [{ "name": "app", "image": format!("r/web:{tag}") }],
        }}},
    });
    seen(version, Kind::Deployment, "web", object)
}

fn release(version: u64, tag: &str, is_active: bool) -> Seen {
    let active = if is_active { "True" } else { "False" };
    let object = json!({ "status": {
        "conditions": [{ "type": "Active", "status": active }],
        "images": [{ "container": "app", "asked": format!("r/web:{tag}") }],
        "activations": [{ "ordinal": 1 }],
    }});
    seen(version, Kind::Release, &format!("web-{tag}"), object)
}

fn rollback(version: u64, name: &str, from: &str) -> Seen {
    let object = json!({
        "spec": { "initiatedBy": { "type": "system" } },
        "status": { "fromReleaseRef": { "name": from } },
    });
    seen(version, Kind::Rollback, name, object)
}

fn inputs() -> RuleInputs {
    RuleInputs { foreign: ["r/web:1.0.0".to_owned()].into(), admission: None }
}

#[test]
fn an_orderly_update_and_rollback_breach_no_rule() {
    let history = [
        deployment(1, "1.0.0", None),
        release(2, "1.0.0", true),
        release(3, "1.1.0", false),
        deployment(4, "1.1.0", Some("web-1.1.0")),
        release(5, "1.0.0", false),
        release(6, "1.1.0", true),
        rollback(7, "back", "web-1.1.0"),
        deployment(8, "1.0.0", Some("web-1.0.0")),
    ];
    assert_eq!(breaches(&history, &inputs()), [""; 0]);
}

#[rstest::rstest]
#[case::no_person(vec![deployment(1, "1.2.0", None)], "which no person names")]
#[case::no_intent(
    vec![release(1, "1.0.0", false), deployment(2, "1.1.0", Some("web-1.0.0"))],
    "which no Release names"
)]
#[case::no_release(
    vec![release(1, "1.0.0", false), deployment(2, "1.0.0", Some("web-1.0.1"))],
    "which is not there"
)]
#[case::two_active(
    vec![release(1, "1.0.0", true), release(2, "1.1.0", true)],
    "active at once"
)]
#[case::down(
    vec![
        release(1, "0.9.0", false),
        deployment(2, "1.0.0", None),
        deployment(3, "0.9.0", Some("web-0.9.0")),
    ],
    "there is no Rollback"
)]
#[case::twice(
    vec![
        release(1, "1.1.0", true),
        rollback(2, "a", "web-1.1.0"),
        rollback(3, "b", "web-1.1.0"),
    ],
    "answer activation 1"
)]
fn each_rule_can_be_breached(#[case] history: Vec<Seen>, #[case] expected: &str) {
    let reported = breaches(&history, &inputs());
    assert!(reported.len() == 1 && reported[0].contains(expected), "{reported:?}");
}

#[test]
fn nothing_but_the_image_may_change() {
    let mut second = deployment(2, "1.0.0", None);
    second.object["spec"]["replicas"] = json!(0);
    let reported = breaches(&[deployment(1, "1.0.0", None), second], &inputs());
    assert!(reported[0].contains("more of the workload"), "{reported:?}");
}
