//! Reads live objects from a file that `kubectl get` wrote.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use belay_api::AnnotationPrefix;
use belay_connect::file;
use serde_json::Value;
use tower::BoxError;

use super::{LiveWorkload, WorkloadKey, live};
use crate::scan::WorkloadKind;

/// The contents of the file.
pub(crate) struct SavedObjects {
    pub(crate) workloads: BTreeMap<WorkloadKey, LiveWorkload>,
    /// All objects, including the workloads.
    pub(crate) objects: Vec<Value>,
}

#[derive(Debug, thiserror::Error)]
#[error(
    "read the live objects from {}: {cause}; write the file with `kubectl get \
     deployments,statefulsets,daemonsets,cronjobs -n NAMESPACE -o yaml --show-managed-fields`",
    path.display()
)]
pub(crate) struct SavedFileError {
    path: PathBuf,
    cause: BoxError,
}

pub(crate) fn read_saved(
    path: &Path,
    prefix: &AnnotationPrefix,
) -> Result<SavedObjects, SavedFileError> {
    read(path, prefix).map_err(|cause| SavedFileError { path: path.to_owned(), cause })
}

fn read(path: &Path, prefix: &AnnotationPrefix) -> Result<SavedObjects, BoxError> {
    let mut workloads = BTreeMap::new();
    let objects = file::parse_objects(&file::read(path)?)?;
    for object in &objects {
        let Some(key) = workload_key(object)? else { continue };
        // Without managedFields, every image would appear to belong to the chart.
        if object["metadata"]["managedFields"].as_array().is_none_or(Vec::is_empty) {
            return Err(format!("{key} has no managedFields").into());
        }

        let workload = live::parse(&key, &serde_json::to_vec(object)?, prefix)
            .map_err(|why| format!("{key}: {why}"))?;
        if workloads.insert(key.clone(), workload).is_some() {
            return Err(format!("{key} is there twice").into());
        }
    }
    Ok(SavedObjects { workloads, objects })
}

/// Identifies an object, if it is a workload.
fn workload_key(object: &Value) -> Result<Option<WorkloadKey>, BoxError> {
    let api_version = required_text(object, "/apiVersion")?;
    let kind = required_text(object, "/kind")?;
    let Some(kind) = WorkloadKind::from_type_meta(api_version, kind) else { return Ok(None) };

    let namespace = required_text(object, "/metadata/namespace")?;
    let name = required_text(object, "/metadata/name")?;
    Ok(Some(WorkloadKey::new(kind, namespace, name)))
}

fn required_text<'o>(object: &'o Value, pointer: &str) -> Result<&'o str, BoxError> {
    match object.pointer(pointer).and_then(Value::as_str) {
        Some(text) => Ok(text),
        None => Err(format!("an object has no {}", pointer[1..].replace('/', ".")).into()),
    }
}
