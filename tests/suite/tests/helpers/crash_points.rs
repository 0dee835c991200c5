//! Which writes the crash tests interrupt, and how many they allow.

use belay_suite::crashes::crash_points::Writes;
use belay_testkit::fault::{Call, CallId, Outcome};
use http::{Request, StatusCode};
use serde_json::json;

/// Each call is a method, a path, the response code, and the status or block that it writes.
fn writes(calls: &[(&str, &str, u16, &str)]) -> Writes {
    let call = |&(method, path, code, status): &(&str, &str, u16, &str)| {
        let request =
            Request::builder().method(method).uri(format!("/apis/a/v1/namespaces/ns/{path}"));
        let body = match method {
            "PATCH" => json!({ "metadata": { "annotations": { "blocked": status } } }),
            _ => json!({ "status": status }),
        };
        Call {
            id: CallId::kubernetes(&request.body(()).unwrap(), ""),
            process: 1,
            query: Vec::new(),
            body: Some(body.to_string().into()),
            fault: None,
            outcome: Outcome::Status(StatusCode::from_u16(code).unwrap()),
        }
    };
    Writes::of(&calls.iter().map(call).collect::<Vec<_>>())
}

#[test]
fn each_write_that_changed_an_object_is_a_crash_point() {
    let writes = writes(&[
        ("GET", "releases/a", 200, ""),
        ("PUT", "releases/a/status", 409, "Rolling"),
        ("PUT", "releases/a/status", 200, "Rolling"),
        ("POST", "events", 201, ""),
        ("POST", "releases", 201, ""),
        ("PUT", "releases/b/status", 200, "Baking"),
        ("POST", "releases", 201, ""),
    ]);
    let points: Vec<_> =
        writes.crash_points.iter().map(|point| (point.nth, point.is_certain)).collect();
    assert_eq!(points, [(1, true), (1, true), (2, false), (2, true)]);
}

#[test]
fn a_crash_may_cost_one_more_write_and_any_number_of_new_reports() {
    let step = ("PUT", "releases/a", 200, "");
    let status = |text| ("PUT", "releases/a/status", 200, text);
    let excess = |calls: &[_]| writes(calls).excess(&writes(&[step]));
    assert!(excess(&[step, step, status("a"), status("b"), status("c")]).is_empty());
    assert_eq!(excess(&[step; 3]), ["releases/a: 3 writes, 1 without a crash"]);
    assert_eq!(excess(&[step, status("a"), status("a"), status("a")]).len(), 1);
    let block = |text| ("PATCH", "releases/a", 200, text);
    assert!(excess(&[step, step, block("a"), block("b")]).is_empty());
    assert_eq!(excess(&[step, step, block("a"), status("b"), block("a")]).len(), 1);
}
