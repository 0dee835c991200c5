//! Objects of two runs can be compared.

use belay_suite::crashes::normalize::Names;
use serde_json::json;

#[test]
fn values_that_differ_between_runs_are_replaced() {
    let names = Names(vec![("127.0.0.1:41".to_owned(), "registry"), ("run-7".to_owned(), "ns")]);
    let block = json!({"from": {"tag": "v2"}, "until": "2026-01-01T00:00:00Z"}).to_string();
    let normalized = names.value(&json!({
        "metadata": {"uid": "1", "name": "web", "annotations": {"belay.dev/blocked": block}},
        "image": "127.0.0.1:41/run-7/web:1@sha256:0a1f",
        "message": "waits until 2026-01-01T00:00:00Z for web-54d75bd5f9-lz6sc of web-61f6f02",
    }));
    let expected = json!({
        "metadata": {
            "name": "web",
            "annotations": {"belay.dev/blocked": json!({"from": {"tag": "v2"}}).to_string()},
        },
        "image": "registry/ns/web:1@sha256:",
        "message": "waits until TIME for POD of web-61f6f02",
    });
    assert_eq!(normalized, expected);
}
