//! The objects at the end of a run.

use std::{collections::BTreeMap, fmt::Write as _};

use anyhow::Result;
use kube::{ResourceExt as _, api::ListParams};
use serde_json::{Map, Value, json};

use super::{
    normalize::Names,
    scene::Scene,
    timeline::{Kind, version},
};

/// The objects of a namespace, without the values that differ between runs.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct FinalObjects(BTreeMap<String, Value>);

/// The kind, name and resourceVersion of each object.
pub(super) type Versions = Vec<(Kind, String, u64)>;

impl FinalObjects {
    pub(super) async fn of(scene: &Scene) -> Result<(Self, Versions)> {
        let names = scene.names();
        let mut objects = BTreeMap::new();
        let mut versions = Vec::new();
        for kind in Kind::ALL {
            let api = kind.api(scene.bed.client.clone(), &scene.bed.namespace);
            for object in api.list(&ListParams::default()).await? {
                versions.push((kind, object.name_any(), version(&object)?));
                let key = format!("{}/{}", kind.plural(), object.name_any());
                objects.insert(key, normalized(kind, &serde_json::to_value(&object)?, names));
            }
        }
        Ok((Self(objects), versions))
    }

    /// One line for each difference from the expected objects.
    pub(super) fn differences(&self, expected: &Self) -> String {
        let mut lines = String::new();
        let keys = self.0.keys().chain(expected.0.keys().filter(|key| !self.0.contains_key(*key)));
        for key in keys {
            let missing = Value::Null;
            let actual = self.0.get(key).unwrap_or(&missing);
            let wanted = expected.0.get(key).unwrap_or(&missing);
            compare(&mut lines, key, actual, wanted);
        }
        lines
    }
}

fn compare(lines: &mut String, path: &str, actual: &Value, wanted: &Value) {
    match (actual, wanted) {
        (Value::Object(actual), Value::Object(wanted)) => {
            let keys = actual.keys().chain(wanted.keys().filter(|key| !actual.contains_key(*key)));
            for key in keys {
                let part =
                    |fields: &Map<String, Value>| fields.get(key).cloned().unwrap_or_default();
                compare(lines, &format!("{path}.{key}"), &part(actual), &part(wanted));
            }
        }
        (Value::Array(actual), Value::Array(wanted)) if actual.len() == wanted.len() => {
            for (index, (actual, wanted)) in actual.iter().zip(wanted).enumerate() {
                compare(lines, &format!("{path}[{index}]"), actual, wanted);
            }
        }
        _ if actual == wanted => {}
        _ => {
            let _ = writeln!(lines, "  {path}: {actual}, not {wanted}");
        }
    }
}

/// The parts of an object that a crash must not change, without the values that differ between
/// runs.
fn normalized(kind: Kind, object: &Value, names: &Names) -> Value {
    let mut metadata = object["metadata"].clone();
    // The operator notes the template when it is idle, and a version can fail before that.
    if matches!(kind, Kind::Release) && !has_been_healthy(object) {
        forget_annotation(&mut metadata, "belay.dev/healthy-template");
    }

    let mut parts = Map::new();
    for field in ["annotations", "labels", "finalizers"] {
        parts.insert(field.to_owned(), names.value(&metadata[field]));
    }
    let owners = metadata["ownerReferences"].as_array().into_iter().flatten();
    parts.insert("owners".to_owned(), owners.map(|owner| names.value(owner)).collect());
    parts.insert("managers".to_owned(), managers(kind, &metadata));

    for field in ["config", "spec", "status"] {
        // The status that other controllers write is not under test.
        if field != "status" || !matches!(kind, Kind::Deployment | Kind::ScaledObject) {
            let mut value = names.value(&object[field]);
            if let Some(conditions) = value["conditions"].as_array_mut() {
                conditions
                    .sort_by_key(|condition| condition["type"].as_str().map(ToOwned::to_owned));
            }
            parts.insert(field.to_owned(), value);
        }
    }
    Value::Object(parts)
}

fn has_been_healthy(release: &Value) -> bool {
    let mut activations = release["status"]["activations"].as_array().into_iter().flatten();
    activations.any(|activation| activation["verdict"] == "Healthy")
}

/// Leaves the metadata as it would be if the annotation had never been set.
fn forget_annotation(metadata: &mut Value, key: &str) {
    let Some(annotations) = metadata["annotations"].as_object_mut() else { return };
    annotations.remove(key);
    if annotations.is_empty() {
        metadata["annotations"] = Value::Null;
    }
}

/// The field managers, and for server-side apply also the fields that they own.
fn managers(kind: Kind, metadata: &Value) -> Value {
    let entries = metadata["managedFields"].as_array().into_iter().flatten();
    let entries = entries.map(|entry| {
        let text = |key: &str| entry[key].as_str().unwrap_or_default();
        let manager = format!("{}/{}/{}", text("manager"), text("operation"), text("subresource"));
        let fields =
            if text("operation") == "Apply" { entry["fieldsV1"].clone() } else { json!({}) };
        (manager, fields)
    });
    let mut entries: BTreeMap<String, Value> = entries.collect();

    if matches!(kind, Kind::Release) {
        // Kubernetes 1.34 has this entry only if the block was written after the last status, and
        // that depends on when GitHub answers.
        entries.remove("belay-operator-status/Update/");
    }
    json!(entries)
}
