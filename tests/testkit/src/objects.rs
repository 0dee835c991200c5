//! Builders for test objects. They use distinct values, so that a mix-up shows.

use serde::de::DeserializeOwned;
use serde_json::{Value, json};

/// Reads a large Kubernetes type, such as a pod, from JSON.
///
/// It goes through text as kube does, because `from_value` would compile a second parser for every
/// type inside, which takes seconds.
pub fn typed<K: DeserializeOwned>(object: &Value) -> serde_json::Result<K> {
    serde_json::from_str(&object.to_string())
}

/// A workload under construction.
///
/// ```
/// use belay_testkit::objects::Workload;
/// let web = Workload::deployment("web").image("app", "registry.example/web:1.0.0").replicas(3);
/// assert_eq!(web.json()["spec"]["replicas"], 3);
/// ```
#[derive(Debug, Clone)]
#[must_use]
pub struct Workload {
    object: Value,
}

impl Workload {
    fn new(kind: &str, name: &str) -> Self {
        Self {
            object: json!({
                "apiVersion": "apps/v1",
                "kind": kind,
                "metadata": { "name": name, "labels": { "app": name } },
                "spec": {
                    "selector": { "matchLabels": { "app": name } },
                    "template": {
                        "metadata": { "labels": { "app": name } },
                        "spec": { "containers": [] },
                    },
                },
            }),
        }
    }

    /// A Deployment of one replica without containers.
    pub fn deployment(name: &str) -> Self {
        Self::new("Deployment", name)
    }

    pub fn stateful_set(name: &str) -> Self {
        let mut set = Self::new("StatefulSet", name);
        set.object["spec"]["serviceName"] = json!(name);
        set
    }

    pub fn daemon_set(name: &str) -> Self {
        Self::new("DaemonSet", name)
    }

    /// A Job of one pod that is not restarted.
    pub fn job(name: &str) -> Self {
        let mut job = Self::new("Job", name);
        job.object["apiVersion"] = json!("batch/v1");
        if let Some(spec) = job.object["spec"].as_object_mut() {
            spec.remove("selector");
            spec.insert("backoffLimit".to_owned(), json!(0));
        }
        job.pod_spec("restartPolicy", json!("Never"))
    }

    /// Turns a [`Self::job`] with its containers into a CronJob that runs once a year.
    pub fn scheduled(mut self) -> Self {
        let job = self.object["spec"].take();
        self.object["kind"] = json!("CronJob");
        self.object["spec"] = json!({ "schedule": "0 0 1 1 *", "jobTemplate": { "spec": job } });
        self
    }

    pub fn image(self, container: &str, image: &str) -> Self {
        self.push("containers", container, image)
    }

    pub fn init_image(self, container: &str, image: &str) -> Self {
        self.push("initContainers", container, image)
    }

    pub fn replicas(self, replicas: u32) -> Self {
        self.spec("replicas", json!(replicas))
    }

    pub fn progress_deadline(self, seconds: u32) -> Self {
        self.spec("progressDeadlineSeconds", json!(seconds))
    }

    /// Binds the pods to a node without the scheduler, which is how they reach a scripted kubelet.
    pub fn on_node(self, node: &str) -> Self {
        self.pod_spec("nodeName", json!(node))
    }

    /// Adds an annotation to the workload itself.
    pub fn annotation(mut self, key: &str, value: &str) -> Self {
        self.object["metadata"]["annotations"][key] = json!(value);
        self
    }

    /// Adds an annotation to its pods.
    pub fn pod_annotation(mut self, key: &str, value: &str) -> Self {
        self.object["spec"]["template"]["metadata"]["annotations"][key] = json!(value);
        self
    }

    /// Sets any field of `spec`.
    pub fn spec(mut self, field: &str, value: Value) -> Self {
        self.object["spec"][field] = value;
        self
    }

    /// Sets any field of the pod template's `spec`.
    pub fn pod_spec(mut self, field: &str, value: Value) -> Self {
        self.object["spec"]["template"]["spec"][field] = value;
        self
    }

    pub fn name(&self) -> &str {
        self.object["metadata"]["name"].as_str().unwrap_or_default()
    }

    pub fn json(&self) -> &Value {
        &self.object
    }

    fn push(mut self, list: &str, container: &str, image: &str) -> Self {
        let spec = &mut self.object["spec"]["template"]["spec"][list];
        let entry = json!({ "name": container, "image": image });
        match spec.as_array_mut() {
            Some(containers) => containers.push(entry),
            None => *spec = json!([entry]),
        }
        self
    }
}

/// A ScaledObject under construction.
///
/// ```
/// use belay_testkit::objects::ScaledObject;
/// let web = ScaledObject::of("web").replicas(1, 6);
/// assert_eq!(web.json()["spec"]["scaleTargetRef"]["name"], "web");
/// ```
#[derive(Debug, Clone)]
#[must_use]
pub struct ScaledObject {
    object: Value,
}

impl ScaledObject {
    /// A ScaledObject named after its Deployment. Its cron trigger needs no metrics server, and is
    /// active only for one minute on 29 February.
    pub fn of(deployment: &str) -> Self {
        Self {
            object: json!({
                "apiVersion": "keda.sh/v1alpha1",
                "kind": "ScaledObject",
                "metadata": { "name": deployment },
                "spec": {
                    "scaleTargetRef": { "name": deployment },
                    "minReplicaCount": 1,
                    "maxReplicaCount": 4,
                    "pollingInterval": 1,
                    "cooldownPeriod": 1,
                    "triggers": [{ "type": "cron", "metadata": {
                        "timezone": "Etc/UTC", "start": "0 0 29 2 *", "end": "1 0 29 2 *",
                        "desiredReplicas": "4",
                    }}],
                },
            }),
        }
    }

    /// Gives it a different name than its Deployment.
    pub fn named(mut self, name: &str) -> Self {
        self.object["metadata"]["name"] = json!(name);
        self
    }

    /// Sets the minimum and maximum replicas.
    pub fn replicas(self, min: u32, max: u32) -> Self {
        self.spec("minReplicaCount", json!(min)).spec("maxReplicaCount", json!(max))
    }

    /// Replaces all triggers with this one.
    pub fn trigger(self, trigger: Value) -> Self {
        self.spec("triggers", Value::Array(vec![trigger]))
    }

    pub fn annotation(mut self, key: &str, value: &str) -> Self {
        self.object["metadata"]["annotations"][key] = json!(value);
        self
    }

    /// Sets any field of `spec`.
    pub fn spec(mut self, field: &str, value: Value) -> Self {
        self.object["spec"][field] = value;
        self
    }

    pub fn name(&self) -> &str {
        self.object["metadata"]["name"].as_str().unwrap_or_default()
    }

    pub fn json(&self) -> &Value {
        &self.object
    }
}
