//! Reads live objects from a file that `kubectl get` wrote.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use belay_api::AnnotationPrefix;
use belay_connect::file;
use serde_json::Value;
use tower::BoxError;

use super::{LiveWorkload, ObjectKey, live};
use crate::scan::WorkloadKind;

/// The contents of the file.
pub(crate) struct SavedObjects {
    pub(crate) workloads: BTreeMap<ObjectKey, LiveWorkload>,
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
    let objects = file::objects(&file::read(path)?)?;
    for object in &objects {
        let Some(key) = key(object)? else { continue };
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

/// Returns `None` if the object is not a workload.
fn key(object: &Value) -> Result<Option<ObjectKey>, BoxError> {
    let field = |path: &str| {
        let missing = || format!("an object has no {}", path[1..].replace('/', "."));
        object.pointer(path).and_then(Value::as_str).ok_or_else(missing)
    };
    let Some(kind) = WorkloadKind::of(field("/apiVersion")?, field("/kind")?) else {
        return Ok(None);
    };
    Ok(Some(ObjectKey::new(kind, field("/metadata/namespace")?, field("/metadata/name")?)))
}
