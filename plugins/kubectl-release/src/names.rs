//! Turns kubectl's spellings of an object, such as `deployment/web`, into the names that the verbs
//! take.

use std::collections::BTreeSet;

use belay_api::{ReleaseTarget, TargetName};
use belay_engine::{history, support::commits, workload::WorkloadKind};
use belay_plugin_core::{
    Error, Session,
    facts::history::image_tag,
    read::{
        SnapshotParts,
        api::{api_resource, workload_resource},
        fleet::{WorkloadName, workload_of},
    },
    verbs::{
        approve::ApproveArgs, history::args::HistoryArgs, hold::HoldArgs, reject::RejectArgs,
        resume::ResumeArgs, rollback::args::RollbackArgs,
    },
};
use kube::ResourceExt as _;

use crate::cli::Verb;

/// What a name with a slash stands for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum NamedKind {
    Target,
    Release,
    Workload(WorkloadKind),
}

/// Splits `deployment/web` into kind and name. Returns `None` if the text does not begin with a
/// kind that Belay knows, because a tag may have slashes too.
fn split_kind(text: &str) -> Option<(NamedKind, &str)> {
    let (resource, name) = text.split_once('/')?;
    let resource_type = resource.split('.').next()?.to_ascii_lowercase();
    let kind = match resource_type.as_str() {
        "releasetarget" | "releasetargets" | "rt" => NamedKind::Target,
        // `release/1.2` is a common tag, so a Release needs its group: `release.belay.dev/NAME`.
        "release" | "releases" if resource.contains('.') => NamedKind::Release,
        "deploy" => NamedKind::Workload(WorkloadKind::Deployment),
        "sts" => NamedKind::Workload(WorkloadKind::StatefulSet),
        "cj" => NamedKind::Workload(WorkloadKind::CronJob),
        other => {
            let mut kinds = WorkloadKind::ALL.into_iter();
            let kind = kinds.find(|kind| other == kind.singular() || other == kind.plural())?;
            NamedKind::Workload(kind)
        }
    };
    Some((kind, name))
}

/// Replaces each name in the arguments with that of its target or Release.
pub(crate) async fn resolve(verb: &mut Verb, session: &mut Session<'_>) -> Result<(), Error> {
    for name in target_names(verb).into_iter().filter(|name| name.contains('/')) {
        *name = resolve_target(name, session).await?;
    }

    match verb {
        Verb::History(HistoryArgs { diff: Some(pair), .. }) => {
            *pair = pair.split(',').map(release_name).collect::<Vec<_>>().join(",");
        }
        Verb::Rollback(RollbackArgs { to: Some(to), .. }) => *to = release_name(to).to_owned(),
        Verb::Hold(HoldArgs { tag: Some(tag), .. })
        | Verb::Resume(ResumeArgs { allow: Some(tag), .. }) => require_tag(tag, session).await?,
        _ => {}
    }
    expand_commits(verb, session).await
}

/// Tables show commits in short, so the verbs that name a recorded version take that form too.
async fn expand_commits(verb: &mut Verb, session: &mut Session<'_>) -> Result<(), Error> {
    let (target, versions) = match verb {
        Verb::History(HistoryArgs { name: Some(name), diff: Some(version), .. })
        | Verb::Hold(HoldArgs { name: Some(name), tag: Some(version), .. })
        | Verb::Resume(ResumeArgs { name: Some(name), allow: Some(version), .. })
        | Verb::Approve(ApproveArgs { name, tag: Some(version), .. })
        | Verb::Reject(RejectArgs { name, tag: version, .. }) => (name, version),
        Verb::Rollback(RollbackArgs { names, to: Some(version), .. }) if names.len() == 1 => {
            (&mut names[0], version)
        }
        _ => return Ok(()),
    };
    if !commits::may_be_in(versions) {
        return Ok(());
    }

    let cluster = session.cluster()?;
    let parts = SnapshotParts { releases: true, ..SnapshotParts::default() };
    let snapshot = Box::pin(cluster.read_snapshot(&cluster.namespace, target, parts)).await;
    let candidates = snapshot.status().into_iter().flat_map(|status| &status.candidates);
    let mut known: Vec<_> = candidates.map(|candidate| vec![candidate.tag.clone()]).collect();
    for release in snapshot.releases.values() {
        known.push(vec![history::tag(release).to_owned(), image_tag(release)]);
    }

    // `--diff` takes two versions.
    let expanded: Vec<_> = versions.split(',').map(|typed| expand_commit(typed, &known)).collect();
    *versions = expanded.join(",");
    Ok(())
}

/// Returns the only tag that `typed` can stand for, or else `typed` itself. `known` has the tags of
/// each version, which are that of its release and that of its image.
fn expand_commit<'a>(typed: &'a str, known: &'a [Vec<String>]) -> &'a str {
    let meant: BTreeSet<_> = known
        .iter()
        .filter_map(|tags| tags.iter().find(|tag| commits::stands_for(typed, tag)))
        .collect();
    let is_whole = known.iter().flatten().any(|tag| tag == typed);
    match meant.first() {
        Some(tag) if meant.len() == 1 && !is_whole => tag,
        _ => typed,
    }
}

/// Returns the arguments that name a target.
fn target_names(verb: &mut Verb) -> Vec<&mut String> {
    match verb {
        Verb::Status(args) => args.name.iter_mut().chain(&mut args.others).collect(),
        Verb::History(args) => args.name.iter_mut().collect(),
        Verb::Rollback(args) => args.names.iter_mut().collect(),
        Verb::Hold(args) => args.name.iter_mut().collect(),
        Verb::Resume(args) => args.name.iter_mut().collect(),
        Verb::Approve(args) => vec![&mut args.name],
        Verb::Deploy(args) => vec![&mut args.name],
        Verb::Reject(args) => vec![&mut args.name],
        Verb::Adopt(args) => vec![&mut args.name],
        Verb::Why(args) => vec![&mut args.name],
        Verb::Leave(args) => args.names.iter_mut().collect(),
        Verb::Doctor(args) => args.name.iter_mut().collect(),
        // `owners` takes an object of any kind.
        Verb::Owners(_)
        | Verb::Dashboard(_)
        | Verb::Outdated(_)
        | Verb::Record(_)
        | Verb::Values(_)
        | Verb::Version(_)
        | Verb::Completion(_)
        | Verb::Complete(_) => Vec::new(),
    }
}

/// Removes `release.belay.dev/` from the start of a Release's name.
fn release_name(text: &str) -> &str {
    match split_kind(text) {
        Some((NamedKind::Release, name)) => name,
        _ => text,
    }
}

/// Fails if an argument that should be a tag names a target or workload, as in `hold web api`.
async fn require_tag(text: &str, session: &mut Session<'_>) -> Result<(), Error> {
    if is_workload(text, session).await? {
        return Err(Error::usage(format!("{text} names a workload, but a tag is expected there"))
            .with_hint("run the command once for each target, or with --all for the namespace"));
    }
    Ok(())
}

/// Returns the name of the target that `KIND/NAME` stands for.
async fn resolve_target(text: &str, session: &mut Session<'_>) -> Result<String, Error> {
    let parts = split_kind(text).filter(|(_, name)| !name.is_empty() && !name.contains('/'));
    let (kind, name) = match parts {
        Some((NamedKind::Target, name)) => return Ok(name.to_owned()),
        Some((NamedKind::Workload(kind), name)) => (kind.as_str(), name),
        _ => {
            return Err(Error::usage(format!("{text:?} names no target or workload"))
                .with_hint("write NAME or deployment/NAME, and give the namespace with -n"));
        }
    };

    let cluster = session.cluster()?;
    let default_name = TargetName::default_for(kind, name)
        .map_or(name.to_owned(), |target_name| target_name.to_string());
    let selector = None;
    // If the targets cannot be listed, as without the permission, only the default name can be
    // tried.
    let targets =
        cluster.list_targets(Some(&cluster.namespace), selector).await.unwrap_or_default();
    let workload = WorkloadName { kind, name };
    if let Some(target) = targets.iter().find(|target| workload_of(target) == Some(workload)) {
        return Ok(target.name_any());
    }

    // The default name may belong to the target of another workload. The verb must not act on that
    // one instead.
    let is_name_taken = targets
        .iter()
        .any(|target| target.name_any() == default_name && workload_of(target).is_some());
    if is_name_taken {
        let message = format!(
            "Belay does not follow {text}; the target {default_name} is another workload's"
        );
        return Err(Error::missing_object(message));
    }
    Ok(default_name)
}

/// Whether `text` is `KIND/NAME`, or is known to be the name of a workload or target in the
/// namespace. A read that fails does not count, so it does not stop the command.
async fn is_workload(text: &str, session: &mut Session<'_>) -> Result<bool, Error> {
    // Text that is not a valid name cannot name an object, so it needs no request.
    if text.parse::<TargetName>().is_err() {
        return Ok(split_kind(text).is_some());
    }

    let cluster = session.cluster()?;
    let kinds = WorkloadKind::FOLLOWABLE.map(workload_resource);
    let kinds = kinds.into_iter().chain([api_resource::<ReleaseTarget>()]);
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
        assert_eq!(split_kind(text), kind.map(|kind| (kind, "web")));
    }
}
