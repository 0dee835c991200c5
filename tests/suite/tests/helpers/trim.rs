//! What a recording keeps of the events of a rollout.

use belay_suite::rollouts::{
    recording::Head,
    trim::{HASH, Kind, Raw, Seen, trim},
};
use jiff::Timestamp;
use serde_json::{Value, json};

fn event(version: u64, kind: Kind, object: Value) -> Seen {
    let at = Timestamp::from_second(2_000_000_000 + i64::try_from(version).unwrap()).unwrap();
    let name = object["metadata"]["name"].as_str().unwrap().to_owned();
    Seen { at, version, what: Raw::Object { kind, name, gone: false, object } }
}

#[test]
fn a_recording_has_constant_names_and_times_and_only_the_changed_sections() {
    let deployment = |ready: u32| {
        json!({
            "metadata": { "name": "web", "generation": 1, "uid": "u",
                "creationTimestamp": "2033-05-18T03:33:20Z" },
            "spec": { "replicas": 1 },
            "status": { "replicas": ready },
        })
    };
    let set = json!({ "metadata": { "name": "web-5f7", "labels": { HASH: "5f7" } } });
    let pod = json!({
        "metadata": { "name": "web-5f7-x2x", "labels": { HASH: "5f7" } },
        "status": { "message": "web-5f7-x2x in ns-17", "startTime": "2033-05-18T03:33:22Z" },
    });
    let seen = vec![
        event(9, Kind::Deployment, deployment(1)),
        event(5, Kind::Deployment, deployment(0)),
        event(7, Kind::Pod, pod),
        event(6, Kind::ReplicaSet, set),
    ];
    let head = Head { scenario: "a".to_owned(), about: String::new(), kubernetes: "v1".to_owned() };
    let recording = trim(head, "ns-17", seen).unwrap();
    let lines: Vec<Value> = recording
        .print()
        .unwrap()
        .lines()
        .skip(1)
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    assert_eq!(lines[0]["at"], "2000-01-01T00:00:05Z");
    assert_eq!(
        lines[0]["deployment"]["metadata"],
        json!({
            "generation": 1, "creationTimestamp": "2000-01-01T00:00:00Z",
        })
    );
    assert_eq!(lines[1]["replicaSet"]["name"], "web-a");
    assert_eq!(lines[2]["pod"]["name"], "web-a-1");
    assert_eq!(
        lines[2]["pod"]["status"],
        json!({
            "message": "web-a-1 in shop", "startTime": "2000-01-01T00:00:02Z",
        })
    );
    assert_eq!(
        lines[3]["deployment"],
        json!({
            "name": "web", "version": 4, "status": { "replicas": 1 },
        })
    );
}
