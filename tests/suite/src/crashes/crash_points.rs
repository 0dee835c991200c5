//! Crash points: the operator crashes after the n-th write of a kind of step.
//!
//! The operator keeps nothing in memory that its next step needs. A crash at a read, or before a
//! write, therefore leaves the same objects as a crash after the previous write. Events are only
//! messages. A crash point is not identified by the body of the write, because that depends on how
//! busy the machine is.

use std::{collections::BTreeMap, fmt};

use belay_testkit::fault::{Call, Calls, FaultPlan};
use serde_json::Value;

#[derive(Debug, Clone)]
pub(super) struct CrashPoint {
    /// The kind of step: a verb and a resource.
    step: Calls,
    /// The number of the write, from 1. Rejected writes do not count, because they may be lost
    /// races.
    nth: u32,
    /// Whether every run gets this far. A run that sees fewer states of a rollout writes fewer
    /// statuses.
    pub(super) is_certain: bool,
}

impl CrashPoint {
    /// Makes the operator crash at this point, counting writes from now.
    pub(super) fn arm(&self, plan: &FaultPlan) {
        plan.crash_after_taken(self.step.clone(), self.nth);
    }
}

impl fmt::Display for CrashPoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} #{}", self.step, self.nth)
    }
}

#[derive(Debug, Default)]
pub(super) struct Writes {
    /// One crash point after each write that the API server accepted.
    pub(super) crash_points: Vec<CrashPoint>,
    /// The number of writes to each object. A [report](reported) counts only if it repeats the
    /// previous one.
    counts: BTreeMap<String, usize>,
}

impl Writes {
    pub(super) fn of(calls: &[Call]) -> Self {
        let mut writes = Self::default();
        let mut steps: BTreeMap<String, u32> = BTreeMap::new();
        let mut reports = BTreeMap::new();
        for call in calls.iter().filter(|call| call.id.is_write() && call.is_taken()) {
            let Some(target) = call.id.resource().filter(|target| target.resource != "events")
            else {
                continue;
            };

            let is_status = target.subresource.as_deref() == Some("status");
            let resource = format!("{}{}", target.resource, if is_status { "/status" } else { "" });
            let step = Calls::any().writes().verb(call.id.verb.clone()).resource(&resource);
            let nth = *steps.entry(step.to_string()).and_modify(|nth| *nth += 1).or_insert(1);
            let report = reported(call, &resource);
            let is_certain = match &report {
                None => true,
                // A run may be over before the operator is idle enough to save a status.
                Some(report) => nth == 1 && report.get("belay.dev/saved-status").is_none(),
            };
            writes.crash_points.push(CrashPoint { step, nth, is_certain });

            let object = format!("{}/{}", target.resource, call.object_name().unwrap_or_default());
            if let Some(report) = report {
                let previous = reports.insert((object.clone(), resource), report.clone());
                if previous != Some(report) {
                    continue;
                }
            }
            *writes.counts.entry(object).or_default() += 1;
        }
        writes
    }

    /// One line for each object that has at least two more writes than in `reference`.
    pub(super) fn excess(&self, reference: &Self) -> Vec<String> {
        let mut lines = Vec::new();
        for (object, count) in &self.counts {
            let expected = reference.counts.get(object).copied().unwrap_or_default();
            if *count > expected + 1 {
                lines.push(format!("{object}: {count} writes, {expected} without a crash"));
            }
        }
        lines
    }
}

/// The content of a write of a status, its saved copy or a block. The number of such writes depends
/// on timing: a block gets its timestamps once GitHub has answered.
fn reported(call: &Call, resource: &str) -> Option<Value> {
    let mut body: Value = serde_json::from_slice(call.body.as_ref()?).ok()?;
    let pointer = match resource {
        "releases" | "rollbacks" if body.get("spec").is_none() => "/metadata/annotations",
        _ if resource.ends_with("/status") => "/status",
        _ => return None,
    };
    body.pointer_mut(pointer).map(Value::take)
}

#[cfg(test)]
mod tests {
    use belay_testkit::fault::{CallId, Outcome};
    use http::{Request, StatusCode};
    use serde_json::json;

    use super::*;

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
}
