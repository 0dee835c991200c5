//! Where the objects come from: files, standard input, or the API server.

use std::path::Path;

use belay_api::ReleaseTarget;
use belay_connect::file::{self, FileError};
use serde_json::Value;

use super::{Subject, discover};
use crate::{
    Cluster, Error, Session,
    cli::owners::OwnersArgs,
    error::Class,
    read::api::{kind_of, resource},
};

/// All objects that the command line names.
pub(super) async fn subjects(
    args: &OwnersArgs,
    session: &mut Session<'_>,
) -> Result<Vec<Subject>, Error> {
    let prefix = session.global.annotation_prefix.clone();
    if args.filename.is_empty() {
        let (value, told) = live(&args.object, session).await?;
        let prefix = prefix.or(told).unwrap_or_default();
        return Ok(vec![Subject::new(value, true, prefix)?]);
    }
    let mut subjects = Vec::new();
    for file in &args.filename {
        let unreadable = |error| Error::other(format!("read {}: {error}", file.display()));
        for value in objects(file, session).map_err(unreadable)? {
            subjects.push(Subject::new(value, false, prefix.clone().unwrap_or_default())?);
        }
    }
    Ok(subjects)
}

fn objects(path: &Path, session: &mut Session<'_>) -> Result<Vec<Value>, FileError> {
    let bytes = if path == Path::new("-") {
        session.out.read_stdin(file::MAX_BYTES)?
    } else {
        file::read(path)?
    };
    Some(file::objects(&bytes)?).filter(|found| !found.is_empty()).ok_or(FileError::Empty)
}

/// One object of the API server, and the prefix that its ReleaseTarget tells.
async fn live(
    words: &[String],
    session: &mut Session<'_>,
) -> Result<(Value, Option<belay_api::AnnotationPrefix>), Error> {
    let (word, name) = match words {
        [] => {
            return Err(Error::usage("name an object: NAME, KIND/NAME, or a file with -f")
                .hint("kubectl release owners web --path image"));
        }
        [one] => match one.split_once('/') {
            Some((kind, name)) => (Some(kind), name),
            None => (None, one.as_str()),
        },
        [kind, name, ..] => (Some(kind.as_str()), name.as_str()),
    };
    let cluster = session.cluster()?;
    let namespace = cluster.namespace.as_str();
    let kind = if let Some(word) = word {
        discover(&cluster, word).await?
    } else {
        let target = cluster.get(&kind_of::<ReleaseTarget>(), Some(namespace), name).await;
        // Without Belay, or the right to read its kinds, a bare name is that of a Deployment.
        let target = target.ok().flatten();
        let status = |at: &str| {
            let text = target.as_ref()?.data.pointer(at)?.as_str()?;
            Some(text.to_owned())
        };
        let told = status("/status/annotationPrefix").and_then(|text| text.parse().ok());
        let kind = status("/status/workload/kind").zip(status("/status/workload/name"));
        return found(&cluster, kind, namespace, name).await.map(|value| (value, told));
    };
    let namespace = kind.namespaced.then_some(namespace);
    let object = cluster.get(&kind.resource, namespace, name).await?;
    let object = object.ok_or_else(|| missing(&resource(&kind.resource), name))?;
    Ok((to_value(&object)?, None))
}

/// The workload of a target, or the Deployment of that name.
async fn found(
    cluster: &Cluster,
    workload: Option<(String, String)>,
    namespace: &str,
    name: &str,
) -> Result<Value, Error> {
    let (kind, name) = workload.unwrap_or_else(|| ("Deployment".to_owned(), name.to_owned()));
    let kind = discover(cluster, &kind.to_ascii_lowercase()).await?;
    let object = cluster.get(&kind.resource, Some(namespace), &name).await?;
    let object = object.ok_or_else(|| {
        missing(&resource(&kind.resource), &name)
            .hint("for another kind: kubectl release owners KIND/NAME")
    })?;
    to_value(&object)
}

fn missing(resource: &str, name: &str) -> Error {
    Error::new(Class::NotFound, format!("{resource} \"{name}\" not found")).reason("NotFound")
}

fn to_value(object: &kube::api::DynamicObject) -> Result<Value, Error> {
    serde_json::to_value(object).map_err(|error| Error::other(format!("read the object: {error}")))
}
