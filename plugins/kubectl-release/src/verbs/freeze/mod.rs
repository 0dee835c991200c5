//! `hold --all` and `resume --all`: set and remove the annotation `hold` on namespaces.

mod targets;

use std::collections::BTreeSet;

use belay_api::{
    AnnotationPrefix,
    annotations::AnnotationKey,
    shell::{ClusterFlags, quote},
};
use belay_engine::stored::{decisions::Action, held_by::HoldRecord};
use k8s_openapi::api::core::v1::Namespace;
use kube::{
    ResourceExt as _,
    api::{DynamicObject, ListParams, Patch},
};
use serde_json::{Map, json};

use self::targets::Targets;
use super::{
    change::{patch_params, print_error, print_result, warn_of_outages},
    decisions::decide,
    identity,
};
use crate::{
    Cluster, Error, Exit, Session,
    cli::change::{ChangeArgs, DryRun},
    facts::snapshot::{Fleet, ListedTarget, prefix_of},
    read::{api::api_resource, fleet::Depth},
};

/// The value of `hold` on a frozen namespace.
const FROZEN: &str = "true";

/// The outcome for a namespace that needed no write.
const UNCHANGED: &str = "unchanged";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FreezeAction<'a> {
    Freeze { reason: Option<&'a str> },
    Resume,
}

/// Freezes or resumes the session's namespace, or all that have a target. A failure in one
/// namespace does not stop the rest.
pub(super) async fn run(
    action: FreezeAction<'_>,
    all_namespaces: bool,
    change: &ChangeArgs,
    session: &mut Session<'_>,
) -> Result<Exit, Error> {
    let cluster = session.cluster()?;
    let prefix_flag = session.global.annotation_prefix.clone();
    let is_freeze = action != FreezeAction::Resume;
    // A resume needs the workloads, to name the targets that keep a hold of their own.
    let depth = if is_freeze { Depth::Target } else { Depth::Workload };
    let scope = cluster.scope(all_namespaces);
    let selector = None;
    let fleet = cluster.read_fleet(scope, selector, depth, prefix_flag.as_ref()).await?;
    let prefixes = prefixes_in_use(&fleet, prefix_flag.as_ref());

    let mut namespaces = namespaces_in_scope(&fleet, scope);
    if all_namespaces && !is_freeze {
        // A namespace may have lost its last target during the freeze.
        match list_frozen_namespaces(&cluster, &prefixes).await {
            Ok(frozen) => namespaces.extend(frozen),
            Err(error) => session.out.print_note(format!(
                "warning: a namespace without targets may stay frozen; resume it with -n: {}",
                error.message
            ))?,
        }
    }

    let hold_record = match action {
        FreezeAction::Freeze { reason } => {
            Some(identity::build_hold_record(FROZEN, reason, &cluster, session).await)
        }
        FreezeAction::Resume => {
            let operators =
                cluster.read_leases(fleet.targets.iter().filter_map(ListedTarget::status)).await;
            warn_of_outages(operators.outages(), session)?;
            None
        }
    };

    let namespace_change = NamespaceChange {
        action,
        prefixes: &prefixes,
        hold_record: hold_record.as_deref(),
        change,
    };
    let mut exit = Exit::Done;
    let mut any_succeeded = false;
    let mut still_held = Vec::new();
    for namespace in &namespaces {
        let targets = Targets::new(&cluster, &fleet, namespace, prefix_flag.as_ref());
        // The future is boxed because it is large.
        match Box::pin(namespace_change.make(&cluster, namespace, &targets, session)).await {
            Ok(()) => any_succeeded = true,
            Err(error) => exit = print_error(&error, session)?,
        }
        still_held.extend(targets.held());
    }

    if fleet.targets.is_empty() {
        session.out.print_note("No targets found.")?;
    }
    // Only a resume names these, because a freeze does not read the workloads.
    if !still_held.is_empty() {
        let names = still_held.join(", ");
        session.out.print_note(format!("note: these keep their own hold: {names}"))?;
    }
    if is_freeze && any_succeeded {
        session.out.print_note(resume_hint(scope, &cluster.flags))?;
    }
    Ok(exit)
}

/// What the command does in each namespace.
struct NamespaceChange<'a> {
    action: FreezeAction<'a>,
    prefixes: &'a [AnnotationPrefix],
    hold_record: Option<&'a str>,
    change: &'a ChangeArgs,
}

impl NamespaceChange<'_> {
    async fn make(
        &self,
        cluster: &Cluster,
        name: &str,
        targets: &Targets<'_>,
        session: &mut Session<'_>,
    ) -> Result<(), Error> {
        let Self { action, prefixes, hold_record, change } = *self;
        let mut forecasts = Vec::new();
        let mut resumed = None;
        if action == FreezeAction::Resume {
            forecasts = targets.forecast(action, session.out.now()).await;
            // The operator may start a version at once, and the timeline must show its cause first.
            let user = identity::look_up_user(cluster, session).await;
            resumed = Some(decide(Action::Resumed, None, &user, session));
        }

        let Annotated { namespace, outcome, replaced } =
            annotate_namespace(cluster, name, prefixes, action, hold_record, change.dry_run)
                .await?;
        print_result(&namespace, outcome, change, session)?;
        let note = replaced.map(|record| format!("note: this replaces the freeze {record}"));
        session.out.print_notes(note)?;
        if outcome == UNCHANGED {
            return Ok(());
        }

        // A freeze may be urgent, so it does not wait for its forecast.
        if action != FreezeAction::Resume {
            forecasts = targets.forecast(action, session.out.now()).await;
        }
        session.out.print_notes(forecasts)?;

        if let Some(resumed) = resumed
            && change.dry_run == DryRun::None
        {
            let warning = targets.record_resume(&resumed).await;
            session.out.print_notes(warning)?;
        }
        Ok(())
    }
}

/// Returns the namespaces of the targets. That includes the namespace `scope` even if it has no
/// target, because a freeze also holds the targets that are created later.
fn namespaces_in_scope(fleet: &Fleet, scope: Option<&str>) -> BTreeSet<String> {
    let targets = fleet.targets.iter().map(|listed| &listed.target.value);
    let with_target = targets.map(|target| target.namespace().unwrap_or_default());
    with_target.chain(scope.map(str::to_owned)).collect()
}

fn resume_hint(scope: Option<&str>, flags: &ClusterFlags) -> String {
    let scope = match scope {
        Some(namespace) => format!("-n {}", quote(namespace)),
        None => "-A".to_owned(),
    };
    format!("hint: {}", flags.kubectl(format!("release resume --all {scope}")))
}

/// Returns each annotation prefix that the targets use, because two operators may read different
/// ones. There is always at least one.
fn prefixes_in_use(fleet: &Fleet, prefix_flag: Option<&AnnotationPrefix>) -> Vec<AnnotationPrefix> {
    let mut prefixes = Vec::new();
    for listed in &fleet.targets {
        let prefix = prefix_of(&listed.target.value, prefix_flag);
        if !prefixes.contains(&prefix) {
            prefixes.push(prefix);
        }
    }
    if prefixes.is_empty() {
        prefixes.push(prefix_flag.cloned().unwrap_or_default());
    }
    prefixes
}

/// Returns the namespaces that have the annotation `hold`.
pub(super) async fn list_frozen_namespaces(
    cluster: &Cluster,
    prefixes: &[AnnotationPrefix],
) -> Result<Vec<String>, Error> {
    let listed = cluster.list(&api_resource::<Namespace>(), None, &ListParams::default()).await?;

    let mut names = Vec::new();
    for namespace in listed {
        let mut keys = prefixes.iter().map(|prefix| prefix.key(AnnotationKey::Hold));
        if keys.any(|key| namespace.annotations().contains_key(&key)) {
            names.push(namespace.name_any());
        }
    }
    Ok(names)
}

/// Ends the freeze of one namespace, and returns the namespace.
pub(super) async fn end_freeze(
    cluster: &Cluster,
    name: &str,
    prefixes: &[AnnotationPrefix],
    dry_run: DryRun,
) -> Result<DynamicObject, Error> {
    let action = FreezeAction::Resume;
    Ok(annotate_namespace(cluster, name, prefixes, action, None, dry_run).await?.namespace)
}

struct Annotated {
    namespace: DynamicObject,
    /// The word for what has happened to it.
    outcome: &'static str,
    /// The record of the earlier freeze, if a new one has taken its place.
    replaced: Option<HoldRecord>,
}

/// Sets or removes a namespace's hold. `hold_record` is the value of `held-by`, and `None` for a
/// resume. An existing freeze keeps its record of who set it, unless there is a new reason.
async fn annotate_namespace(
    cluster: &Cluster,
    name: &str,
    prefixes: &[AnnotationPrefix],
    action: FreezeAction<'_>,
    hold_record: Option<&str>,
    dry_run: DryRun,
) -> Result<Annotated, Error> {
    let api = cluster.api(&api_resource::<Namespace>(), None);
    let attempt = format!("annotate namespace {name}");
    let before = cluster.request(&attempt, api.get(name)).await?;

    let (value, outcome) = match action {
        FreezeAction::Freeze { .. } => (Some(FROZEN), "held"),
        FreezeAction::Resume => (None, "resumed"),
    };
    let mut keys = prefixes.iter().map(|prefix| prefix.key(AnnotationKey::Hold));
    let has_new_reason = matches!(action, FreezeAction::Freeze { reason: Some(_) });
    let needs_write = has_new_reason
        || keys.any(|key| before.annotations().get(&key).map(String::as_str) != value);
    if !needs_write {
        return Ok(Annotated { namespace: before, outcome: UNCHANGED, replaced: None });
    }

    let mut records =
        prefixes.iter().filter_map(|prefix| HoldRecord::from_namespace(&before.metadata, prefix));
    let replaced = records.next().filter(|_| value.is_some());
    if dry_run == DryRun::Client {
        return Ok(Annotated { namespace: before, outcome, replaced });
    }

    let mut annotations = Map::new();
    for prefix in prefixes {
        annotations.insert(prefix.key(AnnotationKey::Hold), json!(value));
        annotations.insert(prefix.key(AnnotationKey::HeldBy), json!(hold_record));
    }

    let patch = Patch::Merge(json!({ "metadata": { "annotations": annotations } }));
    let after = cluster.request(&attempt, api.patch(name, &patch_params(dry_run), &patch)).await?;
    Ok(Annotated { namespace: after, outcome, replaced })
}
