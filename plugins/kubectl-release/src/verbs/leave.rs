//! `leave`: hands the image back to Helm without a rollout.
//!
//! One JSON patch removes the operator's `managedFields` entry and Belay's annotations. It tests
//! the resourceVersion and the manager's name first. The image stays and has no owner, so the next
//! upgrade takes it without a conflict. Applying the image under Helm's manager name instead would
//! drop every other field that Helm owns.

use belay_api::{AnnotationPrefix, annotations::AnnotationKey};
use belay_engine::{
    annotations::{COPIES_LEFT, OWN_ANNOTATIONS, is_helm},
    history::has_ended,
    observed::Undo,
};
use belay_ownership::{FieldPath, Ownership};
use clap::Args;
use json_patch::{
    AddOperation, PatchOperation, RemoveOperation, TestOperation, jsonptr::PointerBuf,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ManagedFieldsEntry;
use kube::{
    ResourceExt as _,
    api::{DynamicObject, Patch},
};
use serde_json::{Value, json};

use super::{
    change::print_result,
    plan::{Prompt, confirm_plan, row},
    target::Target,
};
use crate::{
    Error, Exit, Session,
    cli::change::{ChangeArgs, DryRun},
    error::{ErrorClass, Verbosity},
    facts::{
        helm::{Forecast, HelmRelease},
        live::{self, LiveWorkload},
        plan::followed_containers,
    },
    print::Line,
    read::SnapshotParts,
};

const REFUSAL: &str = "refusing to leave without confirmation; pass --yes";

/// The maximum number of attempts when the workload keeps changing.
const MAX_ATTEMPTS: usize = 5;

#[derive(Debug, Clone, Args)]
pub struct LeaveArgs {
    /// Name of the target
    #[arg(required_unless_present = "all", conflicts_with = "all")]
    pub name: Option<String>,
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

pub async fn run(args: &LeaveArgs, session: &mut Session<'_>) -> Result<Exit, Error> {
    let targets = read_targets(args, session).await?;
    if targets.is_empty() {
        session.out.note("No targets found.")?;
        return Ok(Exit::Done);
    }

    let plans = targets.iter().flat_map(plan_lines);
    if !confirm_plan(plans, Prompt::unless(args.yes, REFUSAL), &args.change, session)? {
        return Ok(Exit::Done);
    }

    let is_only_target = targets.len() == 1;
    let mut exit = Exit::Done;
    for target in targets {
        match Box::pin(leave(target, args.change.dry_run, session)).await {
            Ok(object) => print_result(&object, "left", &args.change, session)?,
            Err(error) if is_only_target => return Err(error),
            Err(error) => {
                session.out.notes(error.lines(Verbosity::Normal))?;
                exit = error.exit();
            }
        }
    }
    Ok(exit)
}

async fn read_targets(args: &LeaveArgs, session: &mut Session<'_>) -> Result<Vec<Target>, Error> {
    let cluster = session.cluster()?;
    if let Some(name) = &args.name {
        return Ok(vec![read_target(name, &cluster.namespace, session).await?]);
    }

    let mut targets = Vec::new();
    for listed in cluster.targets(cluster.scope(args.all_namespaces), None).await? {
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
    let parts = SnapshotParts { helm: true, rollbacks: true, ..SnapshotParts::default() };
    Target::read(name, Some(namespace), parts, session).await
}

/// Returns the keys of Belay's annotations on a workload.
fn annotation_keys(live: &LiveWorkload, prefix: &AnnotationPrefix) -> Vec<String> {
    let written = AnnotationKey::of_workloads().map(|key| prefix.key(key));
    let keys = written.chain(OWN_ANNOTATIONS.map(|key| prefix.key(key)));
    keys.filter(|key| live.annotations.contains_key(key)).collect()
}

/// Describes what `leave` will do.
fn plan_lines(target: &Target) -> Vec<Line> {
    let keys = annotation_keys(&target.live, &target.prefix);
    let mut lines = vec![target.heading("Leave"), Line::new()];
    let containers = followed_containers(&target.snapshot, &target.live, &target.prefix);
    for container in &containers {
        let text = format!("{}  stays {}", container.name, container.image);
        lines.push(row("container", text));
    }
    lines.push(row("pods", "no rollout: the pod template is not touched"));
    lines.push(row("removes", format!("{}; the ReleaseTarget is deleted", keys.join(", "))));
    lines.push(row("", format!("the entry of {} in managedFields", target.live.operator)));

    let ownership = Ownership::decode(target.workload.managed_fields());
    let repo = target.prefix.key(AnnotationKey::Repo);
    let owners = ownership.at(&FieldPath::of_fields(["metadata", "annotations", &repo])).owners;
    if owners.iter().any(|owner| is_helm(owner.entry.manager())) {
        let text = format!(
            "the chart sets {repo}: take it out there too, or the next `helm upgrade` brings it \
             back"
        );
        lines.push(row("warning", text));
    }
    if !target.snapshot.rollbacks.values().all(has_ended) {
        lines.push(row("warning", "a Rollback is under way and will not be finished"));
    }

    let forecasts = forecasts(target);
    let mut helm: Vec<String> = forecasts.iter().flat_map(Forecast::lines).collect();
    helm.dedup();
    for line in helm {
        lines.push(row("helm, then", line));
    }
    if let Some(forecast) =
        forecasts.iter().find(|forecast| !forecast.three.is_good() || !forecast.four.is_good())
    {
        let text =
            format!("set the chart's image to {} first, so that Helm keeps it", forecast.live);
        lines.push(row("hint", text));
    }
    lines.push(Line::new());
    lines
}

/// Forecasts the next `helm upgrade` after Belay has left.
fn forecasts(target: &Target) -> Vec<Forecast> {
    let mut live = target.live.clone();
    for key in annotation_keys(&target.live, &target.prefix) {
        live.annotations.remove(&key);
    }
    let source = HelmRelease::of(&live, &target.snapshot.helm);

    let mut forecasts = Vec::new();
    for container in followed_containers(&target.snapshot, &target.live, &target.prefix) {
        let mut owners = container.owners.clone();
        owners.retain(|owner| owner.manager() != target.live.operator);
        let image = &container.image;
        let after = Forecast::after(&source, &live, container, image, &owners, &target.prefix);
        forecasts.extend(after);
    }
    forecasts
}

/// Sends the patch. If the workload has changed since it was read, this builds a new patch.
async fn leave(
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
        let version = target.workload.metadata.resource_version.take();
        target = read_target(&name, &namespace, session).await?;
        if target.workload.metadata.resource_version == version {
            return Err(error);
        }
    }

    let message = format!("{} was changed by others each time", target.live.resource);
    Err(Error::new(ErrorClass::Conflict, message)
        .hint(format!("try again: kubectl release leave {}", target.command_args())))
}

/// Whether a patch may have failed because the workload has changed. A stale resourceVersion gives
/// 409. A failed `test` gives 422, but so does a denial by an admission policy.
fn may_be_stale(error: &Error) -> bool {
    error.class == ErrorClass::Conflict || error.has_reason("Invalid")
}

/// Builds the JSON patch with its preconditions.
fn build_patch(
    workload: &DynamicObject,
    live: &LiveWorkload,
    prefix: &AnnotationPrefix,
) -> Result<Patch<Value>, Error> {
    let resource_version = json!(workload.metadata.resource_version);
    let mut steps = vec![test_step(&["resourceVersion"], resource_version)];

    let entries = workload.managed_fields();
    let operator_indices = indices_of_manager(entries, &live.operator);
    // The API server would treat an empty list as a request to reset all ownership.
    if !operator_indices.is_empty() && operator_indices.len() == entries.len() {
        return Err(Error::other(format!(
            "{} is the only owner of anything in {}",
            live.operator, live.resource
        ))
        .cause("to remove its entry would reset the ownership of the whole object")
        .hint("let Helm or kubectl apply the workload once, then leave"));
    }

    // If the operator has not yet seen an earlier `kubectl rollout undo`, it would think that the
    // undo removed the annotations, and put them back. It ignores an undo that has no time.
    for (index, entry) in entries.iter().enumerate() {
        if entry.time.is_some()
            && entry.operation.as_deref() == Some("Update")
            && entry.manager.as_deref().is_some_and(Undo::is_made_by)
        {
            steps.push(remove_step(&["managedFields", &index.to_string(), "time"]));
        }
    }

    // Remove the last entry first, so that the other indices stay valid.
    for index in operator_indices.iter().rev().map(ToString::to_string) {
        steps.push(test_step(&["managedFields", &index, "manager"], json!(live.operator)));
        steps.push(remove_step(&["managedFields", &index]));
    }
    for key in annotation_keys(live, prefix) {
        steps.push(remove_step(&["annotations", &key]));
    }

    // Without this mark, the operator would think that a Helm upgrade without the post-renderer
    // had removed the annotations that `belay` copies from the pod template.
    let repo = prefix.key(AnnotationKey::Repo);
    if live::workload(workload)
        .spec
        .pod_annotations()
        .is_some_and(|annotations| annotations.contains_key(&repo))
    {
        let path = metadata_path(&["annotations", &prefix.key(AnnotationKey::Copies)]);
        steps.push(PatchOperation::Add(AddOperation { path, value: COPIES_LEFT.into() }));
    }
    Ok(Patch::Json(json_patch::Patch(steps)))
}

fn metadata_path(tokens: &[&str]) -> PointerBuf {
    PointerBuf::from_tokens(["metadata"].iter().chain(tokens).copied())
}

fn test_step(tokens: &[&str], value: Value) -> PatchOperation {
    PatchOperation::Test(TestOperation { path: metadata_path(tokens), value })
}

fn remove_step(tokens: &[&str]) -> PatchOperation {
    PatchOperation::Remove(RemoveOperation { path: metadata_path(tokens) })
}

/// Returns the positions of a manager's entries in `managedFields`, without those of subresources.
fn indices_of_manager(entries: &[ManagedFieldsEntry], manager: &str) -> Vec<usize> {
    let mut indices = Vec::new();
    for (index, entry) in entries.iter().enumerate() {
        let subresource = entry.subresource.as_deref().unwrap_or_default();
        if entry.manager.as_deref() == Some(manager) && subresource.is_empty() {
            indices.push(index);
        }
    }
    indices
}

#[cfg(test)]
mod tests {
    use super::*;

    fn workload(managers: &[&str]) -> DynamicObject {
        let entry = |manager: &&str| {
            json!({ "manager": manager, "operation": "Apply", "apiVersion": "apps/v1",
                    "fieldsType": "FieldsV1", "fieldsV1": {} })
        };
        serde_json::from_value(json!({
            "apiVersion": "apps/v1", "kind": "Deployment",
            "metadata": {
                "name": "web", "resourceVersion": "7",
                "annotations": {
                    "belay.dev/repo": "acme/web", "belay.dev/release": "web-1234567",
                    "belay.dev/of-a-newer-version": "x", "other": "y",
                },
                "managedFields": managers.iter().map(entry).collect::<Vec<_>>(),
            },
        }))
        .unwrap()
    }

    fn steps(managers: &[&str]) -> Result<Value, Error> {
        let workload = workload(managers);
        let prefix = AnnotationPrefix::default();
        let live = LiveWorkload::of(&workload, &prefix);
        match build_patch(&workload, &live, &prefix)? {
            Patch::Json(steps) => Ok(serde_json::to_value(steps).unwrap()),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn patch_removes_only_the_operators_entry_and_known_annotations() {
        let expected = json!([
            { "op": "test", "path": "/metadata/resourceVersion", "value": "7" },
            {
                "op": "test", "path": "/metadata/managedFields/1/manager",
                "value": "belay-operator",
            },
            { "op": "remove", "path": "/metadata/managedFields/1" },
            { "op": "remove", "path": "/metadata/annotations/belay.dev~1repo" },
            { "op": "remove", "path": "/metadata/annotations/belay.dev~1release" },
        ]);
        assert_eq!(steps(&["helm", "belay-operator", "kubectl"]).unwrap(), expected);
    }

    #[test]
    fn leave_fails_if_the_operator_is_the_only_manager() {
        steps(&["belay-operator"]).unwrap_err();
        assert_eq!(steps(&["helm"]).unwrap().as_array().unwrap().len(), 3);
    }
}
