//! Loads objects from files, standard input or the API server.

use std::path::Path;

use belay_api::ReleaseTarget;
use belay_connect::file::{self, FileError};
use belay_ownership::Answer;
use belay_render_rules::replicas::Autoscaler;
use serde_json::{Value, json};

use super::{OwnedObject, args::OwnersArgs, discover, field::is_unowned_replicas};
use crate::{
    Error, Session,
    error::Class,
    read::{
        api::{kind_of, resource},
        helm_release::Autoscalers,
    },
};

/// Loads all objects that the command line names.
pub(super) async fn subjects(
    args: &OwnersArgs,
    session: &mut Session<'_>,
) -> Result<Vec<OwnedObject>, Error> {
    let prefix = session.global.annotation_prefix.clone();
    if args.filename.is_empty() {
        let (value, recorded_prefix) = live(&args.object, session).await?;
        let prefix = prefix.or(recorded_prefix).unwrap_or_default();
        return Ok(vec![OwnedObject::new(value, true, prefix)?]);
    }

    let mut subjects = Vec::new();
    for file in &args.filename {
        let unreadable = |error| Error::other(format!("read {}: {error}", file.display()));
        for value in objects(file, session).map_err(unreadable)? {
            subjects.push(OwnedObject::new(value, false, prefix.clone().unwrap_or_default())?);
        }
    }
    Ok(subjects)
}

/// Finds the autoscaler that sets replicas which have no owner.
///
/// The API server records a write to `/scale` only if the replicas already had an owner. So the
/// autoscaler of a chart that leaves them out never appears in `managedFields`.
pub(super) async fn unrecorded_autoscaler(
    subject: &OwnedObject,
    answers: &[Answer<'_>],
    session: &mut Session<'_>,
) -> Option<Autoscaler> {
    let is_workload = subject.is_live && subject.text("/apiVersion").starts_with("apps/");
    if !is_workload || !answers.iter().any(is_unowned_replicas) {
        return None;
    }

    let cluster = session.cluster().ok()?;
    let [namespace, kind, name] =
        ["/metadata/namespace", "/kind", "/metadata/name"].map(|pointer| subject.text(pointer));
    cluster.autoscaler(namespace, kind, name, &Autoscalers::default()).await?.ok()?
}

fn objects(path: &Path, session: &mut Session<'_>) -> Result<Vec<Value>, FileError> {
    let bytes = if path == Path::new("-") {
        session.out.read_stdin(file::MAX_BYTES)?
    } else {
        file::read(path)?
    };
    let objects = file::objects(&bytes)?;
    if objects.is_empty() {
        return Err(FileError::Empty);
    }
    Ok(objects)
}

/// Gets a live object, and the annotation prefix from its ReleaseTarget.
async fn live(
    words: &[String],
    session: &mut Session<'_>,
) -> Result<(Value, Option<belay_api::AnnotationPrefix>), Error> {
    let (given_kind, name) = match words {
        [] => {
            return Err(Error::usage("name an object: NAME, KIND/NAME, or a file with -f")
                .hint("kubectl release owners web --path image"));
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
    let target = match given_kind {
        Some(_) => None,
        None => {
            cluster.get(&kind_of::<ReleaseTarget>(), Some(namespace), name).await.ok().flatten()
        }
    };
    let status = |pointer: &str| target.as_ref()?.data.pointer(pointer)?.as_str();
    let workload = status("/status/workload/kind").zip(status("/status/workload/name"));
    let (kind, name) = workload.unwrap_or(("Deployment", name));
    let kind = discover(&cluster, given_kind.unwrap_or(&kind.to_ascii_lowercase())).await?;

    let scope = if kind.namespaced { Some(namespace) } else { None };
    let object = cluster.get(&kind.resource, scope, name).await?;
    let object = object.ok_or_else(|| {
        let message = format!("{} \"{name}\" not found", resource(&kind.resource));
        let error = Error::new(Class::NotFound, message).reason("NotFound");
        match given_kind {
            Some(_) => error,
            None => error.hint("for another kind: kubectl release owners KIND/NAME"),
        }
    })?;
    Ok((json!(object), status("/status/annotationPrefix").and_then(|text| text.parse().ok())))
}
