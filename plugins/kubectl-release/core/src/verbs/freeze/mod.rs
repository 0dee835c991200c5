//! `hold --all` and `resume --all`: set and remove the annotation `hold` on namespaces.

mod hold;
mod targets;

use std::collections::BTreeSet;

use belay_api::{
    AnnotationPrefix,
    annotations::AnnotationKey,
    shell::{ClusterFlags, quote},
};
use belay_engine::stored::decisions::Action;
use k8s_openapi::api::core::v1::Namespace;
use kube::{
    ResourceExt as _,
    api::{DynamicObject, ListParams},
};

use self::{
    hold::{FROZEN, NamespaceHold},
    targets::Targets,
};
use super::{
    change::{print_error, print_result, warn_of_outages},
    decisions::decide,
    identity,
};
use crate::{
    Cluster, Error, Exit, Session,
    cli::change::{ChangeArgs, DryRun},
    facts::snapshot::{Fleet, ListedTarget, prefix_of},
    read::{api::api_resource, fleet::Depth},
};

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

    let targets_in =
        |namespace: &str| Targets::new(&cluster, &fleet, namespace, prefix_flag.as_ref());
    let namespace_change =
        NamespaceChange { cluster: &cluster, action, prefixes: &prefixes, change };
    let mut exit = Exit::Done;
    let mut any_frozen = false;
    let mut still_held = Vec::new();
    if let FreezeAction::Freeze { reason } = action {
        let hold_record = identity::build_hold_record(FROZEN, reason, &cluster, session).await;
        let mut changed = Vec::new();
        for namespace in &namespaces {
            match namespace_change.freeze(namespace, &hold_record, session).await {
                Ok(is_changed) => {
                    any_frozen = true;
                    if is_changed {
                        changed.push(namespace);
                    }
                }
                Err(error) => exit = print_error(&error, session)?,
            }
        }

        // A freeze may be urgent, so no namespace waits for a forecast.
        for namespace in changed {
            let forecasts = targets_in(namespace).forecast(action, session.out.now()).await;
            session.out.print_notes(forecasts)?;
        }
    } else {
        let statuses = fleet.targets.iter().filter_map(ListedTarget::status);
        let operators = cluster.read_leases(statuses).await;
        warn_of_outages(operators.outages(), session)?;

        let user = identity::look_up_user(&cluster, session).await;
        for namespace in &namespaces {
            let targets = targets_in(namespace);
            // The future is boxed because it is large.
            let resume = Box::pin(namespace_change.resume(namespace, &targets, &user, session));
            if let Err(error) = resume.await {
                exit = print_error(&error, session)?;
            }
            still_held.extend(targets.held());
        }
    }

    if fleet.targets.is_empty() {
        session.out.print_note("No targets found.")?;
    }
    if !still_held.is_empty() {
        let names = still_held.join(", ");
        session.out.print_note(format!("note: these keep their own hold: {names}"))?;
    }
    if any_frozen {
        session.out.print_note(resume_hint(scope, &cluster.flags))?;
    }
    Ok(exit)
}

/// What the command does in each namespace.
struct NamespaceChange<'a> {
    cluster: &'a Cluster,
    action: FreezeAction<'a>,
    prefixes: &'a [AnnotationPrefix],
    change: &'a ChangeArgs,
}

impl NamespaceChange<'_> {
    /// Returns whether the namespace needed a write.
    async fn freeze(
        &self,
        name: &str,
        hold_record: &str,
        session: &mut Session<'_>,
    ) -> Result<bool, Error> {
        let Self { cluster, action, prefixes, change } = *self;
        let before = NamespaceHold::read(cluster, name, prefixes).await?;
        if !before.needs_write(action) {
            print_result(&before.namespace, UNCHANGED, change, session)?;
            return Ok(false);
        }

        let replaced = before.record();
        let namespace = before.write(Some(hold_record), change.dry_run).await?;
        print_result(&namespace, "held", change, session)?;
        let note = replaced.map(|record| format!("note: this replaces the freeze {record}"));
        session.out.print_notes(note)?;
        Ok(true)
    }

    async fn resume(
        &self,
        name: &str,
        targets: &Targets<'_>,
        user: &str,
        session: &mut Session<'_>,
    ) -> Result<(), Error> {
        let Self { cluster, action, prefixes, change } = *self;
        let before = NamespaceHold::read(cluster, name, prefixes).await?;
        if !before.needs_write(action) {
            return print_result(&before.namespace, UNCHANGED, change, session);
        }

        let forecasts = targets.forecast(action, session.out.now()).await;
        // The operator may start a version at once, and the timeline must show its cause first.
        let resumed = decide(Action::Resumed, None, user, session);
        let namespace = before.write(None, change.dry_run).await?;
        print_result(&namespace, "resumed", change, session)?;
        session.out.print_notes(forecasts)?;

        if change.dry_run == DryRun::None {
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
    let before = NamespaceHold::read(cluster, name, prefixes).await?;
    if !before.needs_write(FreezeAction::Resume) {
        return Ok(before.namespace);
    }
    before.write(None, dry_run).await
}
