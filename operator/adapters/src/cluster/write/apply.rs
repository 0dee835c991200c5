//! The writes to a workload: a server-side apply of images and the `release` annotation, and a
//! patch of Belay's other annotations.

use std::collections::{BTreeMap, BTreeSet};

use belay_api::{annotations::AnnotationKey, limits};
use belay_connect::error_chain;
use belay_engine::{
    observed::{Refusal, WorkloadFacts},
    plan::{Intent, Precondition},
    workload::{WorkloadKind, WorkloadObject},
};
use belay_ownership::{
    Difference, Element, FieldPath, Identity, Ownership,
    conflict::{FIELD_MANAGER_CONFLICT, ReportedConflict},
};
use kube::{
    api::{Patch, PatchParams},
    core::Status,
};
use serde_json::{Map, Value, json};

use super::{Done, Place, Writer};
use crate::cluster::{
    Class, WriteError,
    send::{causes, workload_path},
};

/// Longer messages from the API server are truncated.
const MAX_MESSAGE: usize = 2500;

impl Writer {
    /// Sends an apply through admission without storing it.
    ///
    /// # Errors
    /// Why it was refused. A request that got no answer is [`Refusal::Failed`].
    pub async fn dry_run(&self, place: Place<'_>, intent: &Intent) -> Result<(), Refusal> {
        match self.apply(place, intent, true).await {
            Ok(Done::Refused(cause)) => Err(cause),
            Ok(_) => Ok(()),
            Err(error) => {
                Err(Refusal::Failed { message: limits::clip(&error_chain(&error), MAX_MESSAGE) })
            }
        }
    }

    /// Sets or removes annotations of a workload. It uses another field manager than
    /// [`Writer::apply`], so that the manager of the images owns nothing else.
    pub(super) async fn annotate_workload(
        &self,
        place: Place<'_>,
        kind: &str,
        name: &str,
        from: &Precondition,
        annotations: &BTreeMap<String, Option<String>>,
    ) -> Result<Done, WriteError> {
        let attempt = format!("annotate {kind} {}/{name}", place.namespace);
        let kind = kind.parse().map_err(|error| WriteError::unsendable(&attempt, error))?;

        let patch = json!({ "metadata": {
            "uid": from.uid, "resourceVersion": from.resource_version, "annotations": annotations,
        }});
        let field_manager = Some("belay".to_owned());
        let params = PatchParams { field_manager, ..PatchParams::default() };
        let request =
            workload_path(kind, place.namespace).patch(name, &params, &Patch::Merge(&patch));

        let workload = self.sender.send::<WorkloadObject>(&attempt, request).await?;
        Ok(Done::Annotated(Box::new(workload)))
    }

    /// Applies the images and the `release` annotation of `intent`.
    pub(super) async fn apply(
        &self,
        place: Place<'_>,
        intent: &Intent,
        dry_run: bool,
    ) -> Result<Done, WriteError> {
        let Some(workload) = place.workload else {
            let attempt = format!("apply images in {}", place.namespace);
            return Err(WriteError::unsendable(&attempt, "there is no workload"));
        };

        let action = if dry_run { "send a dry run of the images" } else { "apply images" };
        let attempt =
            format!("{action} to {} {}/{}", workload.kind, place.namespace, workload.name);
        let kind: WorkloadKind =
            workload.kind.parse().map_err(|error| WriteError::unsendable(&attempt, error))?;

        let release_key = self.settings.prefix.key(AnnotationKey::Release);
        let body = apply_body(place.namespace, kind, workload, intent, &release_key);
        let params = PatchParams::apply(&self.settings.field_manager).validation_strict();
        let params = PatchParams { force: intent.force, dry_run, ..params };
        let path = workload_path(kind, place.namespace);
        let request = path.patch(&workload.name, &params, &Patch::Apply(&body));

        match self.sender.send::<WorkloadObject>(&attempt, request).await {
            Ok(workload) => {
                let manager = &self.settings.field_manager;
                let surprise = unexpected_ownership(&workload, intent, &release_key, manager);
                Ok(Done::Applied { workload: Box::new(workload), surprise })
            }
            Err(error) if error.status().is_some_and(would_create) => Err(error.into_conflict()),
            Err(error) => refused(error),
        }
    }
}

/// Builds the apply body, with only the fields that Belay owns. The uid guards against a recreated
/// workload of the same name, and the resourceVersion against changes since the plan was made.
fn apply_body(
    namespace: &str,
    kind: WorkloadKind,
    workload: &WorkloadFacts,
    intent: &Intent,
    release_key: &str,
) -> Value {
    let mut pod = Map::new();
    for (list, is_init) in [("initContainers", true), ("containers", false)] {
        let items: Vec<Value> = intent
            .images
            .iter()
            .filter(|image| image.container.is_init == is_init)
            .map(|image| json!({ "name": image.container.name, "image": image.image }))
            .collect();
        // Applying an empty list would take ownership of the list itself.
        if !items.is_empty() {
            pod.insert(list.to_owned(), Value::Array(items));
        }
    }

    let mut body = kind.with_pod_spec(pod.into());
    body["apiVersion"] = json!(workload.api_version);
    body["kind"] = json!(workload.kind);
    body["metadata"] = json!({
        "name": workload.name,
        "namespace": namespace,
        "uid": intent.from.uid,
        "resourceVersion": intent.from.resource_version,
        "annotations": { release_key: intent.release },
    });
    body
}

/// Turns a field conflict or a denial into a result that the next plan can use. Other errors stay
/// errors.
pub(super) fn refused(error: WriteError) -> Result<Done, WriteError> {
    let Some(status) = error.status() else { return Err(error) };
    let managers = conflicting_managers(status);
    if !managers.is_empty() {
        Ok(Done::Refused(Refusal::Conflict { managers }))
    } else if matches!(error.class(), Class::Denied | Class::Invalid) {
        Ok(Done::Refused(Refusal::Denied { message: limits::clip(&status.message, MAX_MESSAGE) }))
    } else {
        Err(error)
    }
}

/// Whether the apply failed because the object is gone. It would have to be created, which the
/// operator is not permitted to do.
pub(super) fn would_create(status: &Status) -> bool {
    status.code == 403 && status.message.contains(" cannot create resource ")
}

/// Returns the managers that an unforced apply conflicts with. A stale resourceVersion gives none.
fn conflicting_managers(status: &Status) -> Vec<String> {
    let conflicts = causes(status).iter().filter(|cause| cause.reason == FIELD_MANAGER_CONFLICT);
    let managers: BTreeSet<String> = conflicts
        .map(|cause| {
            match ReportedConflict::of_cause(&cause.reason, &cause.message, &cause.field) {
                Some(conflict) => conflict.manager,
                // The message has an unknown format, so treat it as a manager that is not ours.
                None => limits::clip(&cause.message, MAX_MESSAGE),
            }
        })
        .collect();
    managers.into_iter().collect()
}

/// Describes how our manager's `managedFields` entry differs from the applied fields. Extra fields
/// would be removed by the next apply, and missing ones are not owned by Belay.
fn unexpected_ownership(
    workload: &WorkloadObject,
    intent: &Intent,
    release_key: &str,
    manager: &str,
) -> Option<String> {
    let entries = workload.metadata.managed_fields.as_deref().unwrap_or_default();
    let ownership = Ownership::decode(entries);

    let containers = intent.images.iter().flat_map(|image| {
        let container = workload.kind.container_path(&image.container);
        let field = |name| container.clone().join(Element::field(name));
        [field("name"), field("image"), container]
    });
    let annotation = FieldPath::of_fields(["metadata", "annotations", release_key]);
    let applied: Vec<_> = containers.chain([annotation]).collect();

    let Some(entry) = ownership.entry(&Identity::applier(manager)) else {
        let undecodable = ownership.undecodable().iter().find(|entry| entry.manager == manager);
        return Some(match undecodable {
            Some(entry) => format!("the entry of {manager} cannot be read: {}", entry.problem),
            None => format!("there is no entry of {manager} in managedFields"),
        });
    };

    let Difference { missing, extra } = entry.compare(&applied);
    let mut differences = Vec::new();
    for (verb, paths) in [("also holds", extra), ("does not hold", missing)] {
        if !paths.is_empty() {
            differences.push(format!("{verb} {}", join_paths(&paths)));
        }
    }
    if differences.is_empty() {
        return None;
    }
    Some(limits::clip(&format!("{manager} {}", differences.join(" and ")), MAX_MESSAGE))
}

fn join_paths(paths: &[FieldPath]) -> String {
    paths.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}
