//! Turns kubectl's spellings of an object, such as `deployment/web`, into the names that the verbs take.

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
enum Kind {
    Target,
    Release,
    Workload(WorkloadKind),
}

/// `None` if the text begins with no kind that Belay knows. A tag may have slashes too.
fn split(text: &str) -> Option<(Kind, &str)> {
    let (resource, name) = text.split_once('/')?;
    let word = resource.split('.').next()?.to_ascii_lowercase();
    let kind = match word.as_str() {
        "releasetarget" | "releasetargets" | "rt" => Kind::Target,
        // `release/1.2` is a common tag.
        "release" | "releases" if resource.contains('.') => Kind::Release,
        "deploy" => Kind::Workload(WorkloadKind::Deployment),
        "sts" => Kind::Workload(WorkloadKind::StatefulSet),
        "cj" => Kind::Workload(WorkloadKind::CronJob),
        word => {
            let is_it = |kind: &WorkloadKind| [kind.singular(), kind.plural()].contains(&word);
            Kind::Workload(WorkloadKind::ALL.into_iter().find(is_it)?)
        }
    };
    Some((kind, name))
}

/// Replaces each name in the arguments with that of its target or Release.
pub async fn resolve(verb: &mut Verb, session: &mut Session<'_>) -> Result<(), Error> {
    let release = |text: &str| match split(text) {
        Some((Kind::Release, name)) => name.to_owned(),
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
        Some((Kind::Target, name)) => return Ok(name.to_owned()),
        Some((Kind::Workload(kind), name)) => (kind.as_str(), name),
        _ => {
            return Err(Error::usage(format!("{text:?} names no target or workload"))
                .hint("write NAME or deployment/NAME, and give the namespace with -n"));
        }
    };
    let cluster = session.cluster()?;
    let usual = TargetName::default_for(kind, name).map_or(name.to_owned(), |it| it.to_string());
    // Without the right to list, only the usual name can be tried.
    let targets = cluster.targets(Some(&cluster.namespace), None).await.unwrap_or_default();
    if let Some(target) = targets.iter().find(|one| workload_of(one) == Some((kind, name))) {
        return Ok(target.name_any());
    }
    if targets.iter().any(|one| one.name_any() == usual && workload_of(one).is_some()) {
        let message =
            format!("Belay does not follow {text}; the target {usual} is another workload's");
        return Err(Error::new(Class::NotFound, message).reason("NotFound"));
    }
    Ok(usual)
}

/// Whether a word in the place of a tag is rather the name of a second target or workload.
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
    #[case("deploy/web", Some(Kind::Workload(WorkloadKind::Deployment)))]
    #[case("Deployment.v1.apps/web", Some(Kind::Workload(WorkloadKind::Deployment)))]
    #[case("cronjobs.batch/web", Some(Kind::Workload(WorkloadKind::CronJob)))]
    #[case("releasetarget.belay.dev/web", Some(Kind::Target))]
    #[case("release.belay.dev/web", Some(Kind::Release))]
    #[case("release/1.2", None)]
    #[case("shop/web", None)]
    #[case("web", None)]
    fn a_kind_is_read_as_kubectl_does(#[case] text: &str, #[case] kind: Option<Kind>) {
        assert_eq!(split(text), kind.map(|kind| (kind, "web")));
    }
}
