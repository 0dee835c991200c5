//! One parser for all kinds of workload. It skips the fields that Belay never reads.

use belay_api::Signature;
use belay_workload::{LiveContainer, Spec, TemplatePodSpec, WorkloadKind};
use k8s_openapi::{
    api::apps::v1::DeploymentCondition, apimachinery::pkg::apis::meta::v1::ObjectMeta,
};
use serde::Deserialize;
use serde_json::Value;

/// The annotation with which `kubectl rollout restart` replaces the pods.
pub const RESTARTED_AT: &str = "kubectl.kubernetes.io/restartedAt";

/// A workload as the API server sent it.
#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
#[serde(try_from = "RawWorkload")]
pub struct WorkloadObject {
    /// The items of a list have no `kind`, so the reader of a list must set it.
    pub kind: WorkloadKind,
    pub metadata: ObjectMeta,
    pub spec: Spec,
    pub status: WorkloadStatus,
    /// A hash of the whole pod template, apart from its images and restarts. A CronJob has none.
    pub template_hash: Option<String>,
}

/// The hash covers the fields that [`Spec`] skips, so the spec is first read whole.
#[derive(Default, Deserialize)]
#[serde(default)]
struct RawWorkload {
    kind: WorkloadKind,
    metadata: ObjectMeta,
    spec: Option<Value>,
    status: WorkloadStatus,
}

impl TryFrom<RawWorkload> for WorkloadObject {
    type Error = serde_json::Error;

    fn try_from(raw: RawWorkload) -> Result<Self, Self::Error> {
        let spec = raw.spec.as_ref().map(Spec::deserialize).transpose()?.unwrap_or_default();
        let template_hash = raw.spec.and_then(hash_template);
        Ok(Self { kind: raw.kind, metadata: raw.metadata, spec, status: raw.status, template_hash })
    }
}

fn hash_template(mut spec: Value) -> Option<String> {
    let mut template = spec.get_mut("template")?.take();
    for list in ["/spec/initContainers", "/spec/containers"] {
        let containers = template.pointer_mut(list).and_then(Value::as_array_mut);
        for container in containers.into_iter().flatten().filter_map(Value::as_object_mut) {
            container.remove("image");
        }
    }

    if let Some(metadata) = template.get_mut("metadata").and_then(Value::as_object_mut)
        && let Some(annotations) = metadata.get_mut("annotations").and_then(Value::as_object_mut)
        && annotations.remove(RESTARTED_AT).is_some()
        && annotations.is_empty()
    {
        metadata.remove("annotations");
    }

    template.sort_all_objects();
    Some(Signature::of(&template.to_string(), []).as_str().to_owned())
}

/// The union of the statuses of all kinds.
#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct WorkloadStatus {
    pub(super) observed_generation: i64,
    pub(super) replicas: i32,
    pub(super) updated_replicas: i32,
    pub(super) available_replicas: i32,
    // Deployment
    pub(super) conditions: Option<Vec<DeploymentCondition>>,
    // StatefulSet
    pub(super) current_revision: String,
    pub update_revision: String,
}

impl WorkloadObject {
    /// Reads an untyped object; `data` holds its `spec` and `status`. Either counts as empty if it
    /// does not have the shape of a workload's.
    pub fn from_parts(kind: WorkloadKind, metadata: ObjectMeta, data: &Value) -> Self {
        let spec = Spec::deserialize(&data["spec"]).unwrap_or_default();
        let status = WorkloadStatus::deserialize(&data["status"]).unwrap_or_default();
        Self { kind, metadata, spec, status, template_hash: hash_template(data["spec"].clone()) }
    }

    /// The containers of its pod template, init containers first.
    pub fn containers(&self) -> Vec<LiveContainer> {
        self.spec.pod().map(TemplatePodSpec::containers).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    const SPEC: &str = r#"{"replicas":1,"template":{"metadata":{"labels":{}},
        "spec":{"initContainers":[{"name":"a","image":"a:1"}],
        "containers":[{"name":"b","image":"b:1","env":[{"name":"MODE","value":"x"}]}]}}}"#;

    fn hash(spec: &str) -> String {
        let object: WorkloadObject =
            serde_json::from_str(&format!(r#"{{"spec":{spec}}}"#)).unwrap();
        object.template_hash.unwrap()
    }

    #[rstest]
    #[case::images(":1\"", ":2\"", false)]
    #[case::replicas(r#""replicas":1"#, r#""replicas":2"#, false)]
    #[case::order_of_keys(r#""name":"MODE","value":"x""#, r#""value":"x","name":"MODE""#, false)]
    #[case::restart(
        r#""labels""#,
        r#""annotations":{"kubectl.kubernetes.io/restartedAt":"x"},"labels""#,
        false
    )]
    #[case::annotation(r#""labels""#, r#""annotations":{"checksum":"x"},"labels""#, true)]
    #[case::a_field_that_belay_skips(r#""value":"x""#, r#""value":"y""#, true)]
    fn the_hash_covers_the_pod_template_without_its_images(
        #[case] old: &str,
        #[case] new: &str,
        #[case] changes: bool,
    ) {
        assert!(SPEC.contains(old));
        assert_eq!(hash(&SPEC.replace(old, new)) != hash(SPEC), changes);
    }
}
