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
pub struct CrashPoint {
    /// The kind of step: a verb and a resource.
    step: Calls,
    /// The number of the write, from 1. Rejected writes do not count, because they may be lost
    /// races.
    pub nth: u32,
    /// Whether every run gets this far. A run that sees fewer states of a rollout writes fewer
    /// statuses.
    pub is_certain: bool,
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
pub struct Writes {
    /// One crash point after each write that the API server accepted.
    pub crash_points: Vec<CrashPoint>,
    /// The number of writes to each object. A [report](reported) counts only if it repeats the
    /// previous one.
    counts: BTreeMap<String, usize>,
}

impl Writes {
    pub fn of(calls: &[Call]) -> Self {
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
                // A run may be over before the operator is idle enough to write these.
                Some(report) => {
                    let when_idle = ["belay.dev/saved-status", "belay.dev/healthy-template"];
                    nth == 1 && when_idle.iter().all(|key| report.get(key).is_none())
                }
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
    pub fn excess(&self, reference: &Self) -> Vec<String> {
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
