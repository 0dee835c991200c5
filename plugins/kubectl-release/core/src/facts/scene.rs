//! A target in any state, for tests. The dashboard's tests include this file too.

use belay_api::{
    AnnotationPrefix, ReleaseTarget,
    conditions::{ConditionStatus, State as _},
    reasons::TargetReadyReason,
    shell::ClusterFlags,
    target::{
        CandidateStatus, Current, Gate, Note, ProgressingReason, StalledReason, TargetFields,
        TargetState, TargetStatus,
    },
};
use belay_plugin_core::{
    facts::{
        diagnosis::{Cause, Diagnosis},
        snapshot::{Fact, Object, Snapshot},
    },
    print::Style,
    verbs::display::DisplayOptions,
};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde_json::{Value, from_value, json};

pub(crate) const NOW: i64 = 1020;

pub(crate) fn at(second: i64) -> Timestamp {
    Timestamp::from_second(second).unwrap()
}

/// The target `shop/cart`, which runs 0.4.0 and has no earlier Release to go back to.
#[derive(Debug, Clone)]
pub(crate) struct Scene {
    pub(crate) status: TargetStatus,
    pub(crate) releases: Vec<Value>,
    pub(crate) pods: Vec<Value>,
    pub(crate) annotations: Value,
    pub(crate) available: i32,
}

impl Scene {
    pub(crate) fn new(state: TargetReadyReason) -> Self {
        let current = Current { tag: Some("0.4.0".to_owned()), ..Current::default() };
        let scene = Self {
            status: TargetStatus { current: Some(current), ..TargetStatus::default() },
            releases: Vec::new(),
            pods: Vec::new(),
            annotations: json!({ "belay.dev/repo": "acme/cart", "belay.dev/range": "^0.5" }),
            available: 2,
        };
        scene.with(state, "")
    }

    pub(crate) fn stalled(reason: StalledReason, message: &str) -> Self {
        Self::new(TargetReadyReason::Stalled).with(reason, message)
    }

    pub(crate) fn progressing(reason: ProgressingReason) -> Self {
        Self::new(TargetReadyReason::Progressing).with(reason, "")
    }

    pub(crate) fn with(mut self, state: impl Into<TargetState>, message: &str) -> Self {
        let condition = state.into().condition(ConditionStatus::True, message, None, Time(at(0)));
        self.status.conditions.push(condition);
        self
    }

    /// Sets the message of the last condition.
    pub(crate) fn saying(mut self, message: &str) -> Self {
        message.clone_into(&mut self.status.conditions.last_mut().unwrap().message);
        self
    }

    pub(crate) fn note(mut self, note: Note, message: &str) -> Self {
        let condition = note.condition(ConditionStatus::True, message, None, Time(at(0)));
        self.status.conditions.push(condition);
        self
    }

    pub(crate) fn candidate(mut self, tag: &str, gate: Option<Gate>) -> Self {
        self.status.candidates.push(CandidateStatus::new(tag, gate));
        self
    }

    /// Adds a Release whose run has ended.
    pub(crate) fn ran(mut self, tag: &str, verdict: &str) -> Self {
        let run = json!({
            "ordinal": 1, "startTime": at(900), "endTime": at(950), "verdict": verdict,
            "initiator": format!("GitHub {tag}"),
        });
        self.releases.push(json!({
            "metadata": { "name": format!("cart-{tag}"), "creationTimestamp": at(900) },
            "config": { "targetName": "cart", "revisions": [{ "name": "application", "id": tag }] },
            "status": { "activations": [run] },
        }));
        self
    }

    pub(crate) fn pod(mut self, state: &Value, last: &Value, restarts: i32) -> Self {
        self.pods.push(json!({
            "metadata": { "name": "cart-1" },
            "status": { "phase": "Running", "containerStatuses": [{
                "name": "app", "image": "", "imageID": "", "ready": false, "restartCount": restarts,
                "state": state, "lastState": last,
            }] },
        }));
        self
    }

    pub(crate) fn pod_waits(self, reason: &str) -> Self {
        let state = json!({ "waiting": { "reason": reason, "message": "manifest unknown" } });
        self.pod(&state, &json!({}), 0)
    }

    pub(crate) fn annotated(mut self, name: &str, value: &str) -> Self {
        self.annotations[format!("belay.dev/{name}")] = value.into();
        self
    }

    pub(crate) fn without_pods(self) -> Self {
        Self { available: 0, ..self }
    }

    pub(crate) fn snapshot(&self) -> Snapshot {
        let mut target = ReleaseTarget::new("cart", TargetFields {});
        target.status = Some(self.status.clone());
        let workload = json!({
            "apiVersion": "apps/v1", "kind": "Deployment",
            "metadata": { "name": "cart", "annotations": self.annotations },
            "spec": { "replicas": 2, "template": { "spec": { "containers": [
                { "name": "app", "image": "acme/cart:0.4.0" }] } } },
            "status": { "availableReplicas": self.available },
        });
        let release =
            |raw: &Value| Object { value: from_value(raw.clone()).unwrap(), raw: Value::Null };
        Snapshot {
            namespace: "shop".to_owned(),
            name: "cart".to_owned(),
            target: Fact::Known(Some(Object { value: target, raw: Value::Null })),
            workload: Fact::Known(Some(from_value(workload).unwrap())),
            releases: Fact::Known(self.releases.iter().map(release).collect()),
            pods: Fact::Known(from_value(self.pods.clone().into()).unwrap()),
            ..Snapshot::default()
        }
    }

    pub(crate) fn diagnosis(&self) -> Diagnosis {
        Diagnosis::new(&self.snapshot(), &AnnotationPrefix::default(), at(NOW))
    }

    pub(crate) fn cause(&self) -> Cause {
        self.diagnosis().cause.unwrap()
    }
}

pub(crate) fn options() -> DisplayOptions {
    DisplayOptions {
        now: "2026-01-01T00:00:00Z".parse().unwrap(),
        uses_absolute_time: false,
        shows_all_revisions: false,
        is_wide: false,
        cluster_flags: ClusterFlags::default(),
        prefix_flag: None,
        style: Style::default(),
        columns: None,
    }
}
