//! Reads live objects from a file that `kubectl get` wrote.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use belay_api::AnnotationPrefix;
use belay_connect::file::{self, FileError};
use serde_json::Value;

use super::{LiveWorkload, WorkloadKey, error::InvalidResponse, live};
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
    cause: Box<FileProblem>,
}

/// What is wrong with the file, as part of a sentence.
#[derive(Debug, thiserror::Error)]
enum FileProblem {
    #[error(transparent)]
    Unreadable(#[from] FileError),
    #[error(transparent)]
    Json(#[from] serde_json::Error),
    #[error("an object has no {0}")]
    MissingField(&'static str),
    #[error("{0} has no managedFields")]
    NoManagedFields(WorkloadKey),
    #[error("{key}: {why}")]
    InvalidWorkload { key: WorkloadKey, why: Box<InvalidResponse> },
    #[error("{0} is there twice")]
    Duplicate(WorkloadKey),
}

pub(crate) fn read_saved(
    path: &Path,
    prefix: &AnnotationPrefix,
) -> Result<SavedObjects, SavedFileError> {
    read(path, prefix)
        .map_err(|cause| SavedFileError { path: path.to_owned(), cause: Box::new(cause) })
}

fn read(path: &Path, prefix: &AnnotationPrefix) -> Result<SavedObjects, FileProblem> {
    let mut workloads = BTreeMap::new();
    let objects = file::parse_objects(&file::read(path)?)?;
    for object in &objects {
        let Some(key) = workload_key(object)? else { continue };
        // Without managedFields, every image would appear to belong to the chart.
        if object["metadata"]["managedFields"].as_array().is_none_or(Vec::is_empty) {
            return Err(FileProblem::NoManagedFields(key));
        }

        let workload = live::parse(&key, &serde_json::to_vec(object)?, prefix)
            .map_err(|why| FileProblem::InvalidWorkload { key: key.clone(), why: Box::new(why) })?;
        if workloads.insert(key.clone(), workload).is_some() {
            return Err(FileProblem::Duplicate(key));
        }
    }
    Ok(SavedObjects { workloads, objects })
}

/// Identifies an object, if it is a workload.
fn workload_key(object: &Value) -> Result<Option<WorkloadKey>, FileProblem> {
    let api_version = required_text(object, "apiVersion")?;
    let kind = required_text(object, "kind")?;
    let Some(kind) = WorkloadKind::from_type_meta(api_version, kind) else { return Ok(None) };

    let namespace = required_text(object, "metadata.namespace")?;
    let name = required_text(object, "metadata.name")?;
    Ok(Some(WorkloadKey::new(kind, namespace, name)))
}

/// Returns the string at a path whose fields are separated by dots.
fn required_text<'o>(object: &'o Value, path: &'static str) -> Result<&'o str, FileProblem> {
    let value = path.split('.').fold(object, |value, field| &value[field]);
    value.as_str().ok_or(FileProblem::MissingField(path))
}
