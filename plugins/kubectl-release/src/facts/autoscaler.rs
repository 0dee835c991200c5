//! An autoscaler at its maximum may be the only sign of a version that is up but does no work.

use kube::{ResourceExt as _, api::DynamicObject};

/// A HorizontalPodAutoscaler that wants more replicas than it may have.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AtMaximum {
    pub name: String,
    pub replicas: u64,
}

impl AtMaximum {
    /// `kind` and `name` are those of the workload that it must scale.
    pub fn of(autoscaler: &DynamicObject, kind: &str, name: &str) -> Option<Self> {
        let spec = &autoscaler.data["spec"];
        let status = &autoscaler.data["status"];
        if spec["scaleTargetRef"]["kind"] != kind || spec["scaleTargetRef"]["name"] != name {
            return None;
        }
        let replicas = spec["maxReplicas"].as_u64()?;
        // The condition stays behind when KEDA scales to zero.
        if status["desiredReplicas"] != replicas {
            return None;
        }
        let is_limited = status["conditions"].as_array()?.iter().any(|condition| {
            condition["status"] == "True" && condition["reason"] == "TooManyReplicas"
        });
        is_limited.then(|| Self { name: autoscaler.name_any(), replicas })
    }
}
