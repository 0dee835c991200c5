//! Reads live objects from a file that `kubectl get` wrote.

use std::{collections::BTreeMap, path::Path};

use belay_api::AnnotationPrefix;
use belay_connect::file;
use serde_json::Value;
use tower::BoxError;

use super::{Found, ObjectKey, live};
use crate::scan::WorkloadKind;

/// The workloads in a file, and all objects in it.
type Saved = (BTreeMap<ObjectKey, Found>, Vec<Value>);

pub(crate) fn read_saved(path: &Path, prefix: &AnnotationPrefix) -> Result<Saved, String> {
    workloads(path, prefix).map_err(|why| {
        format!(
            "read the live objects from {}: {why}; write the file with `kubectl get \
             deployments,statefulsets,daemonsets,cronjobs -n NAMESPACE -o yaml --show-managed-fields`",
            path.display()
        )
    })
}

fn workloads(path: &Path, prefix: &AnnotationPrefix) -> Result<Saved, BoxError> {
    let mut workloads = BTreeMap::new();
    let objects = file::objects(&file::read(path)?)?;
    for object in &objects {
        let Some(key) = key(object)? else { continue };
        // Without managedFields, every image would appear to belong to the chart.
        if object["metadata"]["managedFields"].as_array().is_none_or(Vec::is_empty) {
            return Err(format!("{key} has no managedFields").into());
        }
        let found = live::parse(&key, &serde_json::to_vec(object)?, prefix)
            .map_err(|why| format!("{key}: {why}"))?;
        if workloads.insert(key.clone(), found).is_some() {
            return Err(format!("{key} is there twice").into());
        }
    }
    Ok((workloads, objects))
}

/// Returns `None` if the object is not a workload.
fn key(object: &Value) -> Result<Option<ObjectKey>, String> {
    let field = |path: &str| {
        let missing = || format!("an object has no {}", path[1..].replace('/', "."));
        object.pointer(path).and_then(Value::as_str).ok_or_else(missing)
    };
    let Some(kind) = WorkloadKind::of(field("/apiVersion")?, field("/kind")?) else {
        return Ok(None);
    };
    Ok(Some(ObjectKey::new(kind, field("/metadata/namespace")?, field("/metadata/name")?)))
}
