//! Turns kubectl's spellings of an object, such as `deployment/web`, into the names that the verbs
//! take.

use belay_api::{ReleaseTarget, TargetName};
use belay_engine::workload::WorkloadKind;
use kube::ResourceExt as _;

use crate::{
    Error, Session,
    cli::Verb,
    error::Class,
    read::{
        api::{kind_of, workload_resource},
        fleet::workload_of,
    },
};

/// What a name with a slash stands for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum NamedKind {
    Target,
    Release,
    Workload(WorkloadKind),
}

/// Splits `deployment/web` into kind and name. Returns `None` if the text does not begin with a
/// kind that Belay knows, because a tag may have slashes too.
fn split(text: &str) -> Option<(NamedKind, &str)> {
    let (resource, name) = text.split_once('/')?;
    let word = resource.split('.').next()?.to_ascii_lowercase();
    let kind = match word.as_str() {
        "releasetarget" | "releasetargets" | "rt" => NamedKind::Target,
        // `release/1.2` is a common tag.
        "release" | "releases" if resource.contains('.') => NamedKind::Release,
        "deploy" => NamedKind::Workload(WorkloadKind::Deployment),
        "sts" => NamedKind::Workload(WorkloadKind::StatefulSet),
        "cj" => NamedKind::Workload(WorkloadKind::CronJob),
        word => {
            let is_named = |kind: &WorkloadKind| [kind.singular(), kind.plural()].contains(&word);
            NamedKind::Workload(WorkloadKind::ALL.into_iter().find(is_named)?)
        }
    };
    Some((kind, name))
}

/// Replaces each name in the arguments with that of its target or Release.
pub async fn resolve(verb: &mut Verb, session: &mut Session<'_>) -> Result<(), Error> {
    let release = |text: &str| match split(text) {
        Some((NamedKind::Release, name)) => name.to_owned(),
        _ => text.to_owned(),
    };
    let (names, tag): (Vec<&mut String>, Option<&String>) = match verb {
        Verb::Status(args) => (args.name.iter_mut().chain(&mut args.others).collect(), None),
        Verb::History(args) => {
            let pair = |text: &str| text.split(',').map(release).collect::<Vec<_>>().join(",");
            args.diff = args.diff.as_deref().map(pair);
            (args.name.iter_mut().collect(), None)
        }
        Verb::Rollback(args) => {
            args.to = args.to.as_deref().map(release);
            (args.names.iter_mut().collect(), None)
        }
        Verb::Hold(args) => (args.name.iter_mut().collect(), args.tag.as_ref()),
        Verb::Resume(args) => (args.name.iter_mut().collect(), args.allow.as_ref()),
        Verb::Approve(args) => (vec![&mut args.name], None),
        Verb::Reject(args) => (vec![&mut args.name], None),
        Verb::Adopt(args) => (vec![&mut args.name], None),
        Verb::Why(args) => (vec![&mut args.name], None),
        Verb::Leave(args) => (args.name.iter_mut().collect(), None),
        Verb::Doctor(args) => (args.name.iter_mut().collect(), None),
        // `owners` takes an object of any kind.
        Verb::Owners(_)
        | Verb::Dashboard(_)
        | Verb::Record(_)
        | Verb::Values(_)
        | Verb::Version(_)
        | Verb::Completion(_)
        | Verb::Complete(_) => {
            return Ok(());
        }
    };

    for name in names.into_iter().filter(|name| name.contains('/')) {
        *name = target_called(name, session).await?;
    }

    match tag {
        Some(tag) if is_workload(tag, session).await? => {
            Err(Error::usage(format!("{tag} names a workload, but a tag is expected there"))
                .hint("run the command once for each target, or with --all for the namespace"))
        }
        _ => Ok(()),
    }
}

async fn target_called(text: &str, session: &mut Session<'_>) -> Result<String, Error> {
    let (kind, name) = match split(text).filter(|(_, name)| !name.is_empty() && !name.contains('/'))
    {
        Some((NamedKind::Target, name)) => return Ok(name.to_owned()),
        Some((NamedKind::Workload(kind), name)) => (kind.as_str(), name),
        _ => {
            return Err(Error::usage(format!("{text:?} names no target or workload"))
                .hint("write NAME or deployment/NAME, and give the namespace with -n"));
        }
    };

    let cluster = session.cluster()?;
    let default_name = TargetName::default_for(kind, name)
        .map_or(name.to_owned(), |target_name| target_name.to_string());
    // Without the permission to list targets, only the default name can be tried.
    let targets = cluster.targets(Some(&cluster.namespace), None).await.unwrap_or_default();
    if let Some(target) = targets.iter().find(|target| workload_of(target) == Some((kind, name))) {
        return Ok(target.name_any());
    }
    if targets
        .iter()
        .any(|target| target.name_any() == default_name && workload_of(target).is_some())
    {
        let message = format!(
            "Belay does not follow {text}; the target {default_name} is another workload's"
        );
        return Err(Error::new(Class::NotFound, message).reason("NotFound"));
    }
    Ok(default_name)
}

/// Whether an argument that should be a tag names a target or workload, as in `hold web api`.
async fn is_workload(text: &str, session: &mut Session<'_>) -> Result<bool, Error> {
    if text.parse::<TargetName>().is_err() {
        return Ok(split(text).is_some());
    }

    let cluster = session.cluster()?;
    let kinds = WorkloadKind::FOLLOWABLE.map(workload_resource);
    let kinds = kinds.into_iter().chain([kind_of::<ReleaseTarget>()]);
    let reads = kinds.map(async |kind| cluster.get(&kind, Some(&cluster.namespace), text).await);
    Ok(futures::future::join_all(reads).await.iter().any(|read| matches!(read, Ok(Some(_)))))
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case("deploy/web", Some(NamedKind::Workload(WorkloadKind::Deployment)))]
    #[case("Deployment.v1.apps/web", Some(NamedKind::Workload(WorkloadKind::Deployment)))]
    #[case("cronjobs.batch/web", Some(NamedKind::Workload(WorkloadKind::CronJob)))]
    #[case("releasetarget.belay.dev/web", Some(NamedKind::Target))]
    #[case("release.belay.dev/web", Some(NamedKind::Release))]
    #[case("release/1.2", None)]
    #[case("shop/web", None)]
    #[case("web", None)]
    fn a_kind_is_read_as_kubectl_does(#[case] text: &str, #[case] kind: Option<NamedKind>) {
        assert_eq!(split(text), kind.map(|kind| (kind, "web")));
    }
}
