//! `leave`: hands the image back to Helm without a rollout.

mod patch;

use std::collections::BTreeSet;

use belay_api::{NextStep, annotations::AnnotationKey};
use belay_engine::{
    advice::Suggestion, annotations::is_helm, history::has_ended, plan::command_to_end_pause,
};
use belay_ownership::{FieldPath, Ownership};
use clap::Args;
use kube::{ResourceExt as _, api::DynamicObject};

use self::patch::{annotation_keys, build_patch};
use super::{
    change::{print_error, print_result},
    plan::{Prompt, confirm_on_terminal},
    target::Target,
};
use crate::{
    Error, Exit, Session,
    cli::change::{ChangeArgs, DryRun},
    error::ErrorClass,
    facts::{
        helm::{Forecast, HelmRelease},
        plan::followed_containers,
    },
    print::plan::{Plan, Row, row},
    read::SnapshotParts,
};

const REFUSAL: &str = "refusing to leave without confirmation; pass --yes";

/// The maximum number of attempts when the workload keeps changing.
const MAX_ATTEMPTS: usize = 5;

#[derive(Debug, Clone, Args)]
pub struct LeaveArgs {
    /// Names of the targets
    #[arg(value_name = "NAME", required_unless_present = "all", conflicts_with = "all")]
    pub names: Vec<String>,
    /// Hand back all targets in the namespace
    #[arg(long)]
    pub all: bool,
    /// With --all, hand back the targets of all namespaces
    #[arg(short = 'A', long, requires = "all")]
    pub all_namespaces: bool,
    /// Skip the confirmation
    #[arg(short, long)]
    pub yes: bool,
    #[command(flatten)]
    pub change: ChangeArgs,
}

pub(crate) async fn run(args: &LeaveArgs, session: &mut Session<'_>) -> Result<Exit, Error> {
    let targets = read_targets(args, session).await?;
    if targets.is_empty() {
        session.out.print_note("No targets found.")?;
        return Ok(Exit::Done);
    }

    let notes = notes_on_members_that_stay(&targets, &args.names);
    let mut lines: Vec<_> = targets.iter().flat_map(|target| build_plan(target).lines()).collect();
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
    session.out.print_notes(notes.iter().map(|(label, text)| format!("{label}: {text}")))?;
    Ok(exit)
}

async fn read_targets(args: &LeaveArgs, session: &mut Session<'_>) -> Result<Vec<Target>, Error> {
    let cluster = session.cluster()?;
    let mut targets = Vec::new();
    if !args.all {
        for name in BTreeSet::from_iter(&args.names) {
            let parts = SnapshotParts { group: true, ..parts() };
            targets.push(Target::read(name, parts, session).await?);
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
fn notes_on_members_that_stay(targets: &[Target], names: &[String]) -> Vec<(&'static str, String)> {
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

    let staying: Vec<_> = staying.into_iter().filter(|member| !names.contains(member)).collect();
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

/// Describes what `leave` will do.
fn build_plan(target: &Target) -> Plan {
    let keys = annotation_keys(&target.live, &target.prefix);
    let mut rows = Vec::new();
    let containers = followed_containers(&target.snapshot, &target.live, &target.prefix);
    for container in &containers {
        let text = format!("{}  stays {}", container.name, container.image);
        rows.push(row("container", text));
    }
    rows.push(row("pods", "no rollout: the pod template is not touched"));
    rows.push(row("removes", format!("{}; the ReleaseTarget is deleted", keys.join(", "))));
    rows.push(row("", format!("the entry of {} in managedFields", target.live.operator_manager)));

    let ownership = Ownership::decode(target.workload.managed_fields());
    let repo = target.prefix.key(AnnotationKey::Repo);
    let owners = ownership.at(&FieldPath::of_fields(["metadata", "annotations", &repo])).owners;
    if owners.iter().any(|owner| is_helm(owner.entry.manager())) {
        let text = format!(
            "the chart sets {repo}: take it out there too, or the next `helm upgrade` brings it \
             back"
        );
        rows.push(row("warning", text));
    }
    rows.extend(row_about_migration(target));
    if !target.snapshot.rollbacks.values().all(has_ended) {
        rows.push(row("warning", "a Rollback is under way and will not be finished"));
    }
    rows.extend(rows_about_pause(target).into_iter().flatten());

    // Several containers often have the same forecast, which is then printed once.
    let forecasts = forecast_upgrades(target);
    let mut helm_lines: Vec<String> = forecasts.iter().flat_map(Forecast::lines).collect();
    helm_lines.dedup();
    for line in helm_lines {
        rows.push(row("helm, then", line));
    }
    if let Some(forecast) = forecasts.iter().find(|forecast| !forecast.is_kept_by_plain_helm()) {
        let text = format!(
            "set the chart's image to {} first, so that Helm keeps it",
            forecast.live_image
        );
        rows.push(row("hint", text));
    }
    target.plan("Leave", rows)
}

/// With `before`, the chart's own hook runs only at an install. So nothing would migrate any more.
fn row_about_migration(target: &Target) -> Option<Row> {
    let template = target.migration_template()?;
    let text = format!(
        "Belay no longer runs the migration {template} for it, and a hook that runs only at an \
         install does not migrate: make that hook run at each upgrade too, with pre-upgrade"
    );
    Some(row("warning", text))
}

/// Where the operator may not write, it cannot end its pause, and no status shows that afterwards.
fn rows_about_pause(target: &Target) -> Option<[Row; 2]> {
    target.why_read_only()?;
    let pause = target.snapshot.status()?.pause.as_ref()?;
    let command = command_to_end_pause(pause, &target.snapshot.namespace, &target.prefix)?;

    let warning = format!("the ScaledObject {} stays paused, until you run:", pause.scaled_object);
    Some([row("warning", warning), row("", target.command(Suggestion::Kubectl(command)))])
}

/// Forecasts the next `helm upgrade` after Belay has left.
fn forecast_upgrades(target: &Target) -> Vec<Forecast> {
    // Predict it for the workload as it will be: without Belay's annotations, and without the
    // operator among the owners.
    let mut live = target.live.clone();
    for key in annotation_keys(&target.live, &target.prefix) {
        live.annotations.remove(&key);
    }
    let helm_release = HelmRelease::from_records(&live, &target.snapshot.helm_records);

    let mut forecasts = Vec::new();
    for container in followed_containers(&target.snapshot, &target.live, &target.prefix) {
        let mut owners = container.owners.clone();
        owners.retain(|owner| owner.manager() != target.live.operator_manager);
        let image = &container.image;
        let forecast =
            Forecast::assuming(&helm_release, &live, container, image, &owners, &target.prefix);
        forecasts.extend(forecast);
    }
    forecasts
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
            answer => return answer,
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

/// Whether a patch may have failed because the workload has changed. A stale resourceVersion gives
/// 409. A failed `test` operation of the JSON patch gives 422, but so does a denial by an admission
/// policy.
fn may_be_stale(error: &Error) -> bool {
    error.class == ErrorClass::Conflict || error.has_reason("Invalid")
}
