//! Detects an autoscaler that is at its maximum.
//!
//! A bad version can pass its probes and still do no work. If a queue then grows, the only
//! visible sign may be that the autoscaler wants more replicas than it may have.

use belay_api::conditions::ConditionStatus;
use kube::{ResourceExt as _, api::DynamicObject};

/// A HorizontalPodAutoscaler that wants more replicas than it may have.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AtMaximum {
    pub name: String,
    pub replicas: u64,
}

impl AtMaximum {
    /// Returns `None` unless the autoscaler scales the workload with this `kind` and `name`, and is
    /// at its maximum.
    pub fn from_autoscaler(autoscaler: &DynamicObject, kind: &str, name: &str) -> Option<Self> {
        let spec = &autoscaler.data["spec"];
        let status = &autoscaler.data["status"];
        if spec["scaleTargetRef"]["kind"] != kind || spec["scaleTargetRef"]["name"] != name {
            return None;
        }

        let replicas = spec["maxReplicas"].as_u64()?;
        // The condition alone is not enough, because it stays true after KEDA has scaled to zero.
        if status["desiredReplicas"] != replicas {
            return None;
        }

        let is_limited = status["conditions"].as_array()?.iter().any(|condition| {
            let status = condition["status"].as_str().map(ConditionStatus::from_text);
            status == Some(ConditionStatus::True) && condition["reason"] == "TooManyReplicas"
        });
        if is_limited { Some(Self { name: autoscaler.name_any(), replicas }) } else { None }
    }
}
