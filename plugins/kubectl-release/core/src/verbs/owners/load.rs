//! Loads objects from files, standard input or the API server.

use std::path::Path;

use belay_api::{AnnotationPrefix, ReleaseTarget};
use belay_connect::file::{self, FileError};
use belay_ownership::Answer;
use belay_render_rules::replicas::Autoscaler;
use serde_json::{Value, json};

use super::{
    args::OwnersArgs,
    discover::discover,
    field::is_unowned_replicas,
    object::{ObjectSource, OwnedObject},
};
use crate::{
    Error, Session,
    read::{
        api::{api_resource, resource_name},
        autoscalers::AutoscalerCache,
    },
};

/// Loads all objects that the command line names.
pub(super) async fn load_objects(
    args: &OwnersArgs,
    session: &mut Session<'_>,
) -> Result<Vec<OwnedObject>, Error> {
    if args.filename.is_empty() {
        return Ok(vec![load_live(&args.object, session).await?]);
    }

    let prefix = session.global.annotation_prefix.clone().unwrap_or_default();
    let mut objects = Vec::new();
    for file in &args.filename {
        let values = read_file(file, session)
            .map_err(|error| Error::other(format!("read {}: {error}", file.display())))?;
        for value in values {
            objects.push(OwnedObject::new(value, ObjectSource::File, prefix.clone())?);
        }
    }
    Ok(objects)
}

/// Finds the autoscaler that sets replicas which have no owner.
///
/// The API server records a write to `/scale` only if the replicas already had an owner. So the
/// autoscaler of a chart that leaves them out never appears in `managedFields`.
pub(super) async fn find_unrecorded_autoscaler(
    object: &OwnedObject,
    answers: &[Answer<'_>],
    session: &mut Session<'_>,
) -> Option<Autoscaler> {
    let is_workload = object.source == ObjectSource::ApiServer
        && object.text_at("/apiVersion").starts_with("apps/");
    if !is_workload || !answers.iter().any(is_unowned_replicas) {
        return None;
    }

    let cluster = session.cluster().ok()?;
    let namespace = object.text_at("/metadata/namespace");
    let kind = object.text_at("/kind");
    let name = object.text_at("/metadata/name");

    // The autoscaler only improves a message, so a failed search counts as having found none.
    let cache = AutoscalerCache::default();
    let search = cluster.find_autoscaler(namespace, kind, name, &cache).await?;
    search.unwrap_or_default()
}

fn read_file(path: &Path, session: &mut Session<'_>) -> Result<Vec<Value>, FileError> {
    let bytes = if path == Path::new("-") {
        session.out.read_stdin(file::MAX_BYTES)?
    } else {
        file::read(path)?
    };
    let objects = file::parse_objects(&bytes)?;
    if objects.is_empty() {
        return Err(FileError::Empty);
    }
    Ok(objects)
}

/// Gets the object that the words name. A bare name stands for the workload of that target.
async fn load_live(words: &[String], session: &mut Session<'_>) -> Result<OwnedObject, Error> {
    let (given_kind, name) = match words {
        [] => {
            return Err(Error::usage("name an object: NAME, KIND/NAME, or a file with -f")
                .with_hint("for example: web --path image"));
        }
        [argument] => match argument.split_once('/') {
            Some((kind, name)) => (Some(kind), name),
            None => (None, argument.as_str()),
        },
        [kind, name, ..] => (Some(kind.as_str()), name.as_str()),
    };

    let cluster = session.cluster()?;
    let namespace = cluster.namespace.as_str();
    // If there is no readable ReleaseTarget, a bare name means a Deployment.
    let target = if given_kind.is_none() {
        let read = cluster.get(&api_resource::<ReleaseTarget>(), Some(namespace), name).await;
        read.unwrap_or_default()
    } else {
        None
    };
    let target_field = |pointer: &str| target.as_ref()?.data.pointer(pointer)?.as_str();
    let recorded_kind = target_field("/status/workload/kind");
    let recorded_name = target_field("/status/workload/name");
    let (kind, name) = match (recorded_kind, recorded_name) {
        (Some(kind), Some(name)) => (kind, name),
        _ => ("Deployment", name),
    };
    let kind = discover(&cluster, given_kind.unwrap_or(&kind.to_ascii_lowercase())).await?;

    let scope = if kind.is_namespaced { Some(namespace) } else { None };
    let Some(object) = cluster.get(&kind.resource, scope, name).await? else {
        let message = format!("{} \"{name}\" not found", resource_name(&kind.resource));
        let error = Error::missing_object(message);
        return Err(match given_kind {
            Some(_) => error,
            None => error.with_hint("name an object of another kind as KIND/NAME"),
        });
    };

    let recorded_prefix: Option<AnnotationPrefix> =
        target_field("/status/annotationPrefix").and_then(|text| text.parse().ok());
    let prefix = session.global.annotation_prefix.clone().or(recorded_prefix).unwrap_or_default();
    OwnedObject::new(json!(object), ObjectSource::ApiServer, prefix)
}
