//! `leave`: hands the image back to Helm without a rollout.

mod leftovers;
mod patch;
mod plan;

use std::collections::BTreeSet;

use belay_api::{NextStep, ReleaseTarget, annotations::AnnotationKey};
use belay_engine::annotations::annotation;
use clap::Args;
use kube::{
    ResourceExt as _,
    api::{DynamicObject, Patch},
};
use serde_json::json;

use self::{leftovers::Freezes, patch::build_patch};
use super::{
    change::{patch_params, print_error, print_result},
    plan::{Prompt, confirm_on_terminal},
    target::Target,
};
use crate::{
    Error, Exit, Session,
    cli::change::{ChangeArgs, DryRun},
    error::ErrorClass,
    facts::snapshot::{ListedTarget, prefix_of},
    print::plan::row,
    read::{SnapshotParts, api::api_resource, fleet::Depth, group::SharedFleet},
};

const REFUSAL: &str = "refusing to leave without confirmation; pass --yes";

/// The maximum number of attempts when the workload keeps changing.
const MAX_ATTEMPTS: usize = 5;

#[derive(Debug, Clone, Args)]
pub struct LeaveArgs {
    /// Names of the targets
    #[arg(value_name = "NAME", required_unless_present = "all", conflicts_with = "all")]
    pub names: Vec<String>,
    /// Hand back whole groups. Each NAME is then a group, or one of its members
    #[arg(long, conflicts_with = "all")]
    pub group: bool,
    /// Hand back all targets in the namespace
    #[arg(long)]
    pub all: bool,
    /// With --all, hand back the targets of all namespaces, and end their freezes
    #[arg(short = 'A', long, requires = "all")]
    pub all_namespaces: bool,
    /// Skip the confirmation
    #[arg(short, long)]
    pub yes: bool,
    #[command(flatten)]
    pub change: ChangeArgs,
}

pub(crate) async fn run(args: &LeaveArgs, session: &mut Session<'_>) -> Result<Exit, Error> {
    let cluster = session.cluster()?;
    let targets = match read_targets(args, session).await {
        Ok(targets) => targets,
        Err(error) => return Err(leftovers::name_policies(error, &cluster).await),
    };

    let mut freezes = Freezes::default();
    if args.all_namespaces {
        freezes = Freezes::read(&targets, &cluster, session).await?;
    }
    if targets.is_empty() && freezes.is_empty() {
        session.out.print_note("No targets found.")?;
        return Ok(Exit::Done);
    }

    let notes = notes_on_members_that_stay(&targets);
    let mut plan = plan::build(&targets, &cluster);
    plan.rows.extend(freezes.row());
    let mut lines = plan.lines();
    lines.extend(notes.iter().map(|(label, text)| row(label, text).line()));
    if !confirm_on_terminal(lines, Prompt::unless(args.yes, REFUSAL), &args.change, session)? {
        return Ok(Exit::Done);
    }

    let is_only_target = targets.len() == 1;
    let mut exit = Exit::Done;
    for target in targets {
        // The future is boxed because it is large.
        match Box::pin(leave_target(target, args.change.dry_run, session)).await {
            Ok(object) => print_result(&object, "left", &args.change, session)?,
            Err(error) if is_only_target => return Err(error),
            Err(error) => exit = print_error(&error, session)?,
        }
    }
    // A freeze must go on holding a target that could not leave.
    if exit == Exit::Done {
        exit = freezes.end(&cluster, &args.change, session).await?;
    }
    session.out.print_notes(notes.iter().map(|(label, text)| format!("{label}: {text}")))?;
    Ok(exit)
}

async fn read_targets(args: &LeaveArgs, session: &mut Session<'_>) -> Result<Vec<Target>, Error> {
    let cluster = session.cluster()?;
    let mut targets = Vec::new();
    if args.group {
        for name in find_members(&args.names, session).await? {
            targets.push(read_target(&name, &cluster.namespace, session).await?);
        }
        return Ok(targets);
    }
    if !args.all {
        let mut names: BTreeSet<_> = args.names.iter().cloned().collect();
        let mut read = BTreeSet::new();
        let shared = SharedFleet::new();
        while let Some(name) = names.difference(&read).next().cloned() {
            // Any other target is a member of a group that has been read.
            let parts = SnapshotParts { group: args.names.contains(&name), ..parts() };
            let snapshot = cluster.read_snapshot_among(&cluster.namespace, &name, parts, &shared);
            let target = Target::from_snapshot(cluster.clone(), snapshot.await, session).await?;
            names.extend(members_with_copies(&target));
            read.insert(name);
            targets.push(target);
        }
        return Ok(targets);
    }

    let selector = None;
    for listed in cluster.list_targets(cluster.scope(args.all_namespaces), selector).await? {
        let namespace = listed.namespace().unwrap_or_default();
        targets.push(read_target(&listed.name_any(), &namespace, session).await?);
    }
    Ok(targets)
}

/// Names the members that `belay` has joined to a target. Their settings stand in one place, so the
/// next upgrade would bring back any that left alone.
fn members_with_copies(target: &Target) -> Vec<String> {
    let members = target.snapshot.group.iter().flat_map(|group| group.members.items());
    let own = format!("{}/{}", target.live.kind.to_lowercase(), target.live.name);
    let with_copies = members.filter_map(|member| {
        let source = member.live()?.annotation(&target.prefix, AnnotationKey::CopiedFrom)?;
        (source == own || target.annotation(AnnotationKey::CopiedFrom).is_some())
            .then(|| member.target.value.name_any())
    });
    with_copies.collect()
}

/// Names the targets of these groups. A name that no group has stands for the group of that target.
async fn find_members(
    names: &[String],
    session: &mut Session<'_>,
) -> Result<BTreeSet<String>, Error> {
    let cluster = session.cluster()?;
    let namespace = &cluster.namespace;
    let prefix = session.global.annotation_prefix.as_ref();
    let selector = None;
    let fleet = cluster.read_fleet(Some(namespace), selector, Depth::Workload, prefix).await?;

    let mut groups = Vec::new();
    for ListedTarget { target, live, .. } in &fleet.targets {
        let name = target.value.name_any();
        if let Some(why) = live.unknown_reason().filter(|why| why.should_report()) {
            return Err(Error::other(format!("read the group of {name}: {}", why.describe())));
        }
        let prefix = prefix_of(&target.value, prefix);
        let live = live.value().and_then(Option::as_ref);
        groups.push((name, live.and_then(|live| live.annotation(&prefix, AnnotationKey::Group))));
    }

    let mut members = BTreeSet::new();
    for name in names {
        let by_group = groups.iter().find(|(_, group)| *group == Some(name));
        let Some((target, wanted)) = by_group.or(groups.iter().find(|(target, _)| target == name))
        else {
            let message = format!("found no group or target {name} in namespace {namespace}");
            return Err(Error::not_found(message).with_hint(cluster.kubectl("release status")));
        };

        let others = groups.iter().filter(|(_, group)| group.is_some() && group == wanted);
        members.extend(others.map(|(member, _)| member).chain([target]).cloned());
    }
    Ok(members)
}

async fn read_target(
    name: &str,
    namespace: &str,
    session: &mut Session<'_>,
) -> Result<Target, Error> {
    Target::read_in(namespace, name, parts(), session).await
}

fn parts() -> SnapshotParts {
    SnapshotParts { helm_records: true, rollbacks: true, ..SnapshotParts::default() }
}

/// Names the members of the targets' groups that Belay goes on following. Helm 4 cannot change
/// their images, so its next upgrade would move only a part of the application. Each note has
/// a label and a text.
fn notes_on_members_that_stay(targets: &[Target]) -> Vec<(&'static str, String)> {
    let mut notes = Vec::new();
    let mut staying = BTreeSet::new();
    for group in targets.iter().filter_map(|target| target.snapshot.group.as_ref()) {
        if let Some(why) = group.members.unknown_reason() {
            let why = why.describe();
            notes.push((
                "warning",
                format!("other members of the group {} may stay: {why}", group.name),
            ));
        }
        staying.extend(group.members.items().iter().map(|member| member.target.value.name_any()));
    }
    notes.dedup();

    for target in targets {
        staying.remove(&target.snapshot.name);
    }
    let staying = Vec::from_iter(staying);
    if let Some(Target { cluster, snapshot, .. }) = targets.first()
        && !staying.is_empty()
    {
        let leave = format!("release leave {} -n {}", staying.join(" "), snapshot.namespace);
        notes.push((
            "warning",
            format!("Belay still follows the rest of the group: {}", staying.join(", ")),
        ));
        notes.push(("hint", format!("to take them too: {}", cluster.flags.kubectl(leave))));
    }
    notes
}

/// Sends the patch. If the workload has changed since it was read, this builds a new patch.
async fn leave_target(
    mut target: Target,
    dry_run: DryRun,
    session: &mut Session<'_>,
) -> Result<DynamicObject, Error> {
    let name = target.snapshot.name.clone();
    let namespace = target.snapshot.namespace.clone();

    for _ in 0..MAX_ATTEMPTS {
        let patch = build_patch(&target.workload, &target.live, &target.prefix)?;
        let error = match target.patch(&patch, dry_run).await {
            Err(error) if may_be_stale(&error) => error,
            Err(error) => return Err(error),
            Ok(workload) => {
                disarm_guard(&target, dry_run).await;
                return Ok(workload);
            }
        };

        // Try again only if the workload has really changed.
        let resource_version = target.workload.metadata.resource_version.take();
        target = read_target(&name, &namespace, session).await?;
        if target.workload.metadata.resource_version == resource_version {
            return Err(error);
        }
    }

    let message = format!("{} was changed by others each time", target.live.resource);
    Err(Error::new(ErrorClass::Conflict, message)
        .with_hint(format!("try again: {}", target.command(NextStep::Leave))))
}

/// Lets the next `helm upgrade` begin at once, even if the operator is not there to delete the
/// ReleaseTarget. A failure does not matter: the ReleaseTarget may be gone already, and the guard
/// exempts an account that may not patch it.
async fn disarm_guard(Target { cluster, snapshot, prefix, .. }: &Target, dry_run: DryRun) {
    let armed = snapshot
        .target()
        .and_then(|target| annotation(&target.metadata, prefix, AnnotationKey::Armed));
    if armed.is_none() || dry_run == DryRun::Client {
        return;
    }

    let annotations = json!({ prefix.key(AnnotationKey::Armed): null });
    let patch = Patch::Merge(json!({ "metadata": { "annotations": annotations } }));
    let api = cluster.api(&api_resource::<ReleaseTarget>(), Some(&snapshot.namespace));
    let params = patch_params(dry_run);
    let _ = cluster.request("disarm the guard", api.patch(&snapshot.name, &params, &patch)).await;
}

/// Whether a patch may have failed because the workload has changed. A stale resourceVersion gives
/// 409. A failed `test` operation of the JSON patch gives 422, but so does a denial by an admission
/// policy.
fn may_be_stale(error: &Error) -> bool {
    error.class == ErrorClass::Conflict || error.has_reason("Invalid")
}
